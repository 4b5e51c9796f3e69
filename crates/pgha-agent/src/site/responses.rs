//! The latest response from each address of the other site, and the changes that wake the HA loop.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use pgha_core::diagnostics::failure::SlotError;
use pgha_core::observation::OtherSite;
use pgha_core::types::address::Address;
use pgha_core::types::time::Instant;
use pgha_core::wire::rest::SiteReport;
use tokio::sync::Notify;

/// What the loop asks of the tasks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct Needs {
    /// A demotion waits for the other site's standby leader.
    pub(super) replay: bool,
    /// A promotion waits until a foreign source has no primary.
    pub(super) shutdown: bool,
    /// This member keeps the replication slot on a foreign source.
    pub(super) slot: bool,
    /// Why this member cannot stream from that slot.
    pub(super) slot_error: Option<SlotError>,
}

#[derive(Debug)]
struct Response {
    sent: Instant,
    outcome: Result<SiteReport, String>,
}

#[derive(Debug, Default)]
struct State {
    latest: BTreeMap<Address, Option<Response>>,
    needs: Needs,
}

impl State {
    fn merged(&self) -> OtherSite {
        let checked = self.latest.values().map(|it| it.as_ref().map(|response| response.sent)).min().flatten();
        let outcomes = self.latest.values().flatten().map(|response| &response.outcome);
        let failure = outcomes.clone().find_map(|outcome| outcome.as_ref().err().cloned());
        OtherSite::of(checked, outcomes.flatten(), failure)
    }
}

/// Shared by the loop and the tasks.
#[derive(Debug)]
pub(super) struct Responses {
    state: Mutex<State>,
    wake: Arc<Notify>,
    pub(super) needs_changed: Notify,
}

impl Responses {
    pub(super) fn new(wake: Arc<Notify>) -> Self {
        Self { state: Mutex::default(), wake, needs_changed: Notify::new() }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Keeps the responses of the addresses that stay, so that a reload does not look like an outage.
    pub(super) fn set_addresses<'a>(&self, addresses: impl Iterator<Item = &'a Address>) {
        let mut state = self.state();
        let mut before = std::mem::take(&mut state.latest);
        state.latest = addresses.map(|address| (address.clone(), before.remove(address).flatten())).collect();
    }

    pub(super) fn needs(&self) -> Needs {
        self.state().needs
    }

    pub(super) fn set_needs(&self, needs: Needs) {
        let before = std::mem::replace(&mut self.state().needs, needs);
        if before != needs {
            self.needs_changed.notify_waiters();
        }
    }

    pub(super) fn merged(&self) -> OtherSite {
        self.state().merged()
    }

    /// The address that has reported this primary.
    pub(super) fn reporter_of(&self, primary: &Address) -> Option<Address> {
        self.state().latest.iter().find_map(|(address, response)| {
            let reported = response.as_ref()?.outcome.as_ref().ok()?.primary.as_ref()?;
            (reported.address == *primary).then(|| address.clone())
        })
    }

    /// Records the outcome of a request that was `sent` then.
    pub(super) fn record(&self, address: &Address, sent: Instant, outcome: Result<SiteReport, String>) {
        let mut state = self.state();
        let before = state.merged();
        let Some(latest) = state.latest.get_mut(address) else { return };
        match (latest.as_ref().is_some_and(|it| it.outcome.is_err()), &outcome) {
            (false, Err(why)) => tracing::warn!(%address, %why, "cannot query a host of the other site"),
            (true, Ok(_)) => tracing::info!(%address, "a host of the other site responds again"),
            _ => {}
        }
        *latest = Some(Response { sent, outcome });
        if is_urgent(&before, &state.merged(), state.needs) {
            self.wake.notify_one();
        }
    }
}

/// A primary's positions never count: each iteration reports new ones, so two sites would keep waking each other.
fn is_urgent(before: &OtherSite, now: &OtherSite, needs: Needs) -> bool {
    let (old, new) = (&before.report, &now.report);
    let [old_primary, new_primary] =
        [old, new].map(|report| report.primary.as_ref().map(|it| (&it.address, it.timeline, it.checkpoint_pending)));
    before.checked.is_some() != now.checked.is_some()
        || old.record != new.record
        || old_primary != new_primary
        || (needs.replay && old.standby_leader != new.standby_leader)
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    fn two() -> (Responses, [Address; 2]) {
        let addresses = ["a:1", "b:1"].map(|text| Address::try_from(text.to_owned()).unwrap());
        let responses = Responses::new(Arc::default());
        responses.set_addresses(addresses.iter());
        (responses, addresses)
    }

    fn primary(timeline: u32, position: u64) -> SiteReport {
        let primary = serde_json::json!({"address": "a:2", "timeline": timeline, "history": [], "position": position});
        serde_json::from_value(serde_json::json!({ "primary": primary })).unwrap()
    }

    fn standby_leader(replayed: u64) -> SiteReport {
        let leader = serde_json::json!({"name": "dr1", "timeline": 1, "replayed": replayed});
        serde_json::from_value(serde_json::json!({ "standby_leader": leader })).unwrap()
    }

    #[test]
    fn the_site_is_checked_once_every_address_has_an_outcome() {
        let (responses, [first, second]) = two();
        responses.record(&first, Instant(7), Ok(primary(1, 1)));
        assert_eq!(responses.merged().checked, None);
        responses.record(&second, Instant(5), Err("down".to_owned()));
        assert_eq!(responses.merged(), OtherSite { checked: Some(Instant(5)), report: primary(1, 1), failure: None });
        responses.set_addresses(std::iter::once(&second));
        assert_eq!(responses.merged().failure.as_deref(), Some("down"));
    }

    #[test]
    fn only_the_position_that_a_demotion_awaits_wakes_the_loop() {
        let (responses, [address, _]) = two();
        let wakes = |report| {
            responses.record(&address, Instant(0), Ok(report));
            responses.wake.notified().now_or_never().is_some()
        };
        assert_eq!([primary(1, 1), primary(1, 2), primary(3, 2)].map(wakes), [true, false, true]);
        assert_eq!([standby_leader(1), standby_leader(2)].map(wakes), [true, false]);
        responses.set_needs(Needs { replay: true, ..Needs::default() });
        assert_eq!([standby_leader(3), primary(3, 3), primary(3, 4)].map(wakes), [true, true, false]);
    }
}
