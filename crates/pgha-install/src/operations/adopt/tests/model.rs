//! A model of a source with two servers and of the cluster, which answers the engine's commands.
//!
//! Before each command the managers act, and a client commits on every primary. Replication is asynchronous: only a clean
//! shutdown gives the standbys every commit.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::sync::LazyLock;
use std::time::Duration;

use pgha_commands::adopt::{self, Action, Activity, Data, Mark, Role, SlotCopy, State};
use pgha_core::types::lsn::{Lsn, Timeline};
use pgha_core::types::name::{Epoch, SystemId};
use pgha_core::wire::{Generation, Mode, Parity, SiteRecord, Token};
use pgha_ssh::HostLock;

use crate::engine::command::error::CommandError;
use crate::engine::outcome::Outcome;
use crate::engine::site::state::Site;
use crate::host::poll::Schedule;
use crate::operations::adopt::sides::{Findings, Job, Request, Sides};
use crate::operations::adopt::task::{Goal, Way};
use crate::operations::site::tests::{END, sites};
use crate::output::event::{Failure, refusal};

pub(super) const ID: SystemId = SystemId(7312);
pub(super) const SERVERS: [&str; 2] = ["a", "b"];
/// The node that stands for all new hosts.
const CLUSTER: usize = 2;
const CHECKPOINT: Lsn = Lsn(END.0 - 120);
const BEHIND: Lsn = Lsn(END.0 - 200);
static SITES: LazyLock<[Site; 2]> =
    LazyLock::new(|| [Mode::Standby, Mode::Primary].map(|it| sites(Some(it), None).own));

#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Node {
    marks: BTreeSet<Mark>,
    runs: bool,
    /// It runs as a primary, or did so last.
    is_primary: bool,
    is_clean: bool,
    timeline: u32,
    has_all_commits: bool,
    cutover: Option<u32>,
    /// Otherwise Patroni runs, or Debian's unit starts at boot.
    is_masked: bool,
    has_agent: bool,
}

impl Node {
    fn has(&self, mark: Mark) -> bool {
        self.marks.contains(&mark)
    }

    fn unmark(&mut self, marks: &[Mark]) {
        self.marks.retain(|mark| !marks.contains(mark));
    }

    fn writes(&self) -> bool {
        self.runs && self.is_primary
    }

    fn is_under_pgha(&self) -> bool {
        self.has_agent && self.has(Mark::Linked)
    }

    fn start(&mut self) {
        if !self.runs {
            (self.runs, self.is_primary, self.is_clean) = (true, !self.has(Mark::Signal), false);
        }
    }

    fn promote(&mut self) {
        self.timeline += u32::from(!self.is_primary);
        self.is_primary = true;
        self.unmark(&[Mark::Signal]);
    }

    fn token(&self) -> Token {
        Token { timeline: Timeline(self.timeline), checkpoint: CHECKPOINT, reserved: Timeline(self.timeline) }
    }

