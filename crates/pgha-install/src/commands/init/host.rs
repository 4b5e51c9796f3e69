//! A host as it is written on the command line of `init`.

use std::net::Ipv6Addr;
use std::str::FromStr;

/// `[NAME=][USER@]ADDRESS[:PORT]`. The inventory's validation judges the parts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct HostArgument {
    pub(super) name: Option<String>,
    pub(super) user: Option<String>,
    pub(super) address: String,
    pub(super) port: Option<u16>,
}

impl FromStr for HostArgument {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (name, rest) = text.split_once('=').map_or((None, text), |(name, rest)| (Some(name), rest));
        let (user, rest) = rest.rsplit_once('@').map_or((None, rest), |(user, rest)| (Some(user), rest));
        if rest.starts_with('[') || rest.parse::<Ipv6Addr>().is_ok() {
            return Err("pgha does not listen on IPv6; use an IPv4 address or a host name that resolves to one".into());
        }
        let (address, port) = rest.split_once(':').map_or((rest, None), |(address, port)| (address, Some(port)));
        if [name, user, Some(address)].contains(&Some("")) {
            return Err("expected [NAME=][USER@]ADDRESS[:PORT]".into());
        }
        let port = port.map(|port| port.parse().map_err(|_| format!("`{port}` is not an SSH port"))).transpose()?;
        Ok(Self { name: name.map(str::to_owned), user: user.map(str::to_owned), address: address.to_owned(), port })
    }
}
