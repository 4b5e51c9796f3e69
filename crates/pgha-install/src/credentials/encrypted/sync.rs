//! Decrypts what git has brought, and encrypts what has changed here.

use std::path::{Path, PathBuf};

use pgha_inventory::atomic_file;
use pgha_inventory::model::Cluster;
use serde::{Deserialize, Serialize};

use super::age;
use super::error::{EncryptionError, at};
use super::merge::{self, Digest, Digests, Files, digests};
use super::plaintext::{Plaintext, read};

const COPY: &str = "secrets.age";
const RECIPIENTS: &str = "recipients";
/// In the PKI directory, so that it is lost with the files that it describes.
const STATE: &str = ".encrypted";
const IDENTITY: &str = "PGHA_AGE_IDENTITY";

/// What is encrypted, as TOML.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Content {
    /// A digest of each earlier copy. Only a descendant may replace files: git can also bring an older copy.
    ancestors: Vec<Digest>,
    recipients: Digest,
    files: Files,
}

/// The copy that was last written or read here.
#[derive(Default, Serialize, Deserialize)]
struct State {
    copy: Digest,
    ancestors: Vec<Digest>,
    recipients: Digest,
    files: Digests,
}

impl State {
    fn of(copy: &str, content: &Content) -> Self {
        let (ancestors, recipients) = (content.ancestors.clone(), content.recipients.clone());
        Self { copy: digest_of_lines(copy), ancestors, recipients, files: digests(&content.files) }
    }

    fn save(&self, path: &Path) -> Result<(), EncryptionError> {
        atomic_file::private(path, toml::to_string(self).unwrap_or_default().as_bytes()).map_err(at(path))
    }
}

pub(crate) fn is_used(inventory: &Path) -> bool {
    [COPY, RECIPIENTS].iter().any(|extension| inventory.with_extension(extension).exists())
}

/// Returns a note if the encrypted copy has changed or should. With `read_only`, it stays as it is.
pub(crate) fn synchronize(
    inventory: &Path,
    cluster: &Cluster,
    read_only: bool,
) -> Result<Option<String>, EncryptionError> {
    let (plaintext, path) = (Plaintext::open(inventory, cluster)?, inventory.with_extension(COPY));
    let state_file = plaintext.pki.join(STATE);
    let mut state: State = read(&state_file)?.and_then(|text| toml::from_str(&text).ok()).unwrap_or_default();
    match read(&path)? {
        None => state.files.clear(),
        Some(copy) if state.copy == digest_of_lines(&copy) && !state.files.keys().any(|it| plaintext.is_lost(it)) => {}
        Some(copy) => {
            state = decrypt(&path, &copy, &identities(cluster), &plaintext, state)?;
            state.save(&state_file)?;
        }
    }
    plaintext.ignore_environment()?;
    let (files, list) = (plaintext.read()?, inventory.with_extension(RECIPIENTS));
    let recipients = read(&list)?.map_or_else(|| state.recipients.clone(), |text| digest_of_lines(&text));
    if files.is_empty() || digests(&files) == state.files && recipients == state.recipients {
        return Ok(None);
    }
    if read_only {
        return Ok(Some(format!("{} is outdated; the next run that makes changes updates it", path.display())));
    }
    let content = Content { ancestors: [state.ancestors, vec![state.copy]].concat(), recipients, files };
    let copy = age::encrypt(&toml::to_string(&content).unwrap_or_default(), &list, &plaintext.pki)
        .map_err(|why| EncryptionError::Encrypt { recipients: list, why })?;
    atomic_file::private(&path, copy.as_bytes()).map_err(at(&path))?;
    State::of(&copy, &content).save(&state_file)?;
    Ok(Some(format!("encrypted the secrets and the PKI into {}: commit it", path.display())))
}

/// Merges the copy into the plaintext files. After an interruption, a second call completes it.
fn decrypt(
    path: &Path,
    copy: &str,
    identities: &[PathBuf],
    plaintext: &Plaintext<'_>,
    last: State,
) -> Result<State, EncryptionError> {
    let text = age::decrypt(copy, identities, &plaintext.pki)
        .map_err(|why| EncryptionError::Decrypt { path: path.to_owned(), why })?;
    let mut content: Content =
        toml::from_str(&text).map_err(|_quotes| EncryptionError::Format { path: path.to_owned() })?;
    content.files.retain(|name, _| plaintext.path(name).is_some());
    let state = State::of(copy, &content);
    let descends = state.copy == last.copy || state.ancestors.contains(&last.copy);
    let mut base = last.files;
    base.retain(|name, _| descends && !plaintext.is_lost(name));
    let taken = merge::to_take(&base, &digests(&plaintext.read()?), &state.files).map_err(|names| {
        let files: Vec<_> = names.iter().filter_map(|name| Some(plaintext.path(name)?.display().to_string())).collect();
        EncryptionError::Conflict { path: path.to_owned(), files: files.join(", ") }
    })?;
    for (name, file) in taken.iter().filter_map(|name| Some((name, plaintext.path(name)?))) {
        plaintext.write(&file, content.files.get(name)).map_err(at(&file))?;
    }
    Ok(state)
}

/// age takes SSH keys too, so one key can open both the hosts and the secrets.
fn identities(cluster: &Cluster) -> Vec<PathBuf> {
    if let Some(identity) = std::env::var_os(IDENTITY).filter(|path| !path.is_empty()) {
        return vec![identity.into()];
    }
    let login = cluster.hosts.iter().take(1).map(|host| &host.ssh);
    login.flat_map(|it| it.key.iter().chain(&it.default_keys)).filter(|key| key.exists()).cloned().collect()
}

/// git may convert line endings.
fn digest_of_lines(text: &str) -> Digest {
    Digest::of(&text.replace('\r', ""))
}
