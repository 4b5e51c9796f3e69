//! Another list of servers for an ensemble, as one conversation on a connection of its own: whoever asks for that has no session
//! before it, and needs none after it.
//!
//! The ensemble takes a list as a whole or not at all, once most servers of the old one and of the new one have agreed
//! (`ZooKeeper` Dynamic Reconfiguration; `PrepRequestProcessor`, `Leader` of 3.8).

use crate::jute::{Decoder, Encoder, Malformed, message};
use crate::protocol::{Header, Refusal, Session};

/// `ZooDefs.OpCode`.
const AUTHENTICATE: i32 = 100;
const RECONFIGURE: i32 = 16;
const CLOSE: i32 = -11;
/// Numbers of the requests; that of an authentication is a fixed one (`ClientCnxn`).
const AUTHENTICATED: i32 = -4;
const RECONFIGURED: i32 = 1;
const CLOSED: i32 = 2;
/// In milliseconds: longer than the conversation takes.
const SESSION: i32 = 10_000;

/// Why an ensemble keeps the servers that it has.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Unchanged {
    /// Most of the new servers have to follow the leader first.
    #[error("a majority of the new servers is not connected to the leader")]
    NewServersAway,
    /// Another change comes first.
    #[error("another reconfiguration is in progress")]
    UnderWay,
    /// It is no longer the ensemble that was looked at.
    #[error("the ensemble was reconfigured concurrently")]
    Changed,
    /// The password is not that of the servers' administrator.
    #[error("authentication failed")]
    Password,
    /// Anything else, by its code (`KeeperException.Code`).
    #[error("error {0}")]
    Other(i32),
    /// The answer is none.
    #[error(transparent)]
    Malformed(#[from] Malformed),
}

/// All that is to be sent to a server that follows or leads. It ends the connection itself.
///
/// `servers`: the lines of the new list, as in a dynamic configuration file. `version`: that of the list which is replaced.
pub fn reconfiguration(password: &str, servers: &[String], version: i64) -> Vec<u8> {
    let mut sent = Session { id: 0, password: vec![0; 16], timeout: SESSION }.request(0);
    let mut request = Encoder::new();
    request.int(AUTHENTICATED).int(AUTHENTICATE).int(0).text("digest").text(&format!("super:{password}"));
    sent.extend(request.finish());
    let mut request = Encoder::new();
    // Neither servers that join nor servers that leave: the whole list.
    request.int(RECONFIGURED).int(RECONFIGURE).int(-1).int(-1).text(&servers.join(",")).long(version);
    sent.extend(request.finish());
    let mut request = Encoder::new();
    request.int(CLOSED).int(CLOSE);
    sent.extend(request.finish());
    sent
}

/// Reads all that came back. A leader that leaves may go before it has answered: whoever asked looks at the servers anyway.
pub fn reconfigured(received: &[u8]) -> Result<(), Unchanged> {
    let mut rest = received;
    let mut next = || -> Result<Option<&[u8]>, Malformed> {
        let Some((body, length)) = message(rest)? else { return Ok(None) };
        rest = &rest[length..];
        Ok(Some(body))
    };
    let _session = next()?;
    while let Some(body) = next()? {
        let header = Header::read(&mut Decoder(body))?;
        match (header.number, header.code) {
            (AUTHENTICATED | RECONFIGURED, Err(refusal)) => return Err(refusal.into()),
            (RECONFIGURED, Ok(())) => return Ok(()),
            _ => {}
        }
    }
    Ok(())
}

impl From<Refusal> for Unchanged {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::Other(-13) => Self::NewServersAway,
            Refusal::Other(-14) => Self::UnderWay,
            Refusal::NoAuth | Refusal::Other(-115) => Self::Password,
            Refusal::Other(code) => Self::Other(code),
            Refusal::BadVersion => Self::Changed,
            Refusal::NoNode => Self::Other(-101),
            Refusal::NodeExists => Self::Other(-110),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What a server sends: a session, then an answer for each number and code.
    fn answers(codes: &[(i32, i32)]) -> Vec<u8> {
        let mut session = Encoder::new();
        session.int(0).int(SESSION).long(7).buffer(&[0; 16]).flag(false);
        let mut sent = session.finish();
        for (number, code) in codes {
            let mut answer = Encoder::new();
            answer.int(*number).long(9).int(*code);
            sent.extend(answer.finish());
        }
        sent
    }

    #[test]
    fn what_a_server_says_is_read() {
        assert_eq!(reconfigured(&answers(&[(-4, 0), (1, 0), (2, 0)])), Ok(()));
        assert_eq!(reconfigured(&answers(&[(-4, 0), (1, -13), (2, 0)])), Err(Unchanged::NewServersAway));
        assert_eq!(reconfigured(&answers(&[(-4, 0), (1, -103)])), Err(Unchanged::Changed));
        assert_eq!(reconfigured(&answers(&[(-4, -115)])), Err(Unchanged::Password));
        assert_eq!(reconfigured(&answers(&[(-4, 0)])), Ok(()), "the leader has left");
        assert!(reconfigured(&[0xff; 8]).is_err());
    }
}
