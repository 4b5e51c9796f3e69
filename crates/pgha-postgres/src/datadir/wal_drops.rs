//! Finds where the `DROP DATABASE` of a name begins in the WAL.
//!
//! Its first effect that no rollback undoes is an in-place update of `pg_database`, which marks the database as invalid. That is
//! also the only record with the name, and `pg_waldump` does not print it. The layouts are those of `xlogrecord.h`.

use std::io;
use std::path::Path;

use jiff::{SignedDuration, Timestamp};
use pgha_core::restore::DatabaseDrop;
use pgha_core::types::lsn::{Segment, SegmentSize};

use super::wal_reader::{PAGE, RECORD_HEADER, WalReader};

/// A resource manager and its operation: `XLOG_HEAP_INPLACE` and `XLOG_XACT_COMMIT`.
const INPLACE: (u8, u8) = (10, 0x70);
const COMMIT: (u8, u8) = (1, 0x00);

/// `BKPBLOCK_HAS_IMAGE`.
const HAS_IMAGE: u8 = 0x10;
/// `BKPIMAGE_HAS_HOLE`, `BKPIMAGE_COMPRESS_LZ4`, and all `BKPIMAGE_COMPRESS_*`.
const HAS_HOLE: u8 = 0x01;
const LZ4: u8 = 0x08;
const COMPRESSED: u8 = 0x1C;

/// `GLOBALTABLESPACE_OID`.
const GLOBAL: u32 = 1664;
/// `DATCONNLIMIT_INVALID_DB`.
const INVALID: i32 = -2;
/// `POSTGRES_EPOCH_JDATE`, in Unix time.
const EPOCH: Timestamp = Timestamp::constant(946_684_800, 0);

/// What an in-place update of a shared catalog has written.
enum Row {
    Columns(Vec<u8>),
    /// It is in a page image of pglz or zstd.
    Unreadable,
}

/// The last drop of this name that begins in `segment`. The next segment is read too if `directory` has it.
///
/// Fails if a later record is unreadable and may be a drop too, so that an older one is never taken for the last.
pub fn last_in(directory: &Path, segment: Segment, size: SegmentSize, name: &str) -> io::Result<Option<DatabaseDrop>> {
    let (mut found, end) = (None::<DatabaseDrop>, segment.end(size));
    let mut unreadable = None;
    WalReader::new(directory.to_owned(), segment.timeline, size).visit(segment, |lsn, record| {
        let is = |kind| record.get(16..18).is_some_and(|it| (it[1], it[0] & 0x70) == kind);
        if lsn < end && is(INPLACE) {
            match updated_row(record) {
                Some(Row::Columns(row)) if is_marked(&row, name) => {
                    (found, unreadable) = (Some(DatabaseDrop { lsn, time: None }), None);
                }
                Some(Row::Unreadable) => unreadable = Some(lsn),
                _ => {}
            }
        } else if let Some(marked) = found.as_mut().filter(|it| it.time.is_none() && is(COMMIT)) {
            marked.time = commit_time(record);
        }
        lsn < end || found.is_some_and(|it| it.time.is_none())
    })?;
    match unreadable {
        None => Ok(found),
        Some(lsn) => Err(io::Error::other(format!(
            "the record at LSN {lsn} may be the drop, but can be read only if wal_compression is lz4 or off; use --time"
        ))),
    }
}

/// In `pg_database`, `datname` follows the OID, and `datconnlimit` is at the same offset in all supported versions.
fn is_marked(row: &[u8], name: &str) -> bool {
    let own = row.get(4..68).and_then(|padded| padded.split(|byte| *byte == 0).next());
    own == Some(name.as_bytes()) && row.get(80..84) == Some(&INVALID.to_ne_bytes()[..])
}

/// `None` if the catalog is not shared. The row is in the record's page image if it has one.
fn updated_row(record: &[u8]) -> Option<Row> {
    let mut rest = record.get(RECORD_HEADER..)?;
    let [_, flags, ..] = take::<4>(&mut rest)?;
    let mut image = None;
    if flags & HAS_IMAGE != 0 {
        let [.., info] = take::<5>(&mut rest)?;
        if info & HAS_HOLE != 0 && info & COMPRESSED != 0 {
            take::<2>(&mut rest)?;
        }
        image = Some(info & COMPRESSED);
    }
    if u32::from_ne_bytes(take(&mut rest)?) != GLOBAL {
        return None;
    }
    // The database, the relation and the block.
    take::<12>(&mut rest)?;
    let (block, main) = split_main_data(rest)?;
    let page = match image {
        None => return Some(Row::Columns(block.to_vec())),
        Some(0) => block.to_vec(),
        Some(LZ4) => lz4_flex::block::decompress(block, PAGE).ok()?,
        Some(_) => return Some(Row::Unreadable),
    };
    // The line pointers follow the page header. The image lacks the free space between them and the rows.
    let item = usize::from(u16::from_ne_bytes(*main.first_chunk()?));
    let offset = usize::from(u16::from_le_bytes(*page.get(20 + 4 * item..)?.first_chunk()?) & 0x7FFF);
    let row = page.get((offset + page.len()).checked_sub(PAGE)?..)?;
    // `t_hoff`.
    row.get(usize::from(*row.get(22)?)..).map(|columns| Row::Columns(columns.to_vec()))
}

fn commit_time(record: &[u8]) -> Option<Timestamp> {
    let (_, main) = split_main_data(record.get(RECORD_HEADER..)?)?;
    EPOCH.checked_add(SignedDuration::from_micros(i64::from_ne_bytes(*main.first_chunk()?))).ok()
}

/// The data of the blocks and the main data, from what follows the headers of the blocks.
fn split_main_data(mut rest: &[u8]) -> Option<(&[u8], &[u8])> {
    let length = loop {
        match take::<1>(&mut rest)? {
            // `XLR_BLOCK_ID_DATA_SHORT`, `_DATA_LONG` and `_ORIGIN`.
            [255] => break u32::from(u8::from_ne_bytes(take(&mut rest)?)),
            [254] => break u32::from_ne_bytes(take(&mut rest)?),
            [253] => take::<2>(&mut rest)?,
            _ => return None,
        };
    };
    rest.split_at_checked(rest.len().checked_sub(usize::try_from(length).ok()?)?)
}

fn take<const N: usize>(bytes: &mut &[u8]) -> Option<[u8; N]> {
    let (first, rest) = bytes.split_first_chunk()?;
    *bytes = rest;
    Some(*first)
}
