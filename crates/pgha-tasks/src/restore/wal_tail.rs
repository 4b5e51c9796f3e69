//! Finds, in the output of `pg_waldump`, the records of unfinished transactions that no rollback undoes.
//!
//! `setval` and `DROP SUBSCRIPTION` are found only after the last replayed commit. A `setval` that its transaction follows
//! with an insert looks like `nextval`, and stays in effect.

use std::collections::{BTreeMap, BTreeSet};

use pgha_core::postgres::waldump::field;
use pgha_core::types::lsn::Lsn;

/// A record that replay should have left out.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Effect {
    pub(super) lsn: Lsn,
    /// What wrote it.
    pub(super) statement: &'static str,
    /// How many transactions committed or were prepared after it.
    pub(super) later_commits: u64,
}

/// The unfinished work at the last line so far.
#[derive(Debug, Default)]
pub(super) struct WalTail {
    /// A block reference to `pg_database`.
    pg_database: String,
    /// By `ctid`, the last in-place update of `pg_database`. `DROP DATABASE` writes it before it has a transaction ID.
    marks: BTreeMap<String, Effect>,
    /// By transaction, the first record that deletes the directory of a database or tablespace.
    deletions: BTreeMap<u32, Effect>,
    /// The first other effect since the last commit.
    reset: Option<Effect>,
    /// By transaction and filenode, the sequence records since the last commit that no insert has followed.
    sequences: BTreeMap<(u32, u32), Effect>,
    /// The filenodes that were created since the last commit. A rollback discards them.
    created: BTreeSet<u32>,
    pub(super) has_commit: bool,
}

impl WalTail {
    pub(super) fn new(pg_database_filenode: u32) -> Self {
        Self { pg_database: format!(" rel 1664/0/{pg_database_filenode} blk "), ..Self::default() }
    }

    /// Takes one line. Returns `None` if it is malformed.
    pub(super) fn line(&mut self, line: &str) -> Option<()> {
        let (head, description) = line.split_once("desc: ")?;
        let (xid, lsn): (u32, Lsn) = (field(head, "tx:")?.parse().ok()?, field(head, "lsn:")?.parse().ok()?);
        let effect = |statement| Effect { lsn, statement, later_commits: 0 };
        let filenode = || description.rsplit_once('/')?.1.split([' ', '_']).next()?.parse::<u32>().ok();
        match (field(head, "rmgr:")?, description.split([' ', '+']).next()?) {
            ("Transaction", "COMMIT" | "COMMIT_PREPARED" | "PREPARE") => {
                self.end(xid);
                for earlier in self.marks.values_mut().chain(self.deletions.values_mut()) {
                    earlier.later_commits += 1;
                }
                self.created.clear();
                self.has_commit = true;
            }
            ("Transaction", "ABORT" | "ABORT_PREPARED") => self.end(xid),
            // A crash or a failover ends transactions without a record of their own.
            ("XLOG", "CHECKPOINT_SHUTDOWN" | "END_OF_RECOVERY") => {
                self.marks.clear();
                self.deletions.clear();
            }
            ("Heap", "INPLACE") if description.contains(&self.pg_database) => {
                let block = field(description, &self.pg_database)?;
                let offset = description.split(|it: char| !it.is_ascii_digit()).find(|it| !it.is_empty())?;
                self.marks.insert(format!("({block},{offset})"), effect("DROP DATABASE"));
            }
            // Without a transaction, it removes the old files after a committed `ALTER DATABASE SET TABLESPACE`.
            ("Database", "DROP") if xid != 0 => {
                self.deletions.entry(xid).or_insert(effect("DROP DATABASE"));
            }
            ("Tablespace", "DROP") => {
                self.deletions.entry(xid).or_insert(effect("DROP TABLESPACE"));
            }
            ("ReplicationOrigin", "DROP") => {
                self.reset.get_or_insert(effect("the removal of a subscription or replication origin"));
            }
            ("Storage", "CREATE") => self.created.extend(filenode()),
            // `nextval` writes the same record as `setval`, but only once for many rows, and an insert follows.
            ("Sequence", "LOG") if !self.created.contains(&filenode()?) => {
                let previous = self.sequences.insert((xid, filenode()?), effect("a change of a sequence"));
                self.reset = self.reset.into_iter().chain(previous).min();
            }
            // A subtransaction has no ID before its first write.
            ("Heap", "INSERT") | ("Heap2", "MULTI_INSERT") => {
                self.sequences.retain(|key, _| ![0, xid].contains(&key.0));
            }
            _ => {}
        }
        Some(())
    }

