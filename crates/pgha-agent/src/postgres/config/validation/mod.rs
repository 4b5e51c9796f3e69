//! Finds which settings Postgres would refuse, before they are written: one typing error must not keep a member down, nor
//! keep a running Postgres from taking any other change of its files.
//!
//! A setting is held against the catalog of the server, which gives the better words, and shown to the program `postgres`
//! itself ([`program`]), which also knows what no catalog says: time zones, lists, locales of this host. Then all of them
//! together are held against the rules of a start, shown to the program as the whole file that a start would read, and held
//! against the memory of this host.

mod host;
mod program;
mod validated;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use pgha_core::config::Tls;
use pgha_core::diagnostics::finding::Place;
use pgha_core::postgres::parameters::start::{LIBRARIES, Misfit, libraries, misfits};
use pgha_core::postgres::parameters::value::{Unit, parse_int};
use pgha_core::postgres::parameters::{Catalog, Checked, Refusal, owned};
use pgha_core::wire::{ClusterConfig, Refused};

use self::host::ThisHost;
use self::program::{Program, Verdict};
use self::validated::LeftOut;
pub(crate) use self::validated::{Unfit, Vetted};
use crate::context::Context;
use crate::postgres::config::Bounds;
use crate::postgres::config::auto_conf;

/// Settings of `postgresql.conf`: by name, values as they were given.
type Settings = BTreeMap<String, String>;

/// The Postgres that reads the settings next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reader {
    /// A Postgres that is started: whatever the installed program takes is right.
    NextStart,
    /// The Postgres whose catalog is known: it takes nothing of a file in which it finds an unknown name.
    Running,
}

/// Vets all settings of this member, within the bounds of its next start. Runs programs: not for a thread that somebody waits
/// for.
pub(crate) fn vet(context: &Context, cluster: &Settings, bounds: &Bounds, reader: Reader) -> Vetted {
    vet_with(context, cluster, &context.live.now().settings.parameters, bounds, reader)
}

/// What would be left out of these settings of a member, each with the reason. Runs programs.
pub(crate) fn left_out(context: &Context, cluster: &Settings, member: &Settings) -> Vec<String> {
    let vetted = vet_with(context, cluster, member, &Bounds::default(), Reader::Running);
    let own = vetted.left_out.iter().filter(|it| it.place == Place::Member);
    own.map(|it| format!("{}: {}", it.name, it.why)).collect()
}

fn vet_with(context: &Context, cluster: &Settings, member: &Settings, bounds: &Bounds, reader: Reader) -> Vetted {
    let mut examiner = Examiner::new(context);
    let (mut vetted, mut places) = (Vetted::default(), BTreeMap::new());
    let (own, tls) = (context.live.now(), of_tls(context));
    // What comes later wins.
    for (place, settings) in [
        (Place::Member, &own.settings.defaults),
        (Place::Cluster, cluster),
        (Place::Member, member),
        (Place::Member, &tls),
    ] {
        let refused = examiner.refused(settings, reader);
        for (name, value) in settings {
            let lower = name.to_ascii_lowercase();
            if let Some(why) = refused.get(name) {
                vetted.left_out.push(LeftOut { place, name: lower, why: why.clone() });
                continue;
            }
            vetted.settings.insert(lower.clone(), value.clone());
            places.insert(lower, place);
        }
    }
    for misfit in examiner.settle(&Settings::new(), &mut vetted.settings) {
        if let Some(place) = places.get(&misfit.name) {
            vetted.left_out.push(LeftOut { place: *place, name: misfit.name, why: misfit.refusal });
        }
    }
    vetted.unfit = examiner.unfit(&vetted.settings, bounds, reader);
    vetted.others = examiner.others;
    vetted
}

