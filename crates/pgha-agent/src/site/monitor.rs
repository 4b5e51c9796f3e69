//! Runs one task for each address in `[site]`, and gives the HA loop their merged result without waiting.

use std::sync::Arc;

use pgha_client::Client;
use pgha_core::config::Site;
use pgha_core::diagnostics::failure::SlotError;
use pgha_core::observation::{Failing, OtherSite};
use pgha_core::types::address::Address;
use pgha_core::wire::Mode;
use pgha_host::clock;
use pgha_member::decode::Documents;
use tokio::sync::Notify;
use tokio::task::JoinSet;

use super::responses::{Needs, Responses};
use super::{agents, servers};
use crate::context::Context;

#[derive(Debug)]
pub(crate) struct SiteMonitor {
    /// The configuration of the running tasks.
    watched: Option<Site>,
    /// Dropping the set aborts them.
    tasks: JoinSet<()>,
    responses: Arc<Responses>,
}

impl SiteMonitor {
    pub(crate) fn new(wake: Arc<Notify>) -> Self {
        Self { watched: None, tasks: JoinSet::new(), responses: Arc::new(Responses::new(wake)) }
    }

    /// The other site as it was last reached; `None` without `[site]`.
    pub(crate) fn poll(
        &mut self,
        context: &Arc<Context>,
        mode: Mode,
        documents: &Documents,
        failing: Option<&Failing>,
    ) -> Option<OtherSite> {
        let current = context.reloadable.current();
        let site = current.settings.site.as_ref();
        // A promoted cluster leaves a foreign source alone, unless that follows it.
        let wanted = site.filter(|site| site.is_paired() || site.follows || mode.is_standby());
        if wanted != self.watched.as_ref() {
            self.restart(context, wanted);
        }
        let other = self.responses.merged();
        if wanted.is_none() {
            return site.map(|_| OtherSite { checked: Some(clock::now()), ..other });
        }
        let leads = documents.leader.as_ref() == Some(&context.config.name);
        // A slot that nothing can stream from would fill the source's disk.
        let own = documents.system_id.or(current.settings.bootstrap.system_id());
        let is_related = own.is_none() || own == other.report.system_id;
        self.responses.set_needs(Needs {
            replay: mode == Mode::Demoting && leads,
            shutdown: leads && documents.site.as_ref().is_some_and(|it| it.awaited.is_some()),
            slot: mode == Mode::Standby && leads && is_related,
            slot_error: match failing {
                Some(Failing::Streaming(failure)) => SlotError::of(&failure.why),
                _ => None,
            },
        });
        Some(other)
    }

    /// A client for the agent of this primary of the other site, if it has one.
    pub(crate) fn agent_of(&self, context: &Context, primary: &Address) -> Option<Client> {
        let is_paired = self.watched.as_ref().is_some_and(Site::is_paired);
        agents::client(context, &self.responses.reporter_of(primary).filter(|_| is_paired)?).ok()
    }

    fn restart(&mut self, context: &Arc<Context>, site: Option<&Site>) {
        (self.watched, self.tasks) = (site.cloned(), JoinSet::new());
        self.responses.set_addresses(site.into_iter().flat_map(|site| site.agents.iter().chain(&site.hosts)));
        let Some(site) = site else { return };
        for address in &site.agents {
            self.tasks.spawn(agents::watch(context.clone(), address.clone(), self.responses.clone()));
        }
        for address in &site.hosts {
            self.tasks.spawn(servers::watch(context.clone(), site.clone(), address.clone(), self.responses.clone()));
        }
    }
}
