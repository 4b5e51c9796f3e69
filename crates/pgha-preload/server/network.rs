//! Keeps the SQL of a clone away from production: no function, foreign table, job or program that it starts can open a network socket.
//!
//! Only processes that run transactions are affected, so the archiver and the WAL receiver are not. The first transaction of a
//! process is PostgreSQL's own, and includes the authentication, which may ask an LDAP server.

use std::path::Path;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

use crate::environment::ISOLATION_FILE;
use crate::postgres::{self, Instruction};

static IS_DECIDED: AtomicBool = AtomicBool::new(false);

const SOCKET: u32 = if cfg!(target_arch = "x86_64") { 41 } else { 198 };
const AF_INET: u32 = 2;
const AF_INET6: u32 = 10;
const LOAD: u16 = 0x20;
const JUMP_IF_EQUAL: u16 = 0x15;
const RETURN: u16 = 0x06;
// Offsets in `seccomp_data`.
const NUMBER: u32 = 0;
const FIRST_ARGUMENT: u32 = 16;
const ALLOW: u32 = 0x7fff_0000;
const PERMISSION_DENIED: u32 = 0x0005_0000 + 13;

/// The units admit no system calls of another architecture.
const FILTER: [Instruction; 7] = [
    Instruction(LOAD, 0, 0, NUMBER),
    Instruction(JUMP_IF_EQUAL, 0, 3, SOCKET),
    Instruction(LOAD, 0, 0, FIRST_ARGUMENT),
    Instruction(JUMP_IF_EQUAL, 2, 0, AF_INET),
    Instruction(JUMP_IF_EQUAL, 1, 0, AF_INET6),
    Instruction(RETURN, 0, 0, ALLOW),
    Instruction(RETURN, 0, 0, PERMISSION_DENIED),
];

/// Decides once for each process. One that cannot be isolated exits.
pub(crate) fn isolate() {
    if IS_DECIDED.swap(true, Relaxed) {
        return;
    }
    let is_clone = std::env::var_os(ISOLATION_FILE).is_some_and(|file| Path::new(&file).exists());
    if is_clone
        && !postgres::is_slot_sync_worker()
        && let Err(error) = postgres::filter_system_calls(&FILTER)
    {
        postgres::exit(&format!(
            "pgha cannot keep this clone off the network with seccomp: {error}; see clone.allow_network"
        ));
    }
}
