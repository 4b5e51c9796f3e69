//! `pgha-agent host`: the commands of the units of ZooKeeper, the balancers and PostgreSQL; and `pgha-agent logs`.

pub mod cli;
mod freezer;
pub mod logs;
mod lost_check;
mod resolve;
mod virtual_ip;
mod zookeeper;
