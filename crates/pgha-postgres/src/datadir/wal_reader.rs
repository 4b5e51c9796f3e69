//! Reads valid WAL records, also in `pg_wal` while a standby may be writing there.
//!
//! `pg_waldump` does not serve for this: it reports no end position at a segment boundary, and waits five seconds for a
//! missing segment. The layouts are those of `xlog_internal.h` and `xlogrecord.h`, the same in all supported versions.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::path::PathBuf;

use crc32c::{crc32c, crc32c_append};
use pgha_core::types::lsn::{Lsn, Segment, SegmentSize, Timeline};

/// `XLOG_BLCKSZ`.
pub(super) const PAGE: usize = 8192;
/// The header of a page, and that of a segment's first page.
const SHORT_HEADER: usize = 24;
const LONG_HEADER: usize = 40;
/// `XLP_FIRST_IS_CONTRECORD`.
const CONTINUES: u16 = 0x1;
/// `XLP_FIRST_IS_OVERWRITE_CONTRECORD`: a crash has left the record before this page incomplete.
const OVERWRITES: u16 = 0x8;

/// `SizeOfXLogRecord`. The checksum is its last field, and covers the record's body and then the rest of the header.
pub(super) const RECORD_HEADER: usize = 24;
const CHECKSUM: usize = 20;
/// `XLOG_SWITCH`, of the resource manager 0.
const SWITCH: u8 = 0x40;
/// `MAXIMUM_ALIGNOF`.
const ALIGNMENT: u64 = 8;

/// A valid record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Record {
    start: Lsn,
    /// What `pg_last_wal_replay_lsn` returns after its replay.
    pub(crate) end: Lsn,
}

/// Reads the segments of one timeline.
#[derive(Debug)]
pub(crate) struct WalReader {
    directory: PathBuf,
    timeline: Timeline,
    size: SegmentSize,
    file: Option<(Segment, File)>,
    page: Vec<u8>,
    /// The address of `page`, if it is valid.
    loaded: Option<u64>,
    /// The record that was read last, without page headers.
    bytes: Vec<u8>,
}

/// What follows a record.
enum Next {
    Record(Record),
    /// An incomplete record, after which the WAL continues here.
    Overwritten(u64),
    End,
}

impl WalReader {
    pub(crate) fn new(directory: PathBuf, timeline: Timeline, size: SegmentSize) -> Self {
        Self { directory, timeline, size, file: None, page: vec![0; PAGE], loaded: None, bytes: Vec::new() }
    }

    /// The last record, or the first that ends after `segment`. Everything before that segment must be valid WAL. `known` is an
    /// earlier result for this timeline, which saves reading.
    pub(crate) fn last_record(&mut self, segment: Segment, known: Option<Record>) -> io::Result<Option<Record>> {
        let (mut from, limit) = (segment.start(self.size), segment.end(self.size));
        loop {
            if let Some(known) = known.filter(|known| known.end >= from) {
                return self.follow(known.end.0, Some(known), limit);
            }
            if let Some(first) = self.first_record(from.0)?
                && let Some(last) = self.follow(first, None, limit)?
            {
                return Ok(Some(last));
            }
            // No complete record begins in this segment.
            match from.0.checked_sub(self.size.bytes()) {
                Some(earlier) if self.load(earlier)? => from = Lsn(earlier),
                _ => return Ok(None),
            }
        }
    }

    /// Passes the start and the bytes of each record from `segment` on to `wants_more`.
    pub(super) fn visit(&mut self, segment: Segment, mut wants_more: impl FnMut(Lsn, &[u8]) -> bool) -> io::Result<()> {
        let (mut next, mut last) = (self.first_record(segment.start(self.size).0)?, None);
        while let Some(at) = next {
            next = match self.record(at, last)? {
                Next::Record(record) => {
                    last = Some(record);
                    wants_more(record.start, &self.bytes).then_some(record.end.0)
                }
                Next::Overwritten(page) => Some(page),
                Next::End => None,
            };
        }
        Ok(())
    }

    /// Where the first record begins that does not continue from before the page `at`.
    fn first_record(&mut self, mut at: u64) -> io::Result<Option<u64>> {
        while self.load(at)? {
            let rest = if self.flags() & CONTINUES == 0 { 0 } else { self.remaining().next_multiple_of(ALIGNMENT) };
            let offset = self.header(at) as u64 + rest;
            if offset < PAGE as u64 {
                return Ok(Some(at + offset));
            }
            at += PAGE as u64;
        }
        Ok(None)
    }

