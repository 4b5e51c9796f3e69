//! Reports the differences of a move, and refuses it unless the operator has accepted each.

use pgha_behavior::{Difference, Name, Verdict};

use super::sides::STEP;
use crate::output::event::{Event, Failure};

/// What the command line says about differences.
#[derive(Debug, Clone)]
pub(crate) enum Acceptance {
    /// The names of `--accept`.
    Named(Vec<Name>),
    /// The verb has no such flag. It moves nothing, unless the inventory also has a new member.
    Unavailable,
    /// `recover` stops for none.
    Waived,
}

/// Why a run compares.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// `--plan`: lists the differences, and changes no host.
    Plan,
    /// Carries over what can be, and lists what would stop a later move.
    Preview,
    /// Carries over what can be, and stops for the rest.
    Move,
}

/// The events to report, and the refusal if there is one.
pub(super) fn judge(all: Vec<Difference>, acceptance: &Acceptance, purpose: Purpose) -> (Vec<Event>, Option<Failure>) {
    let (names, command) = match acceptance {
        Acceptance::Named(names) => (names.as_slice(), "add"),
        Acceptance::Unavailable | Acceptance::Waived => (&[][..], "run `pgha-install INVENTORY` with"),
    };
    let Verdict { accepted, open } = Verdict::new(all, names);
    let remark =
        |title: String, lines: Vec<String>| Event::Remark { text: [vec![title], lines].concat().join("\n    ") };
    let mut events = Vec::new();
    if !accepted.is_empty() {
        events.push(remark(format!("{} in behavior accepted:", accepted.count()), accepted.lines()));
    } else if open.is_empty() {
        events.push(Event::Verified { what: "no difference in behavior".to_owned() });
    }
    if open.is_empty() {
        return (events, None);
    }
    if matches!(acceptance, Acceptance::Waived) {
        events.push(remark(format!("going on despite {} in behavior:", open.count()), open.full_list()));
        return (events, None);
    }
    let hint = match open.flags() {
        Some(flags) => format!("apply the remedies, or to accept the differences, {command}\n    {flags}"),
        None => "apply the remedies, and run again".to_owned(),
    };
    if purpose != Purpose::Move {
        let title = format!("{} in behavior would stop the move:", open.count());
        events.push(remark(title, [open.full_list(), vec![hint]].concat()));
        return (events, None);
    }
    let title = format!("stopped before any outage, for {} in behavior", open.count());
    let cause = [vec![title], open.short_list()].concat().join("\n");
    (events, Some(Failure { host: None, step: STEP.to_owned(), cause, hint: Some(hint) }))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn judged(acceptance: &Acceptance, purpose: Purpose) -> (String, Option<String>) {
        let all = ["a", "b"].map(|subject| Difference::new("zone", subject, "db2 lacks it", "install it"));
        let (events, refusal) = judge(all.into(), acceptance, purpose);
        (format!("{events:?}"), refusal.map(|it| it.to_string()))
    }

    fn named(names: &[&str]) -> Acceptance {
        Acceptance::Named(names.iter().map(|name| name.parse().unwrap()).collect())
    }

    #[test]
    fn one_error_names_what_is_not_accepted_and_ends_with_its_flags() {
        let (events, refusal) = judged(&named(&["zone:a", "zone:fixed"]), Purpose::Move);
        assert!(events.contains("1 difference in behavior accepted:\\n    zone:a: db2 lacks it"), "{events}");
        assert_eq!(
            refusal.unwrap(),
            "compare the behavior: stopped before any outage, for 1 difference in behavior\n    zone:b: db2 lacks it\n      \
             remedy: install it\n  try: apply the remedies, or to accept the differences, add\n    --accept zone:b"
        );
        assert_eq!(judged(&named(&["zone:a", "zone:b"]), Purpose::Move).1, None);
        assert!(judged(&Acceptance::Unavailable, Purpose::Move).1.unwrap().contains("run `pgha-install INVENTORY`"));
    }

    #[test]
    fn a_plan_a_preview_and_a_recovery_only_list_the_differences() {
        for (acceptance, purpose) in
            [(named(&[]), Purpose::Plan), (named(&[]), Purpose::Preview), (Acceptance::Waived, Purpose::Move)]
        {
            let (events, refusal) = judged(&acceptance, purpose);
            assert!(refusal.is_none() && events.contains("zone:b: db2 lacks it"), "{events}");
        }
    }
}
