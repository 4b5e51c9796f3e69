//! Checks that a host gives the installer root access and runs a supported distribution with systemd.

use crate::host::facts::Facts;
use crate::inventory::model::Host;
use crate::roles::descriptor::Findings;

/// `ID` and `VERSION_ID` of the supported distributions.
const SUPPORTED: [(&str, &str); 3] = [("debian", "12"), ("debian", "13"), ("ubuntu", "24.04")];
const SUPPORTED_TEXT: &str = "Debian 12, and with packages from apt.postgresql.org Debian 13 and Ubuntu 24.04";

pub(super) fn check(host: &Host, facts: &Facts, findings: &mut Findings) {
    if !facts.root {
        let what = format!("user {} is not root, and sudo is disabled", host.ssh.user);
        findings.refuse(host, what, "remove `sudo = false` from the inventory");
    }
    let release = (facts.os.as_str(), facts.os_version.as_str());
    if !SUPPORTED.contains(&release) {
        let name = if facts.os_name.is_empty() { "an unknown system" } else { &facts.os_name };
        let why = match release {
            ("debian", "11") | ("ubuntu", "22.04") => {
                "; its ZooKeeper (3.4) and polkit (0.105) are too old: that polkit cannot grant access to a single unit"
            }
            _ => "",
        };
        findings.refuse(host, format!("{name} is not supported{why}"), format!("supported: {SUPPORTED_TEXT}"));
    } else if !facts.systemd {
        findings.refuse(host, "the host is not running systemd", "boot it with systemd as the init process");
    }
}