    fn follow(&mut self, mut at: u64, mut last: Option<Record>, limit: Lsn) -> io::Result<Option<Record>> {
        while last.is_none_or(|last| last.end <= limit) {
            match self.record(at, last)? {
                Next::Record(record) => (at, last) = (record.end.0, Some(record)),
                Next::Overwritten(page) => at = page,
                Next::End => break,
            }
        }
        Ok(last)
    }

    /// Checks the record at `at`. A recycled segment has old records with valid checksums, which do not link to `previous`.
    fn record(&mut self, at: u64, previous: Option<Record>) -> io::Result<Next> {
        let mut page = at - at % PAGE as u64;
        if !self.load(page)? || at == page && self.flags() & CONTINUES != 0 {
            return Ok(Next::End);
        }
        let mut offset = within_page(at).max(self.header(page));
        let start = page + offset as u64;
        let length = u32::from_ne_bytes(field(&self.page, offset)) as usize;
        if length < RECORD_HEADER {
            return Ok(Next::End);
        }
        self.bytes.clear();
        let end = loop {
            let part: Range<usize> = offset..PAGE.min(offset + length - self.bytes.len());
            self.bytes.extend_from_slice(&self.page[part.clone()]);
            let read = self.bytes.len();
            if read == length {
                break (page + part.end as u64).next_multiple_of(ALIGNMENT);
            }
            page += PAGE as u64;
            if !self.load(page)? {
                return Ok(Next::End);
            }
            if self.flags() & OVERWRITES != 0 {
                return Ok(Next::Overwritten(page));
            }
            if self.flags() & CONTINUES == 0 || self.remaining() != (length - read) as u64 {
                return Ok(Next::End);
            }
            offset = self.header(page);
        };
        let (header, body) = self.bytes.split_at(RECORD_HEADER);
        let link = u64::from_ne_bytes(field(header, 8));
        let is_linked = previous.map_or(link < start, |previous| link == previous.start.0);
        if !is_linked || crc32c_append(crc32c(body), &header[..CHECKSUM]) != u32::from_ne_bytes(field(header, CHECKSUM))
        {
            return Ok(Next::End);
        }
        let [info, manager] = field(header, 16);
        let end = if manager == 0 && info & 0xF0 == SWITCH { end.next_multiple_of(self.size.bytes()) } else { end };
        Ok(Next::Record(Record { start: Lsn(start), end: Lsn(end) }))
    }

    /// Reads the page at this address. False if it is missing, or left over from a recycled segment.
    fn load(&mut self, address: u64) -> io::Result<bool> {
        if self.loaded == Some(address) {
            return Ok(true);
        }
        self.loaded = None;
        let segment = Segment::of(self.timeline, Lsn(address), self.size);
        let file = match self.file.take() {
            Some((open, file)) if open == segment => file,
            _ => match File::open(self.directory.join(segment.to_string())) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(false),
                file => file?,
            },
        };
        file.read_exact_at(&mut self.page, address % self.size.bytes())?;
        self.file = Some((segment, file));
        let has_magic = field(&self.page, 0) != [0; 2];
        self.loaded = (has_magic && u64::from_ne_bytes(field(&self.page, 8)) == address).then_some(address);
        Ok(self.loaded.is_some())
    }

    fn header(&self, page: u64) -> usize {
        if page.is_multiple_of(self.size.bytes()) { LONG_HEADER } else { SHORT_HEADER }
    }

    /// `xlp_info` of the loaded page.
    fn flags(&self) -> u16 {
        u16::from_ne_bytes(field(&self.page, 2))
    }

    /// `xlp_rem_len` of the loaded page.
    fn remaining(&self) -> u64 {
        u32::from_ne_bytes(field(&self.page, 16)).into()
    }
}

fn within_page(address: u64) -> usize {
    usize::try_from(address % PAGE as u64).unwrap_or_default()
}

fn field<const N: usize>(bytes: &[u8], at: usize) -> [u8; N] {
    std::array::from_fn(|index| bytes[at + index])
}

#[cfg(test)]
mod tests {
    use super::*;

    const SIZE: u64 = 1 << 20;
    /// The address of the first segment.
    const FIRST: u64 = 5 * SIZE;

    /// WAL that begins at [`FIRST`].
    #[derive(Default)]
    struct Wal {
        bytes: Vec<u8>,
        previous: u64,
    }

    impl Wal {
        fn end(&self) -> Lsn {
            Lsn(FIRST + self.bytes.len() as u64)
        }

