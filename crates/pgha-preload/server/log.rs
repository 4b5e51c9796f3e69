//! Which parts of a server log entry can quote data. No parameter removes them from a message, and `log_error_verbosity = terse`
//! would also remove the explanation of a failed start or a lock wait.

use std::ffi::CStr;
use std::io;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

/// How the `application_name` of pgha's own sessions begins.
const OWN_APPLICATIONS: [&[u8]; 2] = [b" application_name=pgha", b" application_name=pgBackRest "];

/// `postgres_exporter` logs in for each scrape, as an operating system user of its own.
const EXPORTER: &[u8] = br#"connection authenticated: identity="pgha_exporter" method=peer "#;

/// A text for the log, on the stack. A longer one is truncated.
pub(crate) struct Line([u8; 8192]);

impl Line {
    pub(crate) fn new(write: impl FnOnce(&mut io::Cursor<&mut [u8]>) -> io::Result<()>) -> Self {
        let mut line = Self([0; 8192]);
        // The last byte terminates it.
        let _truncated = write(&mut io::Cursor::new(&mut line.0[..8191]));
        line
    }

    pub(crate) fn text(&self) -> &CStr {
        CStr::from_bytes_until_nul(&self.0).unwrap_or_default()
    }
}

/// The SQLSTATEs whose details are about the server: none, connections, deadlocks, resources, object states, operator
/// intervention, the system, configuration files and corruption.
const ABOUT_SERVER: [&str; 10] = ["00", "08", "40P01", "53", "55", "57", "58", "F0", "XX001", "XX002"];

/// Those whose messages quote the input: data exceptions and syntax errors.
const QUOTES_INPUT: [&str; 2] = ["22", "42601"];

/// How the lines of a context begin that name only functions, relations and positions.
const PLACES: [&str; 7] = [
    "PL/pgSQL function ",
    "automatic analyze of table ",
    "automatic vacuum of table ",
    "processing remote data for replication origin ",
    "while deleting tuple (",
    "while locking tuple (",
    "while updating tuple (",
];

/// What the rule needs of an entry.
#[derive(Clone, Copy)]
pub(crate) struct Entry<'a> {
    /// Whether its process is connected to a database.
    pub(crate) in_database: bool,
    /// Whether its severity is `LOG`.
    pub(crate) is_log: bool,
    /// Its SQLSTATE.
    pub(crate) state: &'a [u8],
    /// The C function that reports it.
    pub(crate) function: &'a [u8],
    /// The untranslated format string of its message.
    pub(crate) format: &'a [u8],
    pub(crate) message: &'a [u8],
    /// Its `CONTEXT`, from the innermost line to the outermost.
    pub(crate) context: &'a [u8],
}

/// The parts of an entry that are logged. Its statement and its internal query never are.
#[derive(Clone, Copy)]
pub(crate) struct Logged<'a> {
    /// What replaces the message, if it quotes data.
    pub(crate) instead: Option<&'a [u8]>,
    /// Whether `DETAIL` and `HINT` are logged.
    pub(crate) details: bool,
    /// Whether the `DETAIL` that is meant only for the log is, too. That of a deadlock has the statements.
    pub(crate) log_detail: bool,
    /// The end of the context.
    pub(crate) context: &'a [u8],
}

impl<'a> Entry<'a> {
    /// Whether it only records a login or logout of pgha itself, which no parameter can exempt. Other sessions on the Unix socket
    /// lose the lines from before their application is known, but keep `connection authorized` and `disconnection`.
    pub(crate) fn is_own_session(self, is_local_owner: impl FnOnce() -> bool) -> bool {
        static IS_OWN: AtomicBool = AtomicBool::new(false);
        let has = |text: &&[u8]| self.message.windows(text.len()).any(|part| part == *text);
        match self.function {
            _ if !self.is_log => false,
            b"PerformAuthentication" => {
                IS_OWN.fetch_or(OWN_APPLICATIONS.iter().any(has) && is_local_owner(), Relaxed);
                IS_OWN.load(Relaxed)
            }
            b"log_disconnections" => IS_OWN.load(Relaxed),
            _ if self.format.starts_with(b"connection authenticated:") => {
                IS_OWN.store(self.message.starts_with(EXPORTER), Relaxed);
                IS_OWN.load(Relaxed) || is_local_owner()
            }
            // Any other socket has a port.
            _ => self.format == b"connection received: host=%s",
        }
    }

    /// `None` if the entry is logged as it is.
    pub(crate) fn logged(self) -> Option<Logged<'a>> {
        let bare = Logged { instead: None, details: false, log_detail: false, context: b"" };
        if self.function == b"LogChildExit" {
            // The detail is the statement of the process that has crashed.
            return Some(bare);
        }
        if self.format == br#"parameter "%s" changed to "%s""# {
            // Applications keep secrets in parameters of their own, and commands can have some.
            let name = self.message.split(|byte| *byte == b'"').nth(1)?;
            let instead = self.message.get(..r#"parameter "" changed"#.len() + name.len());
            return (name.contains(&b'.') || name.ends_with(b"command")).then_some(Logged { instead, ..bare });
        }
        if !self.in_database {
            return None;
        }
        let is = |states: &[&str]| states.iter().any(|state| self.state.starts_with(state.as_bytes()));
        // The text of `RAISE`, or of another language or server. With `RAISE LOG`, an application means to log it.
        // The error of a parallel worker is repeated without its format; the worker has logged it too.
        let is_foreign = matches!(self.format, b"%s" | b"") && !self.is_log;
        let details = is(&ABOUT_SERVER) && !is_foreign;
        let outermost = self.context.rsplit(|byte| *byte == b'\n').next();
        Some(Logged {
            instead: (is_foreign || is(&QUOTES_INPUT)).then_some(self.format),
            details,
            log_detail: details && self.state != b"40P01",
            context: outermost
                .filter(|line| PLACES.iter().any(|it| line.starts_with(it.as_bytes())))
                .unwrap_or_default(),
        })
    }
}
