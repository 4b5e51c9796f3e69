//! Answers the probes on this host.

use std::io::{self, ErrorKind};
use std::net::{TcpStream, ToSocketAddrs as _};
use std::path::Path;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;
use std::{env, fs, panic, thread};

use aws_lc_rs::digest::{Context, SHA256};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use nix::unistd::{AccessFlags, access};
use pgha_behavior::outside::{Answer, Facts, Place, Probe, Refusal};
use pgha_commands::Failure;
use pgha_commands::behavior::outside::Ask;

use super::installation::Installation;
use super::login::log_in;
use super::scratch::Scratch;
use crate::system::user::as_postgres;

/// How many probes wait for other hosts at the same time.
const AT_ONCE: usize = 16;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) fn ask(Ask(side, probes): &Ask) -> Result<Vec<Answer>, Failure> {
    as_postgres(|| {
        let installation = Installation::of(side)?;
        let scratch = Scratch::new(&installation)?;
        let (directory, scratch) = (scratch.directory().to_owned(), Mutex::new(scratch));
        let server = || scratch.lock().unwrap_or_else(PoisonError::into_inner);
        let answer = |probe: &Probe| match probe {
            Probe::Parameter { name, item, .. } => server().add(name, item),
            Probe::Script(script) => server().run(script),
            Probe::File(place) => Ok(file(&installation, place)),
            Probe::Readable(path) => Ok(readable(path)),
            Probe::Program(name) => Ok(program(&installation, name)),
            Probe::Service(name) => Ok(service(&installation, name)),
            Probe::Login(options) => log_in(&installation, &directory, options),
            Probe::Tcp(host, port) => Ok(connect(host, *port)),
        };
        let (local, remote) =
            probes.split_at(probes.partition_point(|it| !matches!(it, Probe::Login(_) | Probe::Tcp(..))));
        let mut answers = local.iter().map(answer).collect::<Result<Vec<_>, _>>()?;
        for chunk in remote.chunks(AT_ONCE) {
            // A thread has the user of the one that starts it.
            thread::scope(|scope| {
                let threads: Vec<_> = chunk.iter().map(|probe| scope.spawn(move || answer(probe))).collect();
                for thread in threads {
                    answers.push(thread.join().unwrap_or_else(|it| panic::resume_unwind(it))?);
                }
                Ok::<_, Failure>(())
            })?;
        }
        Ok(answers)
    })
}

fn file(installation: &Installation, place: &Place) -> Answer {
    let path = installation.path(place);
    match place {
        Place::Share(name) => {
            let content = fs::read(&path).map_err(|error| refusal(&path, &error))?;
            let mut facts = if name.ends_with("/unaccent.rules") { letters(&content) } else { Facts::new() };
            facts.insert(format!("content in {name}"), digest(&content));
            Ok(facts)
        }
        Place::Services => readable(installation.service_files().first().unwrap_or(&path)),
        Place::Home(_) | Place::Absolute(_) => readable(&path),
    }
}

/// Each major version has other rules, but those for letters stay.
fn letters(content: &[u8]) -> Facts {
    let text = String::from_utf8_lossy(content);
    let rules = text.lines().filter(|line| line.starts_with(|it: char| it.is_lowercase() || it.is_uppercase()));
    let rules = rules.map(|line| line.split_once(char::is_whitespace).unwrap_or((line, "")));
    rules.map(|(letter, result)| (format!("rule for {letter}"), result.trim().to_owned())).collect()
}

/// Without comments and spacing, which minor releases change. A `#` at the start of a word begins a comment.
fn digest(content: &[u8]) -> String {
    let mut digest = Context::new(&SHA256);
    for line in content.split(|it| *it == b'\n') {
        let words = line.split(u8::is_ascii_whitespace).filter(|it| !it.is_empty());
        let words: Vec<&[u8]> = words.take_while(|it| !it.starts_with(b"#")).collect();
        if !words.is_empty() {
            digest.update(&words.join(&b' '));
            digest.update(b"\n");
        }
    }
    STANDARD.encode(digest.finish())
}

/// It opens nothing, because that would block on a pipe.
fn readable(path: &Path) -> Answer {
    access(path, AccessFlags::R_OK).map(|()| Facts::new()).map_err(|error| refusal(path, &error.into()))
}

/// A dangling link is not missing: its place is taken.
fn refusal(path: &Path, error: &io::Error) -> Refusal {
    let is_missing = error.kind() == ErrorKind::NotFound && !path.is_symlink();
    Refusal { message: format!("cannot read {}: {error}", path.display()), is_missing }
}

fn program(installation: &Installation, name: &str) -> Answer {
    let mut directories = installation.environment.get("PATH").into_iter().flat_map(env::split_paths);
    let is_found = directories.any(|it| access(&it.join(name), AccessFlags::X_OK).is_ok());
    is_found
        .then(Facts::new)
        .ok_or_else(|| Refusal { message: format!("cannot find the program {name}"), is_missing: true })
}

/// Its credentials may depend on the host, and a login tries them.
fn service(installation: &Installation, name: &str) -> Answer {
    let undefined = || Refusal { message: format!("the service {name} is not defined"), is_missing: false };
    let options = installation.service(name).ok_or_else(undefined)?.into_iter();
    let compared = options.filter(|(option, _)| !option.contains("pass"));
    Ok(compared.map(|(option, value)| (format!("{option} in the service {name}"), value)).collect())
}

fn connect(host: &str, port: u16) -> Answer {
    let attempt = || {
        let mut result = Err(io::Error::from(ErrorKind::NotFound));
        for address in (host, port).to_socket_addrs()? {
            result = result.or_else(|_| TcpStream::connect_timeout(&address, CONNECT_TIMEOUT));
        }
        result
    };
    let failed =
        |error| Refusal { message: format!("cannot connect to {host}, port {port}: {error}"), is_missing: false };
    attempt().map(|_| Facts::new()).map_err(failed)
}
