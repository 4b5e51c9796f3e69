//! How to log in to a host: by the inventory, else by what the user's own OpenSSH knows.

use std::ops::Range;
use std::path::PathBuf;

use super::sections::SshSection;
use crate::inventory::model::{Hop, Login, Way};
use crate::ssh::openssh::{Known, Settings, expand_home};

/// Hosts before a host before a host …: `~/.ssh/config` may form a ring.
const MOST_HOPS: usize = 8;

/// The login to a host; the error is the place of a `jump` that cannot be read.
pub(super) fn login(
    defaults: &SshSection,
    own: &SshSection,
    settings: &Settings,
    known: Known<'_>,
) -> Result<Login, Range<usize>> {
    let user = own.user.as_ref().or(defaults.user.as_ref()).map(|user| user.get_ref().clone());
    let port = own.port.as_ref().or(defaults.port.as_ref()).map(|port| *port.get_ref());
    let mut login = plain(user, port, settings);
    login.key = own.key.as_ref().or(defaults.key.as_ref()).map(|path| expand_home(path));
    login.sudo = own.sudo.or(defaults.sudo).unwrap_or(login.user != "root");
    login.way = match own.jump.as_ref().or(defaults.jump.as_ref()) {
        Some(jump) if jump.get_ref() == "none" => Way::Straight,
        Some(jump) => hops(jump.get_ref(), known, 0).map(Way::Through).ok_or_else(|| jump.span())?,
        None => way(settings, known, 0),
    };
    Ok(login)
}

fn plain(user: Option<String>, port: Option<u16>, settings: &Settings) -> Login {
    let somebody = || settings.user.clone().or_else(|| std::env::var("USER").ok());
    let usual: Vec<PathBuf> = [".ssh/id_ed25519", ".ssh/id_ecdsa", ".ssh/id_rsa"]
        .iter()
        .filter_map(|key| Some(PathBuf::from(std::env::var_os("HOME")?).join(key)))
        .filter(|key| key.exists())
        .collect();
    Login {
        user: user.or_else(somebody).unwrap_or_else(|| "root".to_owned()),
        port: port.or(settings.port).unwrap_or(22),
        usual_keys: if settings.keys.is_empty() { usual } else { settings.keys.clone() },
        ..Login::default()
    }
}

fn way(settings: &Settings, known: Known<'_>, depth: usize) -> Way {
    match (&settings.jump, &settings.command) {
        (Some(jump), _) => hops(jump, known, depth).map_or(Way::Straight, Way::Through),
        (None, Some(command)) => Way::Command(command.clone()),
        (None, None) => Way::Straight,
    }
}

/// Reads `[USER@]HOST[:PORT],…`; the first host may have hosts before it.
fn hops(text: &str, known: Known<'_>, depth: usize) -> Option<Vec<Hop>> {
    let mut hops = Vec::new();
    for part in text.split(',').map(str::trim) {
        let (user, rest) = part.rsplit_once('@').map_or((None, part), |(user, rest)| (Some(user.to_owned()), rest));
        let (name, port) = match rest.rsplit_once(':') {
            Some((name, port)) => (name, Some(port.parse().ok()?)),
            None => (rest, None),
        };
        if name.is_empty() || name.starts_with('-') || name.contains([' ', ':', '/']) {
            return None;
        }
        let settings = known(name);
        if hops.is_empty()
            && depth < MOST_HOPS
            && let Way::Through(before) = way(&settings, known, depth + 1)
        {
            hops = before;
        }
        let login = plain(user, port, &settings);
        hops.push(Hop { address: settings.address.unwrap_or_else(|| name.to_owned()), login });
    }
    Some(hops)
}

#[cfg(test)]
mod tests {
    use toml::Spanned;

    use super::*;

    /// What `~/.ssh/config` may say.
    fn known(name: &str) -> Settings {
        let settings = |address: &str, jump: Option<&str>| Settings {
            address: Some(address.to_owned()),
            user: Some("me".to_owned()),
            port: Some(2222),
            jump: jump.map(str::to_owned),
            ..Settings::default()
        };
        match name {
            "db1" => settings("10.0.0.5", Some("inner")),
            "inner" => settings("10.0.0.1", Some("bastion")),
            "bastion" => settings("192.0.2.1", None),
            "ring" => settings("10.0.0.9", Some("ring")),
            _ => Settings::default(),
        }
    }

    #[test]
    fn the_inventory_wins_and_openssh_says_the_rest() {
        let own = SshSection { user: Some(Spanned::new(0..0, "ops".to_owned())), ..SshSection::default() };
        let login = login(&SshSection::default(), &own, &known("db1"), &known).unwrap();
        assert_eq!((login.user.as_str(), login.port, login.sudo), ("ops", 2222, true));
        let Way::Through(hops) = login.way else { panic!("{:?}", login.way) };
        let hops: Vec<&str> = hops.iter().map(|hop| hop.address.as_str()).collect();
        assert_eq!(hops, ["192.0.2.1", "10.0.0.1"]);
    }

    #[test]
    fn a_way_is_read_as_ssh_reads_it() {
        let read = |text: &str| {
            let hops = hops(text, &known, 0)?;
            Some(
                hops.iter()
                    .map(|hop| format!("{}@{}:{}", hop.login.user, hop.address, hop.login.port))
                    .collect::<Vec<_>>(),
            )
        };
        assert_eq!(
            read("you@gate:22, x:7"),
            Some(vec!["you@gate:22".to_owned(), format!("{}@x:7", plain(None, None, &Settings::default()).user)])
        );
        for bad in ["", "a,,b", "a:b", "-oProxyCommand=x", "a b"] {
            assert_eq!(read(bad), None, "{bad}");
        }
        assert!(read("ring").unwrap().len() <= MOST_HOPS + 1);
    }
}
