//! Test hosts on one machine: containers and virtual machines on a private network, their faults, and a workload that
//! counts rows.
//!
//! [`Lab::up`] and [`Lab::up_hosts`] start hosts, and [`Lab::host`] returns one. [`workload`] has the clients, [`cluster`]
//! queries an installed cluster, [`faults`] injects faults, [`undisturbed`] watches a cluster without faults, and [`bench`]
//! measures write outages and the cost of [`disturbances`] for pgha and for Patroni ([`peer`]).
//! Everything lives in network namespaces, on loop devices, in `/var/lib/pgha-lab` and in `/var/cache/pgha-lab`; nothing
//! else of the machine is touched. The lab knows no other crate of the workspace: it drives their binaries as a user would.

mod apt;
mod cgroup;
mod command;
mod disk;
mod error;
mod guest;
mod host;
mod image;
mod init;
mod keys;
mod lab;
mod lock;
mod machine;
mod median;
mod metrics;
mod mount;
mod net;
mod netns;
mod nspawn;
mod packet_queue;
mod power;
mod process;
mod qmp;
mod tls;
mod topology;

pub mod bench;
pub mod cluster;
pub mod disturbances;
pub mod faults;
pub mod http;
pub mod peer;
pub mod quickstart;
pub mod release;
pub mod requirements;
pub mod rest;
pub mod site_link;
pub mod sql;
pub mod undisturbed;
pub mod upkeep;
pub mod wait;
pub mod workload;

pub use command::{Output, quote};
pub use disk::Disk;
pub use error::{Error, Result};
pub use host::{Host, Target};
pub use image::Image;
pub use lab::{Lab, Status, down, purge};
pub use median::median;
pub use metrics::Metrics;
pub use net::Direction;
pub use netns::within;
pub use topology::{HostSpec, Kind, Node, Stack, layout, layout_hosts};
