//! The keys on record for a host follow those that it shows: over a connection that the record has vouched for.

use std::io;
use std::path::Path;
use std::time::Duration;

use russh::keys::{HashAlg, PublicKey};

use super::error::SshError;
use super::known_hosts::{self, KnownHosts};
use super::session::Session;
use crate::credentials::atomic_file;
use crate::inventory::model::Host;

/// Prints the keys that the host's own sshd shows, as `known_hosts` has them: files may have changed since it was started.
const SCRIPT: &str = r#"at=$("$(command -v sshd || echo /usr/sbin/sshd)" -T 2>/dev/null | sed -n 's/^listenaddress //p' | head -n 1)
port=${at##*:} address=${at%:*}
case $address in 0.0.0.0 | '') address=127.0.0.1 ;; '[::]') address=::1 ;; \[*) address=${address#[} address=${address%]} ;; esac
ssh-keyscan -T 5 -p "${port:-22}" "$address" 2>/dev/null"#;

/// Why the record stays as it was.
#[derive(Debug, thiserror::Error)]
pub enum HostKeysError {
    /// The host cannot be asked.
    #[error(transparent)]
    Ssh(#[from] SshError),
    /// It has not answered with a key.
    #[error("ssh-keyscan on the host returned no host keys")]
    None,
    /// The record cannot be read or written.
    #[error("cannot use the known_hosts file: {0}")]
    File(#[from] io::Error),
}

/// Another record of a host's keys.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Record {
    text: String,
    /// Keys that were not on record.
    pub added: Vec<PublicKey>,
    /// How many were that the host does not show any more.
    pub removed: usize,
}

impl Record {
    /// Whether it is another one.
    pub fn is_news(&self) -> bool {
        !self.added.is_empty() || self.removed > 0
    }

    /// The new keys, for somebody who keeps a record of his own.
    pub fn fingerprints(&self) -> String {
        let keys = self.added.iter().map(|key| format!("{} {}", key.algorithm(), key.fingerprint(HashAlg::Sha256)));
        keys.collect::<Vec<_>>().join(", ")
    }

    /// Puts it in the place of the old one.
    pub fn write(&self, file: &Path) -> io::Result<()> {
        let permissions = std::fs::metadata(file)?.permissions();
        // It may be a link into somebody's collection.
        atomic_file::like(&std::fs::canonicalize(file)?, self.text.as_bytes(), permissions)
    }
}

/// What the file should say of a host by what that shows now.
pub async fn compare(host: &Host, session: &Session, file: &Path) -> Result<Record, HostKeysError> {
    let output = session.run(SCRIPT, &[], Duration::from_secs(30)).await?;
    let key = |line: &str| {
        let (_, key) = line.split_once(' ')?;
        PublicKey::from_openssh(key).ok()
    };
    let shown: Vec<PublicKey> = output.stdout.lines().filter_map(key).collect();
    if shown.is_empty() {
        return Err(HostKeysError::None);
    }
    Ok(follow(&std::fs::read_to_string(file)?, &[&host.address, host.name.as_str()], host.ssh.port, &shown))
}

/// Another text of the file. Lines that speak for other hosts, too, stay, as do those of a host that authorities vouch for.
fn follow(text: &str, names: &[&str], port: u16, shown: &[PublicKey]) -> Record {
    let known = KnownHosts::parse(text);
    let is_shown = |key: &PublicKey| shown.iter().any(|it| it.key_data() == key.key_data());
    let gone = known.lines_for(names, port).filter(|(_, key)| !is_shown(key)).map(|(line, _)| line);
    let gone: Vec<usize> = gone.collect();
    let lines = text.lines().enumerate().filter(|(index, _)| !gone.contains(&(index + 1))).map(|(_, line)| line);
    let mut text = lines.fold(String::new(), |text, line| text + line + "\n");
    let mut added = Vec::new();
    if !known.has_authority(names, port) {
        for key in shown.iter().filter(|key| !known.has_key(names, port, key)) {
            text.push_str(&known_hosts::line(names[0], port, key));
            added.push(key.clone());
        }
    }
    Record { text, added, removed: gone.len() }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OLD: &str = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIJdD7y3aLq454yWBdwLWbieU1ebz9/cu7/QEXn9OIeZJ";
    const NEW: &str = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIA6rWI3G1sz07DnfFlrouTcysQlj2P+jpNSOEWD9OJ3X";

    fn followed(text: &str, shown: &[&str]) -> (String, usize, usize) {
        let shown: Vec<PublicKey> = shown.iter().map(|key| PublicKey::from_openssh(key).unwrap()).collect();
        let record = follow(text, &["10.0.0.1", "db1"], 22, &shown);
        (record.text, record.added.len(), record.removed)
    }

    #[test]
    fn a_host_is_recorded_with_the_keys_that_it_shows() {
        let others = format!("# ours\ndb2 {OLD}\n");
        let both = format!("{others}10.0.0.1 {OLD}\n10.0.0.1 {NEW}\n");
        assert_eq!(followed(&format!("{others}10.0.0.1 {OLD}"), &[OLD, NEW]), (both.clone(), 1, 0));
        assert_eq!(followed(&both, &[OLD, NEW]), (both.clone(), 0, 0));
        assert_eq!(followed(&both, &[NEW]), (format!("{others}10.0.0.1 {NEW}\n"), 0, 1));
        let shared = format!("db1,db2 {OLD}\ndb1,10.0.0.1 {OLD}\n");
        assert_eq!(followed(&shared, &[NEW]), (format!("db1,db2 {OLD}\n10.0.0.1 {NEW}\n"), 1, 1));
        let vouched = format!("@cert-authority * {OLD}\n");
        assert_eq!(followed(&vouched, &[NEW]), (vouched.clone(), 0, 0));
    }
}
