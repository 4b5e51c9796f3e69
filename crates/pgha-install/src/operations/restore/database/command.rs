//! The steps of `restore --database`: find the target, ask, restore a side copy, and transfer the database.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use jiff::Timestamp;
use pgha_core::restore::{CopyState, DatabaseDrop, Request, Target, format_time};

use super::catalog::{CHECK, Existing, Server};
use super::transfer::{LOAD, RENAME, Replaced, Transfer, evict_readers};
use crate::engine::command::context::Context;
use crate::engine::command::error::CommandError;
use crate::engine::outcome::Outcome;
use crate::engine::pooler_lookup::lookup_in_loaded_database;
use crate::engine::restore_command::find_drop;
use crate::engine::site::primary_only::require_primary_site;
use crate::engine::stages::Hosts;
use crate::host::poll::{Schedule, Verdict, poll};
use crate::host::remote::Remote;
use crate::host::sql::Psql;
use crate::operations::restore::choice::{self, Intent};
use crate::operations::restore::extraction::{Extraction, find_primary, unless_interrupted};
use crate::operations::restore::member::{InspectedMember, Service};
use crate::operations::restore::members::with_members;
use crate::output::event::Failure;
use crate::output::restore::size;
use crate::resource::sql::{Name, restored_database_query};

const FIND: &str = "find the drop";
/// `NAMEDATALEN` less its terminator.
const LONGEST_NAME: usize = 63;
const BUILT_IN: [&str; 3] = ["postgres", "template0", "template1"];
/// For a standby to replay the load.
const REPLAY: Schedule = Schedule::timeout(Duration::from_secs(120), Duration::from_millis(200));

/// The database that the command line names.
pub(crate) struct Selection<'a> {
    /// Its name at the target.
    pub(crate) name: &'a str,
    /// The name that it gets.
    pub(crate) new_name: &'a str,
    pub(crate) replaces: bool,
}

struct Restore<'a> {
    hosts: &'a Hosts<'a>,
    members: &'a [InspectedMember<'a>],
    selection: &'a Selection<'a>,
}

/// Without a `request`, the target is just before the database's last drop.
pub(crate) async fn run(
    context: &Context,
    request: Option<Request>,
    host: Option<&str>,
    selection: &Selection<'_>,
) -> Result<Outcome, CommandError> {
    for name in [selection.name, selection.new_name] {
        if BUILT_IN.contains(&name) {
            return Err(CommandError::Usage(format!("{name} is a built-in database: restore its tables with --table")));
        }
        if !(1..=LONGEST_NAME).contains(&name.len()) {
            return Err(CommandError::Usage(format!("the name of a database has 1 to {LONGEST_NAME} bytes")));
        }
    }
    with_members(context, host, async |hosts, members| {
        require_primary_site(hosts, "a restore of a database").await?;
        let (restore, fail) = (Restore { hosts, members, selection }, |failure| hosts.fail(failure));
        // Before the search and the copy, which can take hours.
        let replaced = Box::pin(restore.check_name()).await.map_err(fail)?;
        let request = match request {
            Some(request) => request,
            None => Box::pin(restore.before_drop(host)).await.map_err(fail)?,
        };
        let request = Request { database: Some(selection.name.to_owned()), ..request };
        let candidates = choice::candidates(members, Intent::SideCopy(&request), host).map_err(fail)?;
        let (replaced, effects) = replaced.unzip();
        let effects = effects.unwrap_or_default();
        if hosts.options.read_only {
            for effect in effects {
                hosts.remark(effect);
            }
        } else if !hosts.reporter.confirms(|it| context.confirm(it), &effects) {
            return Err(Outcome::Declined);
        }
        let unchecked = "the database's roles, extensions and size are checked when the side copy is restored";
        let extraction = Extraction { hosts, candidates: &candidates, request: &request, changes: 1, unchecked };
        Box::pin(extraction.run(async |source, copy| {
            if hosts.options.read_only {
                return Ok(None);
            }
            Box::pin(restore.transfer(source, copy, replaced.as_ref())).await.map(Some).map_err(fail)
        }))
        .await
    })
    .await
}