/// What would be refused after a change of the cluster's settings and was not before. Runs programs.
pub(crate) fn newly_refused(context: &Context, before: &ClusterConfig, after: &ClusterConfig) -> Vec<Refused> {
    let mut examiner = Examiner::new(context);
    if *examiner.catalog == Catalog::built_in() {
        // No server has listed its parameters yet.
        let names = after.settings().parameters.keys();
        examiner.catalog = Arc::new(pgha_host::parameters::catalog(&context.config.postgres.bin_dir, names));
    }
    let catalog = examiner.catalog.clone();
    let known: BTreeSet<Refused> = before.refused_by(&catalog).into_iter().collect();
    let mut new: Vec<Refused> = after.refused_by(&catalog).into_iter().filter(|it| !known.contains(it)).collect();
    new.extend(without_wal(context, after).difference(&without_wal(context, before)).cloned());
    let (before, after) = (&before.settings().parameters, &after.settings().parameters);
    if before == after {
        return new;
    }
    let changed = after.iter().filter(|(name, value)| before.get(*name) != Some(*value));
    let changed = changed.filter(|(name, value)| catalog.check(name, value).is_ok());
    let changed: Settings = changed.map(|(name, value)| (name.clone(), value.clone())).collect();
    let by_program = examiner.refused(&changed, Reader::Running);
    new.extend(by_program.iter().map(|(name, why)| Refused::parameter(name, why)));
    let mut settled = |cluster: &Settings| {
        let good = |name: &String, value: &String| catalog.check(name, value).is_ok() && !by_program.contains_key(name);
        let cluster = cluster.iter().filter(|(name, value)| good(name, value));
        let asked = asked(context, &cluster.map(|(name, value)| (name.clone(), value.clone())).collect());
        (examiner.settle(&Settings::new(), &mut asked.clone()), asked)
    };
    let (mut misfits, asked) = settled(after);
    if !misfits.is_empty() {
        let (known, asked_before) = settled(before);
        let is_same = |name: &str| asked_before.get(name) == asked.get(name);
        misfits.retain(|misfit| !(is_same(&misfit.name) && known.iter().any(|it| it.name == misfit.name)));
    }
    new.extend(misfits.iter().map(|misfit| Refused::parameter(&misfit.name, &misfit.refusal)));
    new
}

/// Logical slots that would lack their WAL: declared ones, and those that are here.
fn without_wal(context: &Context, config: &ClusterConfig) -> BTreeSet<Refused> {
    let settings = config.settings();
    let effective = context.conf.effective(&asked(context, &settings.parameters));
    let level = effective.get("wal_level").map_or("", String::as_str);
    if level.eq_ignore_ascii_case("logical") {
        return BTreeSet::new();
    }
    let why = format!("a logical slot needs wal_level = logical, but it is {level}");
    let declared = settings.logical_slots().map(|slot| Refused::slot(slot, &why));
    let here = Bounds::of_primary(BTreeMap::new(), &context.config.postgres.data_dir).refuse("wal_level", level);
    declared.chain(here.map(|why| Refused::parameter("wal_level", &why))).collect()
}

/// With these settings of the cluster, all that this member is asked to have.
fn asked(context: &Context, cluster: &Settings) -> Settings {
    let current = context.live.now();
    let tls = of_tls(context);
    let all = current.settings.defaults.iter().chain(cluster).chain(&current.settings.parameters).chain(&tls);
    all.map(|(name, value)| (name.to_ascii_lowercase(), value.clone())).collect()
}

/// What the other members go by. It is vetted like all others: a Postgres without TLS is better than none.
fn of_tls(context: &Context) -> Settings {
    let settings = context.config.postgres.tls.iter().flat_map(Tls::settings);
    settings.map(|(name, value)| (name.to_owned(), value)).collect()
}

/// Asks whoever knows what Postgres would refuse.
struct Examiner<'a> {
    context: &'a Context,
    catalog: Arc<Catalog>,
    program: Program,
    /// Why no start would succeed, with none of the settings that may be left out.
    others: Option<Refusal>,
}

impl<'a> Examiner<'a> {
    fn new(context: &'a Context) -> Self {
        Self { context, catalog: context.catalog(), program: Program::of(&context.config), others: None }
    }

    /// The settings that Postgres would refuse one by one.
    fn refused(&mut self, settings: &Settings, reader: Reader) -> BTreeMap<String, Refusal> {
        let mut refused = BTreeMap::new();
        let (mut good, mut doubtful) = (Vec::new(), Vec::new());
        for (name, value) in settings {
            let line = (name.as_str(), value.as_str());
            match self.catalog.check(name, value) {
                Ok(_) => good.push(line),
                Err(why) if reader == Reader::NextStart && !why.is_certain() => doubtful.push((line, why)),
                Err(why) => drop(refused.insert(name.clone(), why)),
            }
        }
        // Another version of Postgres may have been installed than that of the catalog: the program knows better.
        for ((name, value), why) in doubtful {
            if !matches!(self.program.reads(&[(name, value)]), Some(Ok(_))) {
                refused.insert(name.to_owned(), why);
            }
        }
        if !good.is_empty() && matches!(self.program.reads(&good), Some(Err(_))) {
            for (name, value) in good {
                if let Some(Err(words)) = self.program.reads(&[(name, value)]) {
                    refused.insert(name.to_owned(), Refusal::Postgres(words));
                }
            }
        }
        refused
    }

