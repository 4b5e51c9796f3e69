//! The message with which an agent refuses a switchover or restart because of a long transaction through the pooler.
//!
//! Replies to these requests are plain text, as in Patroni, so clients recognize this refusal by a fixed phrase.

const PHRASE: &str = "the pooler was not drained in time";

/// The refusal for a stop that was canceled for this reason.
pub fn drain_refusal(why: &str) -> String {
    format!("{PHRASE}: {why}")
}

/// Such a refusal in a reply, up to the reply's end. PostgreSQL was not stopped then, and a forced request would proceed.
pub fn find_drain_refusal(reply: &str) -> Option<&str> {
    reply.get(reply.find(PHRASE)?..)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Clients and agents of different releases work together, so the phrase must not change.
    #[test]
    fn the_refusal_is_recognized_within_a_reply() {
        let reply = format!("not done: {}", drain_refusal("pid 7"));
        assert_eq!(find_drain_refusal(&reply), Some("the pooler was not drained in time: pid 7"));
        assert_eq!(find_drain_refusal("not done: db2 is not streaming"), None);
    }
}
