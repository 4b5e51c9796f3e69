//! Where one side's server looks for things, and the environment that it runs in.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::Command;

use pgha_behavior::outside::{Options, Place, conninfo};
use pgha_commands::Failure;
use pgha_commands::behavior::outside::Side;

use crate::system::{files, program, user};

/// That of systemd, and of a shell without one.
const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// The exit status of [`Installation::command`] if the program has not ended in time.
pub(super) const TIMED_OUT: i32 = 124;

pub(super) struct Installation {
    pub(super) port: u16,
    pub(super) environment: BTreeMap<String, String>,
    bin_dir: PathBuf,
    share: PathBuf,
    home: PathBuf,
    system_services: PathBuf,
}

impl Installation {
    pub(super) fn of(Side { bin_dir, port, environment }: &Side) -> Result<Self, Failure> {
        let mut environment = environment.clone();
        environment.entry("PATH".to_owned()).or_insert_with(|| PATH.to_owned());
        let home = user::postgres()?.dir.display().to_string();
        let home = PathBuf::from(environment.entry("HOME".to_owned()).or_insert(home).as_str());
        let directory = |flag: &str| {
            program::run(program::new(bin_dir.join("pg_config")).envs(&environment).arg(flag)).map(PathBuf::from)
        };
        let system = environment.get("PGSYSCONFDIR").map_or_else(|| directory("--sysconfdir"), |it| Ok(it.into()))?;
        let (share, system_services) = (directory("--sharedir")?, system.join("pg_service.conf"));
        Ok(Self { port: *port, environment, bin_dir: bin_dir.clone(), share, home, system_services })
    }

    /// One of PostgreSQL's programs with the server's environment. It ends by itself, also if this process is killed.
    pub(super) fn command(&self, name: &str) -> Command {
        let mut command = Command::new("/usr/bin/timeout");
        command.args(["--signal=QUIT", "--kill-after=5", "60"]).arg(self.bin_dir.join(name));
        command.env_clear().envs(&self.environment).env("LC_ALL", "C").current_dir("/");
        command
    }

    /// Where a carried file goes.
    pub(super) fn path(&self, place: &Place) -> PathBuf {
        match place {
            Place::Share(file) => self.share.join(file),
            Place::Home(file) => self.home.join(file),
            Place::Absolute(path) => path.clone(),
            Place::Services => self.system_services.clone(),
        }
    }

    /// The service files that exist, in the order in which libpq reads them.
    pub(super) fn service_files(&self) -> Vec<PathBuf> {
        let own = self.environment.get("PGSERVICEFILE").map_or_else(|| self.home.join(".pg_service.conf"), Into::into);
        [own, self.system_services.clone()].into_iter().filter(|it| it.is_file()).collect()
    }

    pub(super) fn service(&self, name: &str) -> Option<Options> {
        self.service_files().iter().find_map(|file| conninfo::service(&files::read_text(file).ok()?, name))
    }

    /// The options of a connection, together with those of its service.
    pub(super) fn resolve(&self, options: &Options) -> Options {
        let name = options.get("service").or_else(|| self.environment.get("PGSERVICE"));
        let mut all = name.and_then(|name| self.service(name)).unwrap_or_default();
        all.extend(options.clone());
        all.extend(name.map(|name| ("service".to_owned(), name.clone())));
        all
    }
}