    /// Leaves out of `settings` what keeps this member from starting, until the rest does not. What is in `base`, and has no
    /// other value in `settings`, stays.
    fn settle(&mut self, base: &Settings, settings: &mut Settings) -> Vec<Misfit> {
        let mut left_out: Vec<Misfit> = Vec::new();
        // Without one setting another may fit, or not fit any more.
        while let Some(misfit) = self.misfits(base, settings).into_iter().find(|it| settings.contains_key(&it.name)) {
            match misfit.instead.clone().filter(|value| settings.get(&misfit.name) != Some(value)) {
                Some(value) => drop(settings.insert(misfit.name.clone(), value)),
                None => drop(settings.remove(&misfit.name)),
            }
            left_out.retain(|it| it.name != misfit.name);
            left_out.push(misfit);
        }
        left_out
    }

    fn misfits(&mut self, base: &Settings, settings: &Settings) -> Vec<Misfit> {
        let all = with(base, settings);
        let effective = self.context.conf.effective(&all);
        let by_rule = misfits(&self.catalog, &effective, &ThisHost(&self.context.config));
        if by_rule.iter().any(|misfit| settings.contains_key(&misfit.name)) {
            return by_rule;
        }
        let by_trial = self.culprits(base, settings);
        if by_trial.is_empty() { self.huge_pages(&all, &effective).into_iter().collect() } else { by_trial }
    }

    /// The settings without which a start with the rest would succeed.
    fn culprits(&mut self, base: &Settings, settings: &Settings) -> Vec<Misfit> {
        let (mut base, mut pieces) = (base.clone(), Vec::new());
        for (name, value) in settings {
            base.remove(name);
            if OF_SSL.contains(&name.as_str()) && settings.contains_key("ssl") {
                base.insert(name.clone(), value.clone());
                continue;
            }
            let libraries = if name == LIBRARIES { libraries(value) } else { Vec::new() };
            let parts = if libraries.is_empty() { vec![value.clone()] } else { libraries };
            pieces.extend(parts.into_iter().map(|part| (rank(name), name.clone(), part)));
        }
        pieces.sort_by_key(|(rank, ..)| *rank);
        let Some(Culprits { found, others }) = culprits(pieces.clone(), |some| self.tries(&assembled(&base, some)))
        else {
            return Vec::new();
        };
        self.others = others;
        pieces.retain(|piece| found.iter().all(|(culprit, _)| culprit != piece));
        let rest: Vec<&str> =
            pieces.iter().filter(|piece| piece.1 == LIBRARIES).map(|piece| piece.2.as_str()).collect();
        let misfit = |((_, name, _), refusal): (Piece, Refusal)| {
            let instead = match name.as_str() {
                LIBRARIES => Some(rest.join(",")),
                "ssl" => Some("off".to_owned()),
                _ => None,
            };
            Misfit { name, refusal, instead }
        };
        found.into_iter().map(misfit).collect()
    }

    /// Whether Postgres would start with these settings, and this host has the memory for it; `None` where that cannot be told.
    fn tries(&mut self, settings: &Settings) -> Option<Result<(), Refusal>> {
        let needed: u64 = match self.started(settings, "shared_memory_size")? {
            Ok(megabytes) => megabytes.parse().ok()?,
            Err(words) => return Some(Err(Refusal::Postgres(words))),
        };
        let Some(most) = host::most_memory().filter(|most| needed > *most) else { return Some(Ok(())) };
        let why = format!("PostgreSQL would need {needed} MB of shared memory, but this host allows only {most} MB");
        Some(Err(Refusal::Start(why)))
    }

    /// See [`Program::starts`].
    fn started(&mut self, settings: &Settings, shown: &str) -> Option<Verdict> {
        let mut settings = settings.clone();
        if settings.get("ssl_passphrase_command").is_some_and(|command| !command.is_empty()) {
            // It may ask a person.
            settings.insert("ssl".to_owned(), "off".to_owned());
        }
        self.program.starts(&self.context.conf.text(&settings), shown)
    }

