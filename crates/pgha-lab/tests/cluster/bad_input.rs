//! What cannot work is refused: with a message that names the host and the cause, and with nothing changed anywhere.

use std::{collections::BTreeSet, fs, path::Path, thread};

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use pgha_lab::Host;

use crate::site::Site;

/// A host refused the run, or could not be asked.
const FAILED: i32 = 1;
/// The inventory cannot be used.
const USAGE: i32 = 2;

/// Everything an installation would leave on a host, line by line. What systemd, sudo and logrotate note for themselves is not.
const LISTING: &str = "dpkg-query --show; getent passwd; systemctl list-unit-files --no-legend | grep -v '^session-'; \
                       find /etc /usr/local /opt /root /home /var/lib -path /var/lib/systemd -prune -o -path /var/lib/sudo \
                       -prune -o -path /var/lib/logrotate -prune -o -printf '%p %y %m %u %g %s %T@\\n' | sort";

/// Less free space on /var than an installation needs, for as long as it is mounted.
const FILL: &str = "set -e; mkdir /run/small; mount -t tmpfs -o size=1g tmpfs /run/small; mkdir /run/small/upper /run/small/work; \
                    mount -t overlay -o lowerdir=/var,upperdir=/run/small/upper,workdir=/run/small/work overlay /var";
/// Lazily: whatever has a file open there must not keep the others from the real /var.
const EMPTY: &str = "set -e; umount --lazy /var; umount --lazy /run/small; rmdir /run/small";

/// Another name for the host's system, for as long as it is mounted.
const AGE: &str = "sed -E -e s/1[23]/11/ -e 's/bookworm|trixie/bullseye/' /usr/lib/os-release > /run/os-release && \
                   mount --bind /run/os-release /usr/lib/os-release";
const REJUVENATE: &str = "umount /usr/lib/os-release; rm /run/os-release";

/// A way to write an inventory that cannot be used: its file, what is changed to what, and what is said about it.
type Mistake = (&'static str, &'static str, &'static str, [&'static str; 2]);

const MISTAKES: [Mistake; 4] = [
    (
        "unknown-key.toml",
        "name = \"main\"",
        "timming = \"fast\"\nname = \"main\"",
        ["unknown key `timming`", "unknown-key.toml:LINE:1"],
    ),
    (
        "duplicate-host.toml",
        "name = \"db2\"",
        "name = \"db1\"",
        ["two hosts are named `db1`", "duplicate-host.toml:LINE:8"],
    ),
    ("no-zookeeper.toml", ", \"zookeeper\"", "", ["no host has the role `zookeeper`", "no-zookeeper.toml"]),
    (
        "port-clash.toml",
        "[\"haproxy\"",
        "[\"postgres\", \"haproxy\"",
        ["two services use port 5432 on host `lb1`", "port-clash.toml:LINE:22"],
    ),
];

pub(crate) fn invalid_inventory(site: &Site<'_>) -> Result<String> {
    for (file, from, to, words) in MISTAKES {
        let line = site.text().lines().position(|line| line.contains(from)).context(from)? + 1;
        let [message, place] = words.map(|word| word.replace("LINE", &line.to_string()));
        refuses(site, &site.variant(file, from, to)?, USAGE, &[&message, &place]).context(file)?;
    }
    Ok(format!("{} refused", MISTAKES.len()))
}

pub(crate) fn unreachable_host(site: &Site<'_>) -> Result<String> {
    untouched(site, |site| {
        let host = site.lab.host("db3")?;
        host.cut()?;
        let words = ["db3: connect: cannot connect to 10.77.0.13 port 22"];
        let result = refuses(site, &site.inventory(), FAILED, &words);
        host.heal()?;
        result
    })
}

pub(crate) fn changed_host_key(site: &Site<'_>) -> Result<String> {
    untouched(site, |site| {
        let known = site.file("known_hosts");
        fs::write(&known, swapped(&fs::read_to_string(site.lab.known_hosts())?)?)?;
        let recorded = site.lab.known_hosts().display().to_string();
        let inventory = site.variant("wrong-key.toml", &recorded, &known.display().to_string())?;
        let words = ["db2: connect: the host key of 10.77.0.12 has changed"];
        refuses(site, &inventory, FAILED, &words)
    })
}

pub(crate) fn no_sudo(site: &Site<'_>) -> Result<String> {
    untouched(site, |site| {
        let inventory = site.variant("no-sudo.toml", "user = \"ops\"", "user = \"nosudo\"")?;
        let words = ["db1: become root: ", "nosudo", "sudo"];
        refuses(site, &inventory, FAILED, &words)
    })
}

pub(crate) fn full_disk(site: &Site<'_>) -> Result<String> {
    untouched(site, |site| {
        let host = site.lab.host("db1")?;
        host.run(FILL)?;
        let words = ["db1: check: not enough disk space: /var needs 2048 MiB, but"];
        let result = refuses(site, &site.inventory(), FAILED, &words);
        host.run(EMPTY)?;
        result
    })
}

pub(crate) fn unsupported_distribution(site: &Site<'_>) -> Result<String> {
    untouched(site, |site| {
        let host = site.lab.host("db2")?;
        host.run(AGE)?;
        let words = ["db2: check: Debian GNU/Linux 11 (bullseye) is not supported"];
        let result = refuses(site, &site.inventory(), FAILED, &words);
        host.run(REJUVENATE)?;
        result
    })
}

/// Whether the installer ends with this status and says all of these words.
pub(crate) fn refuses(site: &Site<'_>, inventory: &Path, code: i32, words: &[&str]) -> Result<()> {
    let said = site.install(inventory, &["--yes"])?;
    let missing: Vec<_> = words.iter().filter(|word| !said.text.contains(**word)).collect();
    ensure!(
        said.code == Some(code) && missing.is_empty(),
        "exit status {:?} instead of {code}, {missing:?} is not in what was said:\n{}",
        said.code,
        said.text
    );
    let left: Vec<_> =
        site.files()?.into_iter().filter(|name| name.contains(".secrets") || name.contains(".pki")).collect();
    ensure!(left.is_empty(), "left beside the inventory: {left:?}");
    Ok(())
}

/// Runs a case and compares all hosts before and after it.
pub(crate) fn untouched(site: &Site<'_>, case: impl FnOnce(&Site<'_>) -> Result<()>) -> Result<String> {
    let look = || -> Result<Vec<(Host, String)>> {
        thread::scope(|scope| {
            let list = |host: Host| scope.spawn(|| host.run(LISTING).map(|listing| (host, listing)));
            let lists: Vec<_> = site.lab.hosts().into_iter().map(list).collect();
            lists.into_iter().map(|list| Ok(list.join().map_err(|_| anyhow!("a listing panicked"))??)).collect()
        })
    };
    let before = look()?;
    case(site)?;
    for ((host, before), (_, after)) in before.iter().zip(look()?) {
        if *before != after {
            let [old, new] = [before, &after].map(|listing| listing.lines().collect::<BTreeSet<_>>());
            let changed: Vec<_> = old.symmetric_difference(&new).collect();
            bail!("{} is not as it was before: {changed:#?}", host.name());
        }
    }
    Ok("refused, nothing changed".to_owned())
}

/// The recorded keys with that of db1 in place of that of db2.
fn swapped(known: &str) -> Result<String> {
    let key = |host: &str| {
        known
            .lines()
            .find(|line| line.contains(host))
            .and_then(|line| line.split_whitespace().nth(2))
            .with_context(|| format!("no key of {host} is recorded"))
    };
    Ok(known.replace(key("db2")?, key("db1")?))
}
