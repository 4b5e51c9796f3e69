//! The S3 repository: its credentials and CA, and the check that its settings work before a host gets them.

use std::collections::BTreeSet;

use super::names::{CONFIG, S3_CA_FILE};
use super::owner;
use crate::credentials::secrets::{S3_ACCESS_KEY, S3_SECRET_KEY};
use crate::inventory::backups::S3;
use crate::resource::File;
use crate::roles::blueprint::{Blueprint, HostContext};
use crate::roles::descriptor::{Findings, Refusal};
use crate::roles::steps::StepBuilder;

/// The starts of the configuration lines that plans hide.
pub(super) const SECRET_LINES: [&str; 3] = ["repo2-s3-key=", "repo2-s3-key-secret=", "repo2-cipher-pass="];

/// Adds what the repository needs, and returns `file`, the configuration with the text `config`.
///
/// Only new S3 settings are checked, so that an outage of the object store blocks no other change.
pub(super) fn add(context: &HostContext<'_>, s3: &S3, config: &str, file: File, steps: &mut StepBuilder) -> File {
    let check = |config: &str| owner::command(context, s3, "check", config);
    let installed = context.facts.files.get(CONFIG).and_then(|file| file.text.as_deref());
    let is_unchanged = installed.is_some_and(|installed| access_settings(installed) == access_settings(config));
    if let Some(ca) = &s3.ca {
        let ca = File::public(S3_CA_FILE, &ca.pem).without_diff();
        let with_new_ca = format!("{} --ca-file=\"$new\"", check(CONFIG));
        steps.file(if is_unchanged { ca.checked_by(&with_new_ca) } else { ca });
    } else {
        steps.packages(&["ca-certificates"]);
    }
    if is_unchanged { file } else { file.checked_by(&check("\"$new\"")) }
}

fn access_settings(config: &str) -> BTreeSet<&str> {
    config.lines().filter(|line| line.starts_with("repo2-") && !line.starts_with("repo2-retention")).collect()
}

/// The credentials are the only secrets that the installer cannot generate.
pub(super) fn check_credentials(blueprint: &Blueprint, findings: &mut Findings) {
    let file = blueprint.secrets.path().display();
    for key in [S3_ACCESS_KEY, S3_SECRET_KEY] {
        let value = blueprint.secrets.get(key);
        let what = if value.is_empty() {
            format!("[archive.s3] needs {key} in {file}")
        } else if value.contains(|letter: char| letter.is_whitespace() || letter.is_control()) {
            format!("{key} in {file} contains white space or a control character")
        } else {
            continue;
        };
        let help =
            format!("add the line {key} = \"…\" to that file; if it does not exist yet, create it with mode 600");
        findings.refusals.push(Refusal { host: None, what, help });
    }
}