impl<'a> Restore<'a> {
    fn server(&self, remote: &'a Remote<'a>) -> Server<'a> {
        Server { remote, psql: Psql::member(&self.hosts.blueprint.cluster) }
    }

    /// The database that has the new name, and what replacing it does.
    async fn check_name(&self) -> Result<Option<(Replaced, Vec<String>)>, Failure> {
        let (primary, name) = (find_primary(self.members, CHECK).await?, self.selection.new_name);
        let Some(Existing { oid, bytes, is_busy, logical_slots }) = self.server(primary).existing(name).await? else {
            return Ok(None);
        };
        let existing = format!("the database {} ({})", Name(name), size(bytes));
        if !self.selection.replaces {
            let hint = "add --as NEW to restore beside it, or --replace to keep it under another name";
            return Err(Failure {
                hint: Some(hint.to_owned()),
                ..primary.failure(CHECK, format!("{existing} exists"))
            });
        }
        if is_busy {
            let cause =
                format!("{existing} cannot be renamed: disable its subscriptions, and end its prepared transactions");
            return Err(primary.failure(CHECK, cause));
        }
        let suffix = Timestamp::now().strftime("_replaced_%Y%m%d_%H%M%S").to_string();
        let kept_as = format!("{}{suffix}", &name[..name.floor_char_boundary(LONGEST_NAME - suffix.len())]);
        let renamed =
            format!("{existing} is renamed to {} once the restored one is loaded; its sessions end", Name(&kept_as));
        let slots = logical_slots.iter().map(|slot| format!("the logical replication slot {slot} stays with it"));
        Ok(Some((Replaced { oid, kept_as }, [renamed].into_iter().chain(slots).collect())))
    }

    async fn before_drop(&self, host: Option<&str>) -> Result<Request, Failure> {
        let name = self.selection.name;
        let named = self.members.iter().filter(|it| host.is_none_or(|host| it.remote.name() == host));
        let remote = match named.min_by_key(|it| it.state.service) {
            Some(member) => member.remote,
            None => find_primary(self.members, FIND).await?,
        };
        let progress = RefCell::new("waiting for the primary to archive its WAL".to_owned());
        let search = async {
            let work = find_drop(remote, FIND, name, |line| *progress.borrow_mut() = String::from(line));
            let found = unless_interrupted(self.hosts, remote, FIND, || progress.borrow().clone(), work).await;
            found.unwrap_or_else(|| Err(remote.failure(FIND, "interrupted")))
        };
        let DatabaseDrop { lsn, time } = self.hosts.timed_step(remote, FIND, search).await?;
        let time = time.map(|time| format!(", at about {}", format_time(time))).unwrap_or_default();
        self.hosts.remark(format!("the last drop of the database {} began at LSN {lsn}{time}", Name(name)));
        Ok(Request { exclusive: true, ..Request::to(Target::Lsn(lsn)) })
    }

    /// Returns the report.
    async fn transfer(
        &self,
        source: &Remote<'_>,
        copy: &CopyState,
        replaced: Option<&Replaced>,
    ) -> Result<String, Failure> {
        let Self { hosts, selection: Selection { name, new_name, .. }, .. } = *self;
        let (cluster, primary) = (&hosts.blueprint.cluster, find_primary(self.members, CHECK).await?);
        let session = Box::pin(source.session.duplicate()).await.map_err(|error| source.broken(CHECK, &error))?;
        let source = Remote { host: source.host, session };
        let psql = Psql::at(&copy.connection.socket_dir, copy.connection.port).version(cluster.version);
        let transfer =
            Transfer { copy: Server { remote: &source, psql }, primary: self.server(primary), requested: copy.started };
        let (contents, left_out) = Box::pin(transfer.prepare(name)).await?;
        for what in left_out {
            hosts.remark(format!("{what} is not restored; a side copy (--copy HOST) has its definition"));
        }
        transfer.discard().await?;
        transfer.primary.check_objects(&contents).await?;
        transfer.primary.check_room(&contents).await?;
        for standby in self.standbys(primary) {
            standby.check_room(&contents).await?;
        }

        let (finish, sent) = (lookup_in_loaded_database(cluster), Cell::new(0));
        let load = async {
            let state = || format!("{} transferred", size(sent.get()));
            let loaded =
                unless_interrupted(hosts, primary, LOAD, state, transfer.load(&contents.access, &finish, &sent)).await;
            loaded.unwrap_or_else(|| Err(primary.failure(LOAD, "interrupted")))
        };
        let mut result = hosts.timed_step(primary, LOAD, load).await;
        if result.is_ok() {
            let logins = restored_database_query(cluster, hosts.blueprint.secrets.replication_user());
            let rename = transfer.publish(new_name, &contents.access, &logins, replaced);
            result = hosts.timed_step(primary, RENAME, rename).await;
        }
        if result.is_err() && transfer.discard().await.is_err() {
            hosts.remark("a database pgha_restoring_* may be left on the primary; the next run drops it");
        }
        result?;

        let Some(replaced) = replaced else { return Ok(format!("The database {} is restored.", Name(new_name))) };
        for standby in self.standbys(primary) {
            let check = async || {
                let has_renamed = evict_readers(&standby, replaced).await;
                Ok(if has_renamed { Verdict::Passed(()) } else { Verdict::Pending(String::new()) })
            };
            if poll(REPLAY, check).await?.is_err() {
                hosts.remark(format!(
                    "{} has not replayed the rename yet; its sessions read the previous database until they reconnect",
                    standby.remote.name()
                ));
            }
        }
        let (name, kept) = (Name(new_name), Name(&replaced.kept_as));
        Ok(format!("The database {name} is restored. The previous one is {kept}; drop it when you no longer need it."))
    }

    /// The other members that served at the start, unless they are delayed.
    fn standbys(&self, primary: &Remote<'_>) -> Vec<Server<'a>> {
        let serving = self.members.iter().filter(|it| it.state.service <= Service::Primary && !it.state.is_delayed);
        serving.filter(|it| it.remote.name() != primary.name()).map(|it| self.server(it.remote)).collect()
    }
}
