//! Addresses, upstreams and fork points.

use serde_json::{from_value, json};

use super::address::Address;
use super::lsn::{Lsn, Timeline, TimelineHistory};
use super::name::NodeName;
use super::upstream::Upstream;

#[test]
fn an_address_has_a_port_and_needs_no_quoting() {
    for (text, host) in [("db-1.example:5432", "db-1.example"), ("[2001:db8::1]:5432", "2001:db8::1")] {
        let address = Address::try_from(text.to_owned()).unwrap();
        assert_eq!((address.host(), address.port(), address.to_string().as_str()), (host, 5432, text));
    }
    for text in ["", "db", ":1", "db:0", "db:65536", "2001:db8::1:1", "[db:1", "a b:1", "a'b:1", "a,b:1", "a/b:1"] {
        assert!(Address::try_from(text.to_owned()).is_err(), "{text}");
    }
}

#[test]
fn an_upstream_is_plain_text_like_the_member_names_in_old_journals() {
    let member = NodeName::try_from("db1").unwrap();
    let source = Upstream::Source(Address::try_from("db1:5432".to_owned()).unwrap());
    for (stored, upstream) in [(json!(member), Upstream::from(member.clone())), (json!("db1:5432"), source)] {
        assert_eq!(upstream.is(&member), stored == "db1");
        assert_eq!(json!(upstream), stored);
        assert_eq!(from_value::<Upstream>(stored).unwrap(), upstream);
    }
    assert!(from_value::<Upstream>(json!("db1:")).is_err());
}

#[test]
fn the_fork_point_is_the_earlier_end_of_the_last_shared_timeline() {
    let fork = |(own, ours): (u32, &str), (other, theirs): (u32, &str)| {
        let [ours, theirs] = [ours, theirs].map(|text| TimelineHistory::parse(text).unwrap());
        ours.fork_point(Timeline(own), &theirs, Timeline(other))
    };
    for (one, other, expected) in [
        ((1, ""), (1, ""), None),
        ((2, "1\t0/5"), (2, "1\t0/5"), None),
        ((1, ""), (4, "1\t0/5\n2\t0/8"), Some((1, 5))),
        ((3, "1\t0/7"), (2, "1\t0/5"), Some((1, 5))),
        ((3, "1\t0/5\n2\t0/9"), (4, "1\t0/5\n2\t0/8"), Some((2, 8))),
        // A PITR that stopped before its target timeline began.
        ((1, ""), (3, "1\t0/5\n2\t0/3"), Some((1, 3))),
        // Nothing is shared.
        ((2, ""), (3, ""), Some((1, 0))),
    ] {
        let expected = expected.map(|(timeline, at)| (Timeline(timeline), Lsn(at)));
        assert_eq!([fork(one, other), fork(other, one)], [expected; 2], "{one:?} and {other:?}");
    }
}