    /// Too few of them end a start only where they are asked for in so many words.
    fn huge_pages(&mut self, settings: &Settings, effective: &Settings) -> Option<Misfit> {
        let name = "huge_pages";
        let asked = self.catalog.check(name, effective.get(name)?);
        asked.is_ok_and(|it| it == Checked::Known("on".to_owned())).then_some(())?;
        let needed: u64 = self.started(settings, "shared_memory_size_in_huge_pages")?.ok()?.parse().ok()?;
        let size = effective.get("huge_page_size").map_or(Ok(0), |text| parse_int(text, Some(Unit::Bytes(1024))));
        let has = host::huge_pages(size.ok()?.try_into().ok()?);
        let why = format!("PostgreSQL would need {needed} huge pages, but this host has {has} (vm.nr_hugepages)");
        let instead = Some("try".to_owned());
        (needed > has).then(|| Misfit { name: name.to_owned(), refusal: Refusal::Start(why), instead })
    }

    /// What `ALTER SYSTEM` has set over these settings, and the next start would fail with.
    fn unfit(&mut self, settings: &Settings, bounds: &Bounds, reader: Reader) -> Vec<Unfit> {
        let read = auto_conf::read(&self.context.config.postgres.data_dir);
        let all = read.inspect_err(|error| tracing::debug!(%error, "cannot read postgresql.auto.conf"));
        // What pgha owns is removed there at once.
        let all: Settings = all.unwrap_or_default().into_iter().filter(|(name, _)| owned(name).is_none()).collect();
        if all.is_empty() {
            return Vec::new();
        }
        let refused = self.refused(&all, reader).into_iter().map(|(name, refusal)| (name, refusal, None));
        let mut out: Vec<(String, Refusal, Option<String>)> = refused.collect();
        out.extend(all.iter().filter_map(|(name, value)| Some((name.clone(), bounds.refuse(name, value)?, None))));
        let mut rest: Settings = all.clone();
        rest.retain(|name, _| out.iter().all(|(refused, ..)| refused != name));
        let misfits = self.settle(settings, &mut rest).into_iter();
        out.extend(misfits.map(|misfit| (misfit.name, misfit.refusal, misfit.instead)));
        let unfit = |(name, why, instead)| Some(Unfit { value: all.get(&name)?.clone(), name, why, instead });
        out.into_iter().filter_map(unfit).collect()
    }
}

/// A setting, or one library of the list of them; the first is its rank.
type Piece = (u8, String, String);

/// Settings that only say how `ssl` is done: that one is to blame for them.
const OF_SSL: [&str; 6] =
    ["ssl_ca_file", "ssl_cert_file", "ssl_crl_dir", "ssl_crl_file", "ssl_key_file", "ssl_passphrase_command"];

/// Of settings that a start fails with together the last one is to blame, in this order.
fn rank(setting: &str) -> u8 {
    match setting {
        "ssl" => 0,
        // Whatever else takes memory, this takes most.
        "shared_buffers" => 2,
        _ => 1,
    }
}

fn assembled(base: &Settings, pieces: &[Piece]) -> Settings {
    let mut settings = base.clone();
    for (_, name, value) in pieces {
        let whole = match settings.get(name) {
            Some(list) => format!("{list},{value}"),
            None => value.clone(),
        };
        settings.insert(name.clone(), whole);
    }
    settings
}

fn with(base: &Settings, settings: &Settings) -> Settings {
    base.iter().chain(settings).map(|(name, value)| (name.clone(), value.clone())).collect()
}

/// Why something does not work.
#[derive(Debug, PartialEq, Eq)]
struct Culprits<T> {
    /// The pieces without which it would, each with the reason.
    found: Vec<(T, Refusal)>,
    /// Why it does not even work without any piece.
    others: Option<Refusal>,
}

/// Looks for what is to blame, one piece after the other, each in a few tries. `works` may say that it cannot tell.
fn culprits<T>(mut pieces: Vec<T>, mut works: impl FnMut(&[T]) -> Option<Result<(), Refusal>>) -> Option<Culprits<T>> {
    let mut found = Vec::new();
    while let Err(mut why) = works(&pieces)? {
        // With the first `good` it works, as far as is known; with the first `bad` it does not.
        let (mut good, mut bad) = (0, pieces.len());
        while bad - good > 1 {
            let middle = usize::midpoint(good, bad);
            match works(&pieces[..middle])? {
                Ok(()) => good = middle,
                Err(earlier) => (bad, why) = (middle, earlier),
            }
        }
        if good == 0
            && let Err(why) = works(&[])?
        {
            return Some(Culprits { found, others: Some(why) });
        }
        found.push((pieces.remove(bad - 1), why));
    }
    Some(Culprits { found, others: None })
}

#[cfg(test)]
mod tests;
