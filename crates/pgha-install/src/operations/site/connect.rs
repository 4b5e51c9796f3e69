//! The start of every `site` command: connects to the members and balancers of both sites at once. It needs no facts,
//! and goes on without the hosts that it cannot reach.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use futures_util::future::{join_all, try_join_all};
use pgha_inventory::model::{Cluster, Host};
use pgha_ssh::{Session, SshError, Target};

use super::run::SiteRun;
use crate::credentials::secrets::Secrets;
use crate::engine::command::context::Context;
use crate::engine::command::error::CommandError;
use crate::engine::outcome::Outcome;
use crate::engine::site::agents::{SiteAgents, SiteHosts};
use crate::engine::stages;
use crate::host::facts::detect_platform;
use crate::host::remote::Remote;
use crate::output::Reporter;
use crate::output::event::Event;

/// Enough for two lost SYN packets. In a disaster, the outage includes this wait.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(4);
/// A host with a hung disk accepts the connection and then stalls. One whose name servers are lost is slow, but must get through.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(30);

/// A site's files on the control node.
struct Files {
    inventory: PathBuf,
    cluster: Cluster,
    secrets: Secrets,
}

impl Files {
    fn load(path: &Path) -> Result<Self, CommandError> {
        let cluster = pgha_inventory::load(path)?;
        let secrets = Secrets::load(path, &cluster).map_err(CommandError::failed)?;
        Ok(Self { inventory: path.to_owned(), cluster, secrets })
    }

    fn hosts(&self) -> impl Iterator<Item = &Host> {
        let hosts = self.cluster.hosts.iter();
        hosts.filter(|host| host.is_member() || host.is_balancer())
    }

    fn agents<'a>(&'a self, remotes: &'a [Remote<'a>]) -> SiteAgents<'a> {
        SiteAgents::new(SiteHosts {
            inventory: &self.inventory,
            cluster: &self.cluster,
            secrets: &self.secrets,
            remotes,
        })
    }
}

/// Connects, runs `body` and disconnects. An `Err` of `body` is an early end of the run.
pub(super) async fn with_sites(
    context: &Context,
    body: impl AsyncFnOnce(SiteRun<'_>) -> Result<Outcome, Outcome>,
) -> Result<Outcome, CommandError> {
    let (started, own) = (Instant::now(), Files::load(&context.options.inventory)?);
    let loaded = own.cluster.other_inventory().map(Files::load).transpose();
    let other = loaded.as_ref().ok().and_then(Option::as_ref);
    let both: Vec<&Files> = [&own].into_iter().chain(other).collect();
    let names: Vec<String> = both.iter().flat_map(|files| files.hosts()).map(|host| host.name.to_string()).collect();
    let reporter = context.begin_run(&names)?;
    // The files may have been lost with their site.
    if let Err(error) = &loaded {
        reporter.report(&Event::Remark { text: format!("going on without the other site's inventory: {error}") });
    }
    let remotes = try_join_all(both.iter().map(|files| connect(context, files, &reporter))).await?;
    let prompt = |warnings: &[String]| context.confirm(warnings);
    let run = SiteRun {
        own: own.agents(&remotes[0]),
        other: other.map(|files| files.agents(&remotes[1])),
        options: context.run_options(),
        reporter: &reporter,
        prompt: &prompt,
        started,
    };
    let (Ok(outcome) | Err(outcome)) = Box::pin(body(run)).await;
    for site in &remotes {
        stages::disconnect(site).await;
    }
    context.end_run();
    Ok(outcome)
}

async fn connect<'a>(
    context: &Context,
    files: &'a Files,
    reporter: &Reporter,
) -> Result<Vec<Remote<'a>>, CommandError> {
    let (trust, keyring) = (&context.trust(&files.cluster)?, context.keyring()?);
    let logins = files.hosts().map(|host| async move {
        reporter.report(&Event::Connecting { host: host.name.to_string(), address: host.address.to_string() });
        let target = Target { connect_timeout: CONNECT_TIMEOUT, ..Target::from(host) };
        let session = Box::pin(Session::connect(target, trust, keyring)).await?;
        // A prompt for the sudo password must not count towards the timeout of a query.
        Box::pin(session.run("true", &[], LOGIN_TIMEOUT)).await?;
        let _reported_by_the_first_step = detect_platform(&session, host).await;
        reporter.report(&Event::Gathered { host: host.name.to_string() });
        Ok::<_, SshError>(session)
    });
    let logins = logins.map(|login| keyring.timeout(LOGIN_TIMEOUT, Box::pin(login)));
    let mut remotes = Vec::new();
    for (host, login) in files.hosts().zip(join_all(logins).await) {
        match login.unwrap_or(Err(SshError::Timeout(LOGIN_TIMEOUT))) {
            Ok(session) => remotes.push(Remote { host, session }),
            Err(error) => reporter.report(&Event::Remark { text: format!("{}: {error}", host.name) }),
        }
    }
    Ok(remotes)
}