    fn position(&self) -> Lsn {
        if self.has_all_commits && !self.is_primary { END } else { BEHIND }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct World {
    pub(super) way: Way,
    has_patroni: bool,
    head: usize,
    nodes: [Node; 3],
    patroni_is_paused: bool,
    /// With new hosts.
    record: Option<SiteRecord>,
    has_replayed_shutdown: bool,
    /// In place: whether the cluster in ZooKeeper is paused; `None` until it has had a primary.
    cluster_is_paused: Option<bool>,
    jobs: Vec<Job>,
    pub(super) violation: Option<&'static str>,
}

impl World {
    pub(super) fn new(way: Way, has_patroni: bool) -> Self {
        // Commands to both servers reach the head first in one case, and last in the other.
        let head = usize::from(has_patroni);
        let mut nodes: [Node; 3] = std::array::from_fn(|index| Node {
            marks: (index != head).then_some(Mark::Signal).into_iter().collect(),
            timeline: 1,
            has_all_commits: true,
            ..Node::default()
        });
        nodes[..CLUSTER].iter_mut().for_each(Node::start);
        Self {
            way,
            has_patroni,
            head,
            nodes,
            patroni_is_paused: false,
            record: None,
            has_replayed_shutdown: false,
            cluster_is_paused: None,
            jobs: Vec::new(),
            violation: None,
        }
    }

    /// Whether it is as the manual describes it after the command.
    pub(super) fn has_reached(&self, goal: Goal) -> bool {
        let all = |holds: &dyn Fn(&Node) -> bool| self.nodes[..CLUSTER].iter().all(holds);
        let all_follow = (0..CLUSTER).all(|index| self.nodes[index].writes() || self.upstream(index).is_some());
        let has_run = |job| self.jobs.contains(&job);
        match (goal, self.way) {
            (Goal::Prepare, _) => has_run(Job::Install) && self.has_reached(Goal::Back),
            (Goal::Back, _) => {
                let is_attached = all(&|it| !it.is_masked && !it.has_agent && !it.has(Mark::Detached));
                self.nodes[self.head].writes() && all_follow && is_attached && !self.patroni_is_paused
            }
            (Goal::Cutover, Way::NewHosts) => self.pgha_writes() && all_follow && has_run(Job::AwaitBackup),
            (Goal::Cutover, Way::InPlace) => self.pgha_writes() && all_follow && has_run(Job::StartBackup),
            (Goal::Finish, Way::NewHosts) => {
                self.pgha_writes() && all(&|it| !it.runs && it.is_masked) && has_run(Job::Forget)
            }
            (Goal::Finish, Way::InPlace) => self.pgha_writes() && all(&|it| it.has(Mark::Finished)),
        }
    }

    /// The host loses power, and boots before any failover.
    pub(super) fn after_power_cut(&self, index: usize) -> Self {
        let mut world = self.clone();
        let node = &mut world.nodes[index];
        node.runs = false;
        if if self.has_patroni { node.has(Mark::AdvancesSlots) } else { !node.is_masked } {
            node.start();
        }
        world
    }

    /// In place: pgha's primary moves to the other member.
    pub(super) fn switch_over(&mut self) {
        let from = usize::from(self.nodes[1].writes());
        self.stop(from);
        self.nodes[1 - from].promote();
        self.nodes[from].marks.insert(Mark::Signal);
        self.nodes[from].start();
    }

    /// The node that accepts writes, and whether its side is pgha's.
    pub(super) fn primary(&self) -> Option<(usize, bool)> {
        Some((self.nodes.iter().position(Node::writes)?, self.pgha_writes()))
    }

    fn pgha_writes(&self) -> bool {
        self.nodes.iter().enumerate().any(|(index, it)| it.writes() && (index == CLUSTER || it.is_under_pgha()))
    }

    fn upstream(&self, index: usize) -> Option<usize> {
        let node = &self.nodes[index];
        let upstream = match self.way {
            _ if !node.runs || node.is_primary => return None,
            Way::InPlace => 1 - index,
            Way::NewHosts if index == self.head => node.has(Mark::Following).then_some(CLUSTER)?,
            Way::NewHosts => self.head,
        };
        let cascades = self.way == Way::NewHosts && index != self.head && index != CLUSTER;
        (self.nodes[upstream].writes() || (cascades && self.nodes[upstream].runs)).then_some(upstream)
    }

    fn replicate(&mut self) {
        for index in [self.head, 1 - self.head, CLUSTER] {
            if let Some(upstream) = self.upstream(index) {
                let Node { timeline, has_all_commits, .. } = self.nodes[upstream];
                self.nodes[index].timeline = timeline;
                self.nodes[index].has_all_commits |= has_all_commits;
            }
        }
    }

    fn stop(&mut self, index: usize) {
        if self.nodes[index].writes() {
            self.replicate();
            self.has_replayed_shutdown = self.upstream(CLUSTER) == Some(index);
            self.nodes[index].is_clean = true;
        }
        self.nodes[index].runs = false;
    }

    /// What Patroni does with its servers, and in place the agents.
    fn manage(&mut self, is_managed: fn(&Node) -> bool, may_fail_over: bool) {
        let servers = &mut self.nodes[..CLUSTER];
        servers.iter_mut().filter(|it| is_managed(it)).for_each(Node::start);
        if may_fail_over
            && !servers.iter().any(Node::writes)
            && let Some(standby) = servers.iter_mut().find(|it| is_managed(it))
        {
            standby.promote();
        }
    }

    /// The agents on new hosts carry out a request.
    fn change_mode(&mut self) {
        let Some(record) = self.record.clone() else { return };
        if record.awaited.is_some() && self.has_replayed_shutdown {
            self.nodes[CLUSTER].promote();
            self.record = Some(record.changed(Mode::Primary, record.parity.generation_after(record.generation)));
        } else if record.mode == Mode::Demoting && self.upstream(self.head).is_some() {
            self.stop(CLUSTER);
            self.nodes[CLUSTER].marks.insert(Mark::Signal);
            self.nodes[CLUSTER].start();
            let token = Some(self.nodes[CLUSTER].token());
            self.record = Some(SiteRecord { token, ..record.changed(Mode::Standby, record.generation) });
        } else if record.mode == Mode::Demoting {
            let why = Some("the source does not stream".to_owned());
            self.record = Some(SiteRecord { why, ..record.changed(Mode::Primary, record.generation) });
        }
    }

    fn tick(&mut self, agents_act: bool) {
        self.replicate();
        if self.has_patroni && !self.patroni_is_paused {
            self.manage(|it| !it.is_masked, true);
        }
        if agents_act && self.cluster_is_paused != Some(true) {
            self.change_mode();
            self.manage(Node::is_under_pgha, self.cluster_is_paused.is_some());
            self.cluster_is_paused = self.cluster_is_paused.or(self.pgha_writes().then_some(false));
        }
        let writers = self.nodes.iter().filter(|it| it.writes()).count();
        let violations = [
            (writers > 1, "two writable primaries"),
            (self.nodes.iter().any(|it| it.writes() && !it.has_all_commits), "an acknowledged write is lost"),
            (self.nodes.iter().any(|it| it.has(Mark::Linked) && !it.is_masked), "two managers for one data directory"),
        ];
        self.violation = self.violation.or(violations.into_iter().find(|it| it.0).map(|it| it.1));
        for node in self.nodes.iter_mut().filter(|it| writers > 0 && !it.writes()) {
            node.has_all_commits = false;
        }
    }

    fn state(&self, index: usize) -> State {
        let node = &self.nodes[index];
        let timeline = Timeline(node.timeline);
        State {
            activity: match (node.runs, node.is_primary) {
                (false, _) => Activity::Stopped,
                (true, true) => Activity::Primary,
                (true, false) => Activity::Standby,
            },
            marks: node.marks.clone(),
            data: Some(Data { system_id: ID, primary_on: node.is_primary.then_some(timeline) }),
            newest: Some(timeline),
            token: node.is_clean.then(|| node.token()),
            cutover: node.cutover.map(Timeline),
            position: node.runs.then(|| node.position()),
            streams: self.upstream(index).is_some(),
            ..State::default()
        }
    }

    fn site(&self) -> Site {
        let (Some(record), node) = (&self.record, &self.nodes[CLUSTER]) else { return Site::default() };
        let mut site = SITES[usize::from(node.is_primary)].clone();
        for member in &mut site.members {
            (member.report.record, member.decision.timeline) = (Some(record.clone()), Some(Timeline(node.timeline)));
            if let Some(leader) = &mut member.report.standby_leader {
                (leader.timeline, leader.replayed) = (Timeline(node.timeline), node.position());
                member.status.replication_state = self.upstream(CLUSTER).map(|_| "streaming".to_owned());
            }
        }
        site
    }

    /// `None` where the host refuses the action.
    fn act(&mut self, index: usize, action: &Action) -> Option<()> {
        let (has_patroni, pgha_writes) = (self.has_patroni, self.pgha_writes());
        let source_writes = self.nodes[..CLUSTER].iter().any(Node::writes);
        let (before, require) = (self.nodes[index].clone(), |holds: bool| holds.then_some(()));
        let is_linked = before.has(Mark::Linked);
        let stops = match action {
            Action::Stop { .. } | Action::Retire => true,
            Action::StopManager => has_patroni && !before.is_masked && !self.patroni_is_paused,
            Action::MaskManager => !before.is_masked,
            Action::StopAgent => is_linked,
            _ => false,
        };
        if stops {
            self.stop(index);
        }
        let node = &mut self.nodes[index];
        match action {
            Action::Execute(_)
            | Action::ExecuteEverywhere(_)
            | Action::Admit(_)
            | Action::Reserve
            | Action::DropMemberSlots(_)
            | Action::RestoreMemberSlots(_) => require(node.runs)?,
            Action::PauseManager => {
                node.marks.insert(Mark::Detached);
                self.patroni_is_paused |= has_patroni && !node.is_masked;
            }
            Action::StopManager => node.is_masked |= has_patroni,
            Action::MaskManager => node.is_masked = true,
            Action::StartManager(role) if (*role == Role::Standby) == node.has(Mark::Signal) => {
                node.unmark(&[Mark::Head, Mark::Followed, Mark::AdvancesSlots]);
                node.is_masked = false;
                require(!has_patroni || *role == Role::Standby || node.runs)?;
            }
            Action::AwaitManager => {
                require(!has_patroni || (source_writes && !node.is_masked))?;
                node.unmark(&[Mark::Following]);
            }
            Action::ResumeManager => {
                node.unmark(&[Mark::Detached]);
                self.patroni_is_paused = false;
            }
            Action::Stop { fence: true } => node.marks.extend([Mark::Head, Mark::Signal]),
            Action::Promote if !node.runs && node.is_primary => node.unmark(&[Mark::Signal]),
            Action::Follow => {
                require(node.has(Mark::Signal) && pgha_writes)?;
                node.marks.extend([Mark::Followed, Mark::Following, Mark::AdvancesSlots]);
            }
            Action::Retire => {
                node.unmark(&[Mark::Head, Mark::Followed, Mark::AdvancesSlots]);
                node.marks.extend([Mark::Retired, Mark::Signal]);
                node.is_masked = true;
            }
            Action::SaveDirectory(_) => {
                require(node.runs && !is_linked)?;
                node.unmark(&[Mark::Complete, Mark::Returning, Mark::Finished]);
                node.cutover = (!node.has(Mark::Signal)).then_some(node.timeline);
            }
            Action::Take => {
                require(is_linked || !node.runs)?;
                node.marks.insert(Mark::Linked);
            }
            Action::Release => {
                node.marks.extend(node.cutover.is_none().then_some(Mark::Signal));
                require(!is_linked || !node.runs)?;
                node.unmark(&[Mark::Linked]);
            }
            Action::StartAgent => node.has_agent = true,
            Action::StopAgent => node.has_agent = false,
            Action::PauseCluster => {
                node.unmark(&[Mark::Complete]);
                self.cluster_is_paused = self.cluster_is_paused.map(|_| true);
            }
            Action::ResumeCluster => self.cluster_is_paused = self.cluster_is_paused.map(|_| false),
            Action::Forget => require(!is_linked)?,
            Action::Mark(mark) => node.marks.extend([*mark]),
            Action::Unmark(mark) => node.unmark(&[*mark]),
            _ => {}
        }
        if matches!(action, Action::Start | Action::Follow | Action::Promote) && !node.runs {
            node.is_masked &= has_patroni;
            node.start();
        }
        if *action == Action::Promote {
            node.promote();
            node.unmark(&[Mark::Following]);
        }
        Some(())
    }

    fn request(&mut self, request: Request<'_>) -> Option<()> {
        match request {
            Request::Site(request) => self.record = Some(self.record.as_ref()?.apply(request, Epoch(1)).ok()?),
            Request::SwitchOver { head, .. } => {
                // It waits for a healthy cluster.
                self.tick(true);
                (self.pgha_writes() && self.nodes[index(head)].runs).then_some(())?;
                if !self.nodes[index(head)].writes() {
                    self.switch_over();
                }
            }
            Request::Forget => self.cluster_is_paused = None,
            _ => {}
        }
        Some(())
    }

    fn run(&mut self, job: Job) -> Option<()> {
        match job {
            Job::Install | Job::StartServices if !self.nodes[self.head].writes() => return None,
            Job::Apply | Job::StartBackup | Job::AwaitBackup | Job::Forget if !self.pgha_writes() => return None,
            Job::Install if self.way == Way::NewHosts && self.record.is_none() => {
                let record = SiteRecord::new(Mode::Standby, Generation(1), Parity::Even);
                self.record = Some(SiteRecord { paired: true, ..record });
                self.nodes[CLUSTER].start();
            }
            _ => {}
        }
        if job == Job::Install {
            self.jobs.clear();
        }
        if !self.jobs.contains(&job) {
            self.jobs.push(job);
        }
        Some(())
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fault {
    None,
    /// The command with this number does not arrive.
    LostCommand(usize),
    /// It takes effect, and the engine gets an error.
    LostAnswer(usize),
    /// The agents act only before every command whose number is a multiple of this.
    SlowAgents(usize),
    /// The agents confirm a switchover, and the primary stays where it is.
    FalseSwitchover,
    /// The comparison finds a difference that is not accepted.
    Difference,
    /// The cluster admits a login that the source refuses.
    WiderAccess,
}

pub(super) struct Model {
    pub(super) world: RefCell<World>,
    /// The world after each command that has changed it. The engine keeps no other state, so that is what a kill leaves.
    pub(super) history: RefCell<Vec<World>>,
    pub(super) commands: Cell<usize>,
    fault: Fault,
}

impl Model {
    pub(super) fn new(world: &World, fault: Fault) -> Self {
        Self { world: RefCell::new(world.clone()), history: RefCell::default(), commands: Cell::new(0), fault }
    }

    async fn command<T>(&self, effect: impl FnOnce(&mut World) -> Option<T>) -> Result<T, Failure> {
        // Lets parallel commands interleave.
        tokio::task::yield_now().await;
        let (mut world, number) = (self.world.borrow_mut(), self.commands.get() + 1);
        self.commands.set(number);
        world.tick(!matches!(self.fault, Fault::SlowAgents(period) if !number.is_multiple_of(period)));
        self.record(&world);
        let answer = if self.fault == Fault::LostCommand(number) { None } else { effect(&mut world) };
        self.record(&world);
        let answer = answer.filter(|_| self.fault != Fault::LostAnswer(number));
        answer.ok_or_else(|| refusal(format!("command {number} has failed"), "run again"))
    }

    fn record(&self, world: &World) {
        let mut history = self.history.borrow_mut();
        if history.last() != Some(world) {
            history.push(world.clone());
        }
    }

    /// The world a moment after the run.
    pub(super) fn settled(&self) -> World {
        let mut world = self.world.borrow().clone();
        world.tick(true);
        world
    }
}

impl Sides for Model {
    async fn inspect(&self, server: &str) -> Result<State, Failure> {
        self.command(|world| Some(world.state(index(server)))).await
    }

    async fn act(&self, server: &str, _step: &str, action: Action) -> Result<adopt::Outcome, Failure> {
        let index = index(server);
        let state = self.command(|world| world.act(index, &action).map(|()| world.state(index))).await?;
        Ok(adopt::Outcome { state: Some(state), slots: Vec::new() })
    }

    async fn is_primary(&self, server: &str) -> bool {
        let is_primary = |node: &Node| node.writes() && node.is_under_pgha();
        self.command(|world| Some(is_primary(&world.nodes[index(server)]))).await.unwrap_or_default()
    }

    async fn logs(&self, _server: &str) -> String {
        String::new()
    }

    async fn observe(&self) -> Site {
        self.command(|world| Some(world.site())).await.unwrap_or_default()
    }

    async fn request(&self, request: Request<'_>) -> Result<(), Failure> {
        let is_ignored = self.fault == Fault::FalseSwitchover && matches!(request, Request::SwitchOver { .. });
        self.command(|world| if is_ignored { Some(()) } else { world.request(request) }).await
    }

    async fn logical_slots(&self) -> Result<Vec<SlotCopy>, Failure> {
        self.command(|_| Some(Vec::new())).await
    }

    async fn lock_cluster(&self) -> Result<Vec<HostLock>, Failure> {
        self.command(|_| Some(Vec::new())).await
    }

    async fn check(&self) -> Result<Findings, CommandError> {
        let is_managed = |world: &mut World| world.nodes[..CLUSTER].iter().all(|it| it.runs && !it.is_masked);
        self.command(|world| is_managed(world).then(Findings::default)).await.map_err(CommandError::failed)
    }

    async fn compare(&self, primary: &str) -> Result<(), Failure> {
        let node = SERVERS.iter().position(|it| *it == primary).unwrap_or(CLUSTER);
        self.command(|world| (world.nodes[node].writes() && self.fault != Fault::Difference).then_some(())).await
    }

    async fn compare_access(&self, _primary: &str) -> Result<(), Failure> {
        self.command(|_| (self.fault != Fault::WiderAccess).then_some(())).await
    }

    async fn run(&self, job: Job) -> Result<Outcome, CommandError> {
        Ok(self.command(|world| world.run(job)).await.map_or(Outcome::Failed, |()| Outcome::Done(0)))
    }

    fn schedule(_limit: Duration, _interval: Duration) -> Schedule {
        Schedule::attempts(3, Duration::ZERO)
    }
}

fn index(server: &str) -> usize {
    SERVERS.iter().position(|it| *it == server).unwrap()
}