    /// The end of a transaction has a time, so all records before it are known to precede the target.
    fn end(&mut self, xid: u32) {
        self.deletions.remove(&xid);
        self.sequences.clear();
        self.reset = None;
    }

    /// Whether it has seen the record that marked this row of `pg_database` as invalid.
    pub(super) fn has_mark(&self, ctid: &str) -> bool {
        self.marks.contains_key(ctid)
    }

    /// The first record of an unfinished drop. `invalid` has the `ctid` of each database that may be part of one.
    pub(super) fn first_drop(&self, invalid: &[String]) -> Option<Effect> {
        let marks = invalid.iter().filter_map(|ctid| self.marks.get(ctid));
        marks.chain(self.deletions.values()).copied().min()
    }

    /// The first record after the last commit that may have set a sequence back, or discarded replication progress.
    pub(super) fn first_reset(&self) -> Option<Effect> {
        self.sequences.values().copied().chain(self.reset).min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    type Line = (&'static str, u32, &'static str);

    const MARK: Line = ("Heap", 0, "INPLACE off 4, blkref #0: rel 1664/0/1262 blk 0 FPW");
    const DELETION: Line = ("Database", 7, "DROP dir 1663/16384");
    const SEQUENCE: Line = ("Sequence", 7, "LOG rel 1663/5/16390, blkref #0: rel 1663/5/16390 blk 0");
    const INSERT: Line = ("Heap", 7, "INSERT+INIT off 1 flags 0x00, blkref #0: rel 1663/5/16391 blk 0");
    const OTHER_COMMIT: Line = ("Transaction", 8, "COMMIT 2026-11-25 18:57:49.627523 UTC");

    /// The position of each record is its index.
    fn read(lines: &[Line]) -> WalTail {
        let mut tail = WalTail::new(1262);
        for (at, (rmgr, xid, text)) in lines.iter().enumerate() {
            let line =
                format!("rmgr: {rmgr} len (rec/tot): 1/ 1, tx: {xid:10}, lsn: 0/{at:08X}, prev 0/0, desc: {text}");
            tail.line(&line).unwrap();
        }
        tail
    }

    #[test]
    fn a_drop_counts_from_its_first_effect_until_its_transaction_ends() {
        let first =
            |lines: &[Line]| read(lines).first_drop(&["(0,4)".to_owned()]).map(|it| (it.lsn.0, it.later_commits));
        assert_eq!(first(&[OTHER_COMMIT, MARK, OTHER_COMMIT, DELETION]), Some((1, 1)));
        assert_eq!(first(&[DELETION]), Some((0, 0)));
        assert_eq!(first(&[("Tablespace", 7, "DROP 16400")]), Some((0, 0)));
        assert_eq!(first(&[DELETION, ("Transaction", 7, "COMMIT")]), None);
        assert_eq!(first(&[MARK, ("Heap", 0, "INPLACE off: 4, blkref #0: rel 1664/0/1262 blk 0")]), Some((1, 0)));
        assert_eq!(first(&[MARK, ("XLOG", 0, "END_OF_RECOVERY tli 2")]), None);
        assert_eq!(first(&[(DELETION.0, 0, DELETION.2)]), None);
        assert_eq!(read(&[MARK]).first_drop(&["(0,5)".to_owned()]), None);
    }

    #[test]
    fn an_ordinary_insert_is_no_reset_of_its_sequence() {
        let first = |lines: &[Line]| read(lines).first_reset().map(|it| it.lsn.0);
        assert_eq!(first(&[OTHER_COMMIT, SEQUENCE]), Some(1));
        assert_eq!(first(&[SEQUENCE, SEQUENCE, INSERT]), Some(0));
        assert_eq!(first(&[("ReplicationOrigin", 7, "DROP drop 1")]), Some(0));
        assert_eq!(first(&[SEQUENCE, INSERT, SEQUENCE, INSERT]), None);
        assert_eq!(first(&[SEQUENCE, OTHER_COMMIT]), None);
        assert_eq!(first(&[("Storage", 7, "CREATE base/5/16390"), SEQUENCE]), None);
    }
}
