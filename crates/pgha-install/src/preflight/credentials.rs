//! Checks the secrets file and the CAs next to the inventory against what the hosts already have.

use crate::credentials::pki::{Pki, Rotation};
use crate::host::facts::Facts;
use crate::inventory::model::Host;
use crate::roles::descriptor::{Credential, Findings, Refusal};
use crate::roles::{Blueprint, registry};

/// The roles' copies of credentials, passwords first.
fn copies() -> Vec<(Credential, &'static str)> {
    let mut copies: Vec<_> = registry::ALL.iter().flat_map(|role| role.credential_files()).copied().collect();
    copies.sort_by_key(|(credential, _)| *credential);
    copies
}

/// Refuses to run without the credentials of the first run, because it would replace them on all hosts.
pub(super) fn check(blueprint: &Blueprint, known: &[(&Host, &Facts)], findings: &mut Findings) {
    let (secrets, pki) = (&blueprint.secrets, &blueprint.pki);
    for (credential, on_host) in copies() {
        let (is_new, path, what) = match credential {
            Credential::Passwords => (secrets.is_new(), secrets.path().to_owned(), "passwords"),
            Credential::Ca(ca) => (pki.is_new_ca(ca), pki.file(ca), "a CA"),
        };
        // An earlier pass of this run has saved what it generated.
        let is_new = is_new && !path.exists();
        let installed = known.iter().find(|(_, facts)| is_new && facts.files.contains_key(on_host));
        if let Some((host, _)) = installed {
            let file = path.display();
            findings.refuse(
                host,
                format!("the host belongs to a cluster that already has {what} ({on_host}), but {file} is missing"),
                format!(
                    "get {file} from the operator who installed the cluster; to start over, remove {on_host} from its hosts"
                ),
            );
        }
    }
}

/// Earlier releases accepted passwords that some files cannot hold. An installed cluster gets only a remark, so that it can still
/// be upgraded.
pub(super) fn check_passwords(blueprint: &Blueprint, known: &[(&Host, &Facts)], findings: &mut Findings) {
    let is_installed = copies().into_iter().any(|(credential, path)| {
        credential == Credential::Passwords && known.iter().any(|(_, facts)| facts.files.contains_key(path))
    });
    for what in blueprint.secrets.unusable(&blueprint.cluster) {
        if is_installed {
            findings.remarks.push(format!("{what}; password files and configuration files cannot hold such a value"));
        } else {
            let help = "change it, or delete it to have one generated".to_owned();
            findings.refusals.push(Refusal { host: None, what, help });
        }
    }
}

pub(super) fn rotation_in_progress(pki: &Pki) -> Option<&'static str> {
    match pki.rotation() {
        Rotation::Settled | Rotation::Ending => None,
        Rotation::Announced => {
            Some("a CA rotation is in progress (new CA announced); `pgha-install rotate` continues it")
        }
        Rotation::Signing => {
            Some("a CA rotation is in progress (certificates being reissued); `pgha-install rotate` completes it")
        }
    }
}
