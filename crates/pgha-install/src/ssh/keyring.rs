//! What a person is asked for, once a run: passphrases of keys, passwords of `sudo`.

use std::collections::BTreeMap;
use std::sync::Arc;

use tokio::sync::Mutex;

/// Asks a question; `None` where nobody can be asked.
type Ask = Arc<dyn Fn(&str) -> Option<String> + Send + Sync>;

/// Answers that were given; cheap to copy.
#[derive(Clone)]
pub struct Keyring {
    ask: Ask,
    sudo: Option<String>,
    answers: Arc<Mutex<BTreeMap<String, Option<String>>>>,
}

impl Keyring {
    /// One without answers, but for the password that `sudo` asks for, where that is known.
    pub fn new(sudo: Option<String>, ask: impl Fn(&str) -> Option<String> + Send + Sync + 'static) -> Self {
        Self { ask: Arc::new(ask), sudo, answers: Arc::default() }
    }

    /// The password of a user for `sudo`.
    pub(super) async fn sudo(&self, user: &str) -> Option<String> {
        match &self.sudo {
            Some(password) => Some(password.clone()),
            None => self.answer(format!("sudo password for {user}")).await,
        }
    }

    /// The answer to a question that may have been asked before. Others wait meanwhile, and do not ask again.
    pub(super) async fn answer(&self, question: String) -> Option<String> {
        let mut answers = self.answers.lock().await;
        if let Some(answer) = answers.get(&question) {
            return answer.clone();
        }
        let (ask, asked) = (Arc::clone(&self.ask), question.clone());
        let answer = tokio::task::spawn_blocking(move || ask(&asked)).await.ok().flatten();
        answers.insert(question, answer.clone());
        answer
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};

    use super::*;

    #[tokio::test]
    async fn a_question_is_asked_once() {
        let asked = Arc::new(AtomicU32::new(0));
        let count = Arc::clone(&asked);
        let keyring = Keyring::new(None, move |question| {
            count.fetch_add(1, Ordering::Relaxed);
            Some(question.to_uppercase())
        });
        let (first, second) = tokio::join!(keyring.sudo("ops"), keyring.sudo("ops"));
        assert_eq!((first.as_deref(), second.as_deref()), (Some("SUDO PASSWORD FOR OPS"), first.as_deref()));
        assert_eq!(asked.load(Ordering::Relaxed), 1);
    }
}
