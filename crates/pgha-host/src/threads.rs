//! Starts the threads of the agent and the guard, all with the same stack size.

use std::io;

/// A stack overflow aborts the process, so this is generous even for a debug build. It costs only address space, because only
/// the pages that a thread has used are locked ([`crate::program::lock_memory`]). It stays below 2 MiB, so that the kernel
/// never backs a stack with a transparent huge page.
pub const STACK_SIZE: usize = 1 << 20;

/// Starts a detached thread. Its stack does not depend on `RUST_MIN_STACK`, which the agent's unit lowers for libraries.
pub fn spawn(name: &str, work: impl FnOnce() + Send + 'static) -> io::Result<()> {
    std::thread::Builder::new().name(name.to_owned()).stack_size(STACK_SIZE).spawn(work).map(drop)
}
