//! Reads all znodes of the cluster as one snapshot, and creates their parent znodes.

use pgha_core::types::name::NodeName;
use pgha_core::wire::{Paths, Znode};
use pgha_member::snapshot::{Snapshot, Stored};
use pgha_zookeeper::{Access, Answer, Error, Lifetime, Link, Query, Refusal, Stat};

/// Reads all znodes in one request, which a server answers from one consistent state (`FinalRequestProcessor`, since
/// ZooKeeper 3.6). It takes a second request if the members differ from `known`, and fails with `NoNode` if a parent
/// znode is missing.
pub(super) async fn read_tree(link: &Link, paths: &Paths, known: &mut Vec<String>) -> Result<Snapshot, Error> {
    let members = paths.members();
    loop {
        let fixed = [paths.own()].into_iter().chain(Znode::SHARED.iter().map(|znode| paths.of(znode)));
        let announced = known.iter().map(|name| format!("{members}/{name}"));
        let queries: Vec<Query> =
            [Query::Children(members.clone())].into_iter().chain(fixed.chain(announced).map(Query::Data)).collect();
        let mut answers = link.read(&queries).await?.into_iter();
        let mut names = answers.next().map(Answer::children).transpose()?.unwrap_or_default();
        names.sort_unstable();
        if names != *known {
            *known = names;
            continue;
        }
        let mut next = || -> Result<Option<Stored>, Error> {
            let data = answers.next().map(Answer::data).transpose()?.flatten();
            let stored = |(data, stat): (Vec<u8>, Stat)| Stored {
                data: data.into(),
                version: stat.version,
                modified: stat.modified,
                owner: stat.owner,
            };
            Ok(data.map(stored))
        };
        if next()?.is_none() {
            return Err(Error::Refused(Refusal::NoNode));
        }
        let mut snapshot = Snapshot { session: link.session(), ..Snapshot::default() };
        for znode in Znode::SHARED {
            snapshot.znodes.extend(next()?.map(|stored| (znode, stored)));
        }
        for name in names {
            let Some(stored) = next()? else { continue };
            match NodeName::try_from(name.as_str()) {
                Ok(member) => drop(snapshot.znodes.insert(Znode::Member(member), stored)),
                Err(_) => snapshot.strangers.push(name),
            }
        }
        return Ok(snapshot);
    }
}

/// Creates the parent znodes.
pub(super) async fn make_base(link: &Link, paths: &Paths, access: Access) -> Result<(), Error> {
    for path in [paths.members(), paths.own()] {
        for path in ancestors(&path).chain([path.clone()]) {
            let data = Vec::new();
            let above = pgha_zookeeper::Step::Create { path, data, lifetime: Lifetime::Persistent, access };
            match link.write(&[above]).await {
                Ok(()) | Err(Error::RefusedStep { refusal: Refusal::NodeExists, .. }) => {}
                Err(error) => return Err(error),
            }
        }
    }
    Ok(())
}

/// The ancestors of a path, without the root.
pub(super) fn ancestors(path: &str) -> impl Iterator<Item = String> {
    path.match_indices('/').skip(1).map(|(end, _)| path[..end].to_owned())
}