        fn begin_page(&mut self, flags: u16, remaining: usize) {
            let (at, address) = (self.bytes.len(), self.end().0);
            self.bytes.extend([0xD110_u16, flags].map(u16::to_ne_bytes).concat());
            self.bytes.extend(1_u32.to_ne_bytes());
            self.bytes.extend(address.to_ne_bytes());
            self.bytes.extend(u32::try_from(remaining).unwrap().to_ne_bytes());
            self.bytes.resize(at + if address.is_multiple_of(SIZE) { LONG_HEADER } else { SHORT_HEADER }, 0);
        }

        fn pad(&mut self, unit: u64) -> Lsn {
            self.bytes.resize(self.bytes.len().next_multiple_of(usize::try_from(unit).unwrap()), 0);
            self.end()
        }

        /// Appends a record, and returns its end.
        fn write(&mut self, length: usize, info: u8) -> Lsn {
            if self.bytes.len().is_multiple_of(PAGE) {
                self.begin_page(0, 0);
            }
            let mut record = vec![7; length];
            record[..4].copy_from_slice(&u32::try_from(length).unwrap().to_ne_bytes());
            record[8..16].copy_from_slice(&self.previous.to_ne_bytes());
            record[16..18].copy_from_slice(&[info, 0]);
            let crc = crc32c(&[&record[RECORD_HEADER..], &record[..CHECKSUM]].concat());
            record[CHECKSUM..RECORD_HEADER].copy_from_slice(&crc.to_ne_bytes());
            self.previous = self.end().0;
            for (written, byte) in record.into_iter().enumerate() {
                if self.bytes.len().is_multiple_of(PAGE) {
                    self.begin_page(CONTINUES, length - written);
                }
                self.bytes.push(byte);
            }
            self.pad(if info == SWITCH { SIZE } else { ALIGNMENT })
        }

        /// The result while recovery is in this segment, counted from the first.
        fn last(&self, number: u64, known: Option<Record>) -> Option<Record> {
            let (directory, size) = (tempfile::tempdir().unwrap(), SegmentSize::of_bytes(SIZE).unwrap());
            let segment = |number| Segment::of(Timeline(1), Lsn(FIRST + number * SIZE), size);
            for (number, bytes) in (0..).zip(self.bytes.chunks(usize::try_from(SIZE).unwrap())) {
                let file = File::create(directory.path().join(segment(number).to_string())).unwrap();
                file.write_all_at(bytes, 0).unwrap();
                file.set_len(SIZE).unwrap();
            }
            WalReader::new(directory.path().into(), Timeline(1), size).last_record(segment(number), known).unwrap()
        }

        fn found(&self, number: u64) -> Option<Lsn> {
            self.last(number, None).map(|record| record.end)
        }
    }

    #[test]
    fn records_are_followed_across_pages_and_segments() {
        let mut wal = Wal::default();
        assert_eq!(wal.found(0), None);
        // The second record's header is split, and the third ends with its page.
        for length in [PAGE - LONG_HEADER - 8, 101, PAGE - SHORT_HEADER - 96, 3 * PAGE] {
            let known = wal.last(0, None);
            let end = wal.write(length, 0);
            assert_eq!(wal.found(0), Some(end), "{length}");
            assert_eq!(wal.last(0, known), wal.last(0, None));
        }
        let end = wal.write(5 << 19, 0);
        assert_eq!(wal.found(2), Some(end), "no record begins in the last two segments");
        let last = wal.write(50, 0);
        assert_eq!(wal.found(2), Some(last));
        assert_eq!(wal.found(0), Some(end), "reading stops after the segment");
        let end = wal.write(RECORD_HEADER, SWITCH);
        assert_eq!((wal.found(2), wal.found(3)), (Some(end), Some(Lsn(FIRST + 3 * SIZE))));
    }

    #[test]
    fn incomplete_damaged_and_recycled_records_do_not_count() {
        let mut wal = Wal::default();
        let end = wal.write(100, 0);
        let (length, previous) = (wal.bytes.len(), wal.previous);
        wal.write(100, 0);
        wal.write(100, 0);
        wal.bytes[length + 50] ^= 1;
        assert_eq!(wal.found(0), Some(end));

        wal.bytes.truncate(length);
        wal.previous = previous - SIZE;
        wal.write(100, 0);
        assert_eq!(wal.found(0), Some(end));

        wal.bytes.truncate(length);
        wal.previous = previous;
        wal.write(3 * PAGE, 0);
        wal.bytes.truncate(2 * PAGE);
        assert_eq!(wal.found(0), Some(end));

        wal.previous = previous;
        wal.begin_page(OVERWRITES, 0);
        let after_crash = wal.write(100, 0);
        assert_eq!(wal.found(0), Some(after_crash));
        wal.bytes[2 * PAGE + 10] ^= 0x10;
        assert_eq!(wal.found(0), Some(end), "the page has another address");
    }
}
