//! A standby with a small page cache and a slow disk, and what it uses of them.

use std::{fs, path::PathBuf};

use super::limits::COMPLETE;
use crate::{Disk, Error, Host, Result, Target, cgroup, cluster::Cluster, faults::Software};

/// For the page cache, and for the shared buffers and processes that are new.
pub(super) const MEMORY_BYTES: u64 = 448 << 20;

/// The two limits have the ratio of a cloud volume's. With readahead, a cold start needs 0.6 reads per block of the working set.
pub(super) const READS_PER_SECOND: u64 = 225;
pub(super) const READ_BYTES_PER_SECOND: u64 = 9 << 20;

pub(super) struct LimitedHost {
    pub(super) host: Host,
    /// The `MAJOR:MINOR` of its disk.
    device: String,
    /// The page cache without the tables.
    other_cache: u64,
}

impl LimitedHost {
    /// Drops a standby's tables from the page cache, as a reboot or a long time of other I/O would, and limits its memory.
    pub(super) fn cool(cluster: &Cluster<'_>, software: &Software, name: &str) -> Result<Self> {
        let (host, data) = (cluster.host(name)?, (software.data)());
        cluster.balancer.at((host.address(), 5432).into()).query("checkpoint", COMPLETE)?;
        let device = host.run(&format!("mountpoint --fs-devno {}", Disk::Databases.mount_point()))?.trim().to_owned();
        host.run(&format!(
            "sync --file-system {data} && find {data}/base -type f -size +1M -exec dd if={{}} iflag=nocache count=0 status=none ';'"
        ))?;
        cgroup::limit_memory(&cgroup::of(&host.node), &host.pids(&Target::Everything)?, MEMORY_BYTES)?;
        Ok(Self { other_cache: cache(&host)?, host, device })
    }

    pub(super) fn throttle(&self) -> Result<()> {
        let (group, pids) = (cgroup::of(&self.host.node), self.host.pids(&Target::Everything)?);
        cgroup::limit_reads(&group, &pids, &self.device, READS_PER_SECOND, READ_BYTES_PER_SECOND)
    }

    /// The bytes by which the page cache has grown.
    pub(super) fn cached(&self) -> Result<u64> {
        Ok(cache(&self.host)?.saturating_sub(self.other_cache))
    }

    /// Its reads since it was started, and its memory.
    pub(super) fn usage(&self) -> Result<String> {
        let file = PathBuf::from(format!("/sys/dev/block/{}/stat", self.device));
        let text = fs::read_to_string(&file).map_err(Error::io("reading", &file))?;
        let disk = |field: usize| text.split_whitespace().nth(field).and_then(|it| it.parse().ok()).unwrap_or(0_u64);
        let memory = cgroup::memory_statistics(&cgroup::of(&self.host.node))?;
        let megabytes = |name: &str| memory.get(name).unwrap_or_default() >> 20;
        Ok(format!(
            "{}: {} reads of {} MB; cache {} MB active, {} inactive; {} shared, {} private",
            self.host.name(),
            disk(0),
            (disk(2) * 512) >> 20,
            megabytes("active_file"),
            megabytes("inactive_file"),
            megabytes("shmem"),
            // Its names in cgroup v1 and v2.
            megabytes("rss") + megabytes("anon"),
        ))
    }
}

fn cache(host: &Host) -> Result<u64> {
    let memory = cgroup::memory_statistics(&cgroup::of(&host.node))?;
    Ok(["active_file", "inactive_file"].into_iter().filter_map(|name| memory.get(name)).sum())
}
