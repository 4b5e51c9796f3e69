//! The interface to PostgreSQL and the C library, and the only file with `unsafe`.
//!
//! It needs no headers: every declaration is the same in PostgreSQL 15 to 19 on 64-bit Linux, except for what [`Layout`] holds. A
//! process has one thread, so no access to a global variable races with another; those that signal handlers or other processes write
//! are declared or read as atomics.

#![expect(unsafe_code, reason = "PostgreSQL has only a C interface")]

use std::ffi::{CStr, OsStr, c_char, c_int, c_long, c_void};
use std::fs::File;
use std::io::{Read as _, Write as _};
use std::mem::transmute;
use std::os::unix::ffi::OsStrExt as _;
use std::ptr::{null, null_mut};
use std::sync::OnceLock;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::sync::atomic::{AtomicBool, AtomicI32, AtomicPtr, AtomicU8, AtomicU32, AtomicU64};
use std::time::Duration;

use crate::answer::Uptime;
use crate::log::{Entry, Line};
use crate::sql::{Sql, mentions_password};

#[cfg(not(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64"))))]
compile_error!("the C structures are declared for Linux on x86_64 and aarch64");

/// What the library does at each of PostgreSQL's hooks. `false` suppresses the signal or message.
pub(crate) trait Hooks {
    /// In the postmaster, before it has children.
    fn server_starts();
    /// In a new background worker, before any of its own code. It is in no list of processes yet, holds no lock, and has its
    /// signals blocked.
    fn worker_starts(worker: &Worker);
    fn transaction(event: TransactionEvent);
    /// In a signal handler, after [`intercept_signals`].
    fn signal(signal: Signal, is_shutdown: bool) -> bool;
    /// A utility statement is about to run, which is neither a part of another nor in an extension's script.
    fn utility(statement: Statement<'_>);
    /// The catalog has the row of a new database with this OID.
    fn database_created(database: u32);
    /// A statement calls a function for logical decoding.
    fn decodes();
    /// This process is creating a slot of any kind. That can still fail.
    fn creates_slot(name: &str);
    /// A message for the client is about to be buffered.
    fn message(kind: u8, body: &[u8]) -> bool;
    /// The buffer is about to be sent.
    fn flush() -> bool;
    /// A logical walsender is about to send a message of its stream.
    fn change() -> bool;
    /// A subscription is about to report its position to the publisher, after [`intercept_feedback`].
    fn feedback() -> bool;
}

#[derive(Clone, Copy)]
pub(crate) enum TransactionEvent {
    /// A record that waits for the standby is about to be written: of a commit, or of a step of a two-phase commit.
    Commits,
    Ended,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Signal {
    Cancel,
    Terminate,
}

impl Signal {
    const ALL: [Self; 2] = [Self::Cancel, Self::Terminate];

    /// `SIGINT` and `SIGTERM`.
    fn number(self) -> c_int {
        if self == Self::Cancel { 2 } else { 15 }
    }
}

/// A utility statement.
#[derive(Clone, Copy)]
pub(crate) struct Statement<'a> {
    pub(crate) tag: &'a CStr,
    /// A function or a `DO` block runs it.
    pub(crate) is_nested: bool,
    text: *const c_char,
}

impl<'a> Statement<'a> {
    /// The text that it is from, which can have other statements too.
    pub(crate) fn sql(self) -> Sql<'a> {
        // SAFETY: `ProcessUtility` always gets a string, which outlives the hook.
        sql(unsafe { CStr::from_ptr(self.text) }.to_bytes())
    }
}

fn sql(text: &[u8]) -> Sql<'_> {
    Sql { text, has_escapes: has_escapes() }
}

/// Whether a backslash is an escape in an ordinary string.
pub(crate) fn has_escapes() -> bool {
    has_setting(c"standard_conforming_strings", b"off")
}

/// The text of a statement, at an address that a prepared statement keeps.
#[derive(Clone, Copy)]
pub(crate) struct Source<'a>(&'a CStr);

impl<'a> Source<'a> {
    pub(crate) fn text(self) -> &'a [u8] {
        self.0.to_bytes()
    }

    pub(crate) fn address(self) -> usize {
        self.0.as_ptr().addr()
    }

    /// Whether it is that of the client's current message, and not of a function.
    pub(crate) fn is_current(self) -> bool {
        self.address() == debug_query_string.load(Relaxed).addr()
    }
}

/// An analyzed statement, during the hook that it is passed to.
#[derive(Clone, Copy)]
#[repr(transparent)]
pub(crate) struct Query(*mut Opaque);

impl Query {
    /// Reads the part that can have parameters, in the format of `pg_node_tree`, whose field names are the same in all versions,
    /// unlike the structures. Most utility statements have no such part.
    pub(crate) fn with_tree<T>(self, read: impl FnOnce(&[u8]) -> T) -> Option<T> {
        // SAFETY: its fifth word is `utilityStmt`, and the third of a `CallStmt` is `funcexpr`. The string lasts as long as the node.
        unsafe {
            let utility = *self.0.add(4);
            let node: Opaque = if utility.is_null() {
                self.0.cast()
            } else if command_tag(utility) == c"CALL" {
                *utility.cast::<Opaque>().add(2)
            } else {
                UtilityContainsQuery(utility)
            };
            if node.is_null() { None } else { Some(read(CStr::from_ptr(nodeToString(node)).to_bytes())) }
        }
    }
}

fn command_tag(statement: Opaque) -> &'static CStr {
    // SAFETY: the callers pass a node, and the names of tags are constant strings.
    unsafe { CStr::from_ptr(GetCommandTagName(CreateCommandTag(statement))) }
}

/// `pg_enc`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Encoding(c_int);

/// `XLogRecPtr`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[repr(transparent)]
pub(crate) struct Lsn(pub(crate) u64);

/// A string in PostgreSQL's current memory context, which an error frees too.
#[derive(Clone, Copy)]
pub(crate) struct Text(*const c_char);

impl Text {
    pub(crate) fn new(bytes: &[u8]) -> Self {
        // SAFETY: it copies at most that many bytes, and terminates them.
        Self(if bytes.is_empty() { c"".as_ptr() } else { unsafe { pnstrdup(bytes.as_ptr(), bytes.len()) } })
    }
}

type Opaque = *mut c_void;
type Startup = extern "C" fn();
type Authentication = extern "C" fn(Opaque, c_int);
type Utility = extern "C" fn(Opaque, Opaque, bool, c_int, Opaque, Opaque, Opaque, Opaque);
type ObjectAccess = extern "C" fn(c_int, u32, u32, c_int, Opaque);
type Analysis = extern "C" fn(&[*const c_char; 2], Query, Opaque);
type EmitLog = extern "C" fn(*mut Report);
type SendFeedback = extern "C" fn(Opaque, *const u8, c_int);

/// `PQcommMethods`.
#[derive(Clone, Copy)]
#[repr(C)]
struct Output {
    reset: extern "C" fn(),
    flush: extern "C" fn() -> c_int,
    flush_if_writable: extern "C" fn() -> c_int,
    is_send_pending: extern "C" fn() -> bool,
    put_message: extern "C" fn(u8, *const u8, usize) -> c_int,
    put_message_noblock: extern "C" fn(u8, *const u8, usize),
}

/// The beginning of `WalSndCtlData`.
#[repr(C)]
struct Senders {
    queues: [[usize; 2]; 3],
    written: AtomicU64,
    flushed: AtomicU64,
    applied: AtomicU64,
    status: AtomicU8,
}

/// The beginning of `WalSnd`.
#[repr(C)]
struct Sender {
    pid: c_int,
    state: c_int,
    sent: Lsn,
}

/// The beginning of `ReplicationSlot`.
#[repr(C)]
struct Slot {
    state: [u64; 3],
    name: [c_char; 64],
    database: u32,
    persistency: c_int,
}

/// The beginning of `BackgroundWorker`.
#[repr(C)]
pub(crate) struct Worker {
    names: [[c_char; 96]; 2],
    flags: c_int,
    start_time: c_int,
}

impl Worker {
    pub(crate) fn is_parallel(&self) -> bool {
        const CLASS_PARALLEL: c_int = 0x10;
        self.flags & CLASS_PARALLEL != 0
    }

    /// Such a worker cannot connect to a database.
    pub(crate) fn starts_before_recovery(&self) -> bool {
        const POSTMASTER_START: c_int = 0;
        self.start_time == POSTMASTER_START
    }
}

/// The beginning of `ErrorData`.
#[derive(Clone, Copy)]
#[repr(C)]
struct Report {
    level: c_int,
    /// Whether it goes to the server log, and to the client.
    outputs: [bool; 2],
    hides_statement: bool,
    hides_context: bool,
    file: *const c_char,
    line: c_int,
    function: *const c_char,
    domains: [*const c_char; 2],
    state: c_int,
    message: *const c_char,
    detail: *const c_char,
    log_detail: *const c_char,
    hint: *const c_char,
    context: *const c_char,
    backtrace: *const c_char,
    format: *const c_char,
    names: [*const c_char; 5],
    positions: [c_int; 2],
    internal_query: *const c_char,
}

/// The beginning of `SPITupleTable`.
#[repr(C)]
struct Rows {
    description: Opaque,
    tuples: *const Opaque,
    count: u64,
}

/// The beginning of `MemoryContextData`.
#[repr(C)]
struct Memory {
    header: [u64; 3],
    parent: *const Memory,
    newest_child: *const Memory,
    newer: *const Memory,
    older: *const Memory,
    name: *const c_char,
    identifier: *mut c_char,
}

/// `MemoryContextCallback`.
#[repr(C)]
struct MemoryCallback {
    function: extern "C" fn(Opaque),
    argument_and_next: [AtomicPtr<c_void>; 2],
}

/// The beginning of `PreparedStatement`.
#[repr(C)]
struct Prepared {
    name: [c_char; 64],
    /// `CachedPlanSource`, whose second word is the raw parse tree.
    source: *mut Opaque,
}

/// The part of `CachedPlanSource` from `query_string` on.
#[repr(C)]
struct Parameters {
    text: *const c_char,
    tag: c_int,
    types: *mut u32,
    count: c_int,
    setup: Option<extern "C" fn(Opaque, *mut Opaque)>,
    argument: *mut Opaque,
}

/// `struct sigaction`.
#[derive(Default)]
#[repr(C)]
pub(crate) struct Action {
    handler: usize,
    mask: [u64; 16],
    flags: c_int,
    restorer: usize,
}

/// PostgreSQL's own signal handler. Since 19, it wants to know the sender.
#[derive(Clone, Copy)]
enum Handler {
    Plain(extern "C" fn(c_int)),
    WithInfo(extern "C" fn(c_int, &SignalInfo, Opaque)),
}

/// The beginning of `siginfo_t`.
#[repr(C)]
struct SignalInfo {
    header: [c_int; 4],
    sender: c_int,
    /// PostgreSQL's handler reads it.
    user: u32,
}

/// `struct sock_filter`: the operation, how many instructions a true and a false comparison skip, and the operand.
#[repr(C)]
pub(crate) struct Instruction(pub(crate) u16, pub(crate) u8, pub(crate) u8, pub(crate) u32);

/// `struct sock_fprog`.
#[repr(C)]
struct Filter {
    length: u16,
    instructions: *const Instruction,
}

// SAFETY: the declarations follow the headers. Functions are `safe` if they take no pointer that could be wrong.
unsafe extern "C" {
    static mut shmem_startup_hook: Option<Startup>;
    static mut ClientAuthentication_hook: Option<Authentication>;
    static mut ProcessUtility_hook: Option<Utility>;
    static mut object_access_hook: Option<ObjectAccess>;
    static mut post_parse_analyze_hook: Option<Analysis>;
    static mut emit_log_hook: Option<EmitLog>;
    static mut PqCommMethods: *const Output;

    safe static WalSndCtl: AtomicPtr<Senders>;
    safe static SPI_tuptable: AtomicPtr<Rows>;
    safe static MyWalSnd: AtomicPtr<Sender>;
    safe static MyReplicationSlot: AtomicPtr<Slot>;
    safe static MyBgworkerEntry: AtomicPtr<Worker>;
    safe static MyProcPort: AtomicPtr<c_int>;
    safe static WalReceiverFunctions: AtomicPtr<SendFeedback>;
    safe static SyncRepStandbyNames: AtomicPtr<c_char>;
    safe static debug_query_string: AtomicPtr<c_char>;
    safe static my_wait_event_info: AtomicPtr<u32>;
    safe static CurrentMemoryContext: AtomicPtr<Memory>;
    safe static CacheMemoryContext: AtomicPtr<Memory>;
    safe static synchronous_commit: AtomicI32;
    safe static log_min_error_statement: AtomicI32;
    safe static MyBackendType: AtomicI32;
    safe static MyDatabaseId: AtomicU32;
    safe static PostmasterPid: AtomicI32;
    safe static InterruptPending: AtomicI32;
    safe static ProcDiePending: AtomicI32;
    safe static ConfigReloadPending: AtomicI32;
    safe static ClientConnectionLost: AtomicI32;
    safe static postmaster_possibly_dead: AtomicI32;
    safe static InterruptHoldoffCount: AtomicU32;
    safe static QueryCancelHoldoffCount: AtomicU32;
    safe static CritSectionCount: AtomicU32;
    safe static proc_exit_inprogress: AtomicBool;
    safe static IsBinaryUpgrade: AtomicBool;
    safe static creating_extension: AtomicBool;
    safe static am_walsender: AtomicBool;
    safe static am_db_walsender: AtomicBool;

    safe fn RecoveryInProgress() -> bool;
    safe fn PostmasterIsAliveInternal() -> bool;
    safe fn IsLogicalWorker() -> bool;
    safe fn SPI_inside_nonatomic_context() -> bool;
    safe fn ProcessInterrupts();
    safe fn GetCurrentStatementStartTimestamp() -> i64;
    safe fn GetTopTransactionIdIfAny() -> u32;
    safe fn GetNewObjectId() -> u32;
    safe fn GetFlushRecPtr(timeline: Option<&mut u32>) -> Lsn;
    safe fn GetBackendTypeDesc(kind: c_int) -> *const c_char;
    safe fn GetCommandTagName(tag: c_int) -> *const c_char;
    safe fn RegisterXactCallback(callback: extern "C" fn(c_int, Opaque), argument: Opaque);
    safe fn CacheRegisterSyscacheCallback(cache: c_int, callback: extern "C" fn(usize, c_int, u32), argument: usize);
    safe fn GetUserIdAndSecContext(user: &mut u32, context: &mut c_int);
    safe fn SetUserIdAndSecContext(user: u32, context: c_int);
    safe fn pg_get_client_encoding() -> c_int;
    safe fn GetSessionUserId() -> u32;
    safe fn GetCurrentRoleId() -> u32;
    safe fn GetTempNamespaceState(schema: &mut u32, toast_schema: &mut u32);
    safe fn StartTransactionCommand();
    safe fn CommitTransactionCommand();
    safe fn GetTransactionSnapshot() -> Opaque;
    safe fn PopActiveSnapshot();
    safe fn PortalHashTableDeleteAll();
    safe fn ResetAllOptions();
    safe fn ReportChangedGUCOptions();
    safe fn DropAllPreparedStatements();
    safe fn Async_UnlistenAll();
    safe fn LockReleaseAll(method: u16, with_session_locks: bool);
    safe fn ResetPlanCache();
    safe fn ResetTempTableNamespace();
    safe fn ResetSequenceCaches();
    safe fn errcode(state: c_int) -> c_int;
    safe fn SPI_connect() -> c_int;
    safe fn SPI_finish() -> c_int;
    fn SPI_execute_with_args(
        sql: *const c_char,
        count: c_int,
        types: &u32,
        values: &u64,
        nulls: *const c_char,
        is_read_only: bool,
        limit: c_long,
    ) -> c_int;
    fn SPI_execute(sql: *const c_char, is_read_only: bool, limit: c_long) -> c_int;
    fn PushActiveSnapshot(snapshot: Opaque);
    fn DropPreparedStatement(name: *const c_char, must_exist: bool);
    fn FetchPreparedStatement(name: *const u8, must_exist: bool) -> Option<&'static Prepared>;
    fn pg_client_to_server(text: *const c_char, length: c_int) -> *const c_char;
    fn nodeToString(node: Opaque) -> *const c_char;
    fn UtilityContainsQuery(statement: Opaque) -> Opaque;
    fn copyObjectImpl(node: Opaque) -> Opaque;
    fn parse_analyze_varparams(_: Opaque, _: *const c_char, _: &mut *mut u32, _: &mut c_int, _: Opaque) -> Opaque;
    fn setup_parse_fixed_parameters(parser: Opaque, types: *const u32, count: c_int);
    fn palloc(size: usize) -> *mut u32;
    fn repalloc(old: *mut u32, size: usize) -> *mut u32;
    fn MemoryContextRegisterResetCallback(context: *const Memory, callback: &'static MemoryCallback);
    fn SPI_getvalue(row: Opaque, description: Opaque, column: c_int) -> *const c_char;
    fn pnstrdup(text: *const u8, length: usize) -> *const c_char;
    fn errstart(level: c_int, domain: *const c_char) -> bool;
    fn errmsg_internal(format: *const c_char, ...) -> c_int;
    fn errhidestmt(is_hidden: bool) -> c_int;
    fn errhidecontext(is_hidden: bool) -> c_int;
    fn errfinish(file: *const c_char, line: c_int, function: *const c_char);
    fn EmitErrorReport();
    fn CreateCommandTag(statement: Opaque) -> c_int;
    fn GetConfigOption(name: *const c_char, missing_ok: bool, restrict: bool) -> *const c_char;
    fn SetConfigOption(name: *const c_char, value: *const c_char, context: c_int, source: c_int);
    fn XLogBeginInsert();
    fn XLogRegisterData(data: *const u8, length: u32);
    fn XLogSetRecordFlags(flags: u8);
    fn XLogInsert(manager: u8, info: u8) -> Lsn;
    fn XLogFlush(position: Lsn);
    fn standard_ProcessUtility(_: Opaque, _: Opaque, _: bool, _: c_int, _: Opaque, _: Opaque, _: Opaque, _: Opaque);
    fn DefineCustomBoolVariable(
        name: *const c_char,
        short_description: *const c_char,
        long_description: *const c_char,
        variable: *mut bool,
        value: bool,
        context: c_int,
        flags: c_int,
        check: Opaque,
        assign: Opaque,
        show: Opaque,
    );
    fn DefineCustomStringVariable(
        name: *const c_char,
        short_description: *const c_char,
        long_description: *const c_char,
        variable: *mut *mut c_char,
        value: *const c_char,
        context: c_int,
        flags: c_int,
        check: Opaque,
        assign: Opaque,
        show: Opaque,
    );

    safe fn __errno_location() -> &'static AtomicI32;
    safe fn geteuid() -> u32;
    safe fn raise(signal: c_int) -> c_int;
    safe fn clock_gettime(clock: c_int, time: &mut [i64; 2]) -> c_int;
    safe fn sigtimedwait(signals: &[u64; 16], info: Option<&mut [u64; 16]>, timeout: &[i64; 2]) -> c_int;
    /// The C library's other name for `sigaction`, which [`on_load`] replaces.
    fn __sigaction(signal: c_int, new: *const Action, old: *mut Action) -> c_int;
    fn mkdirat(directory: c_int, path: *const c_char, mode: u32) -> c_int;
    fn getsockopt(socket: c_int, level: c_int, name: c_int, value: &mut [u32; 3], length: &mut u32) -> c_int;
    fn prctl(option: c_int, ...) -> c_int;
    fn mmap(address: Opaque, length: usize, protection: c_int, flags: c_int, file: c_int, offset: i64) -> Opaque;
}

/// What differs between versions.
struct Layout {
    /// The bit of `Senders::status` that says that commits wait.
    commits_wait: u8,
    /// The place of `walrcv_send` in `WalReceiverFunctionsType`.
    send_feedback: usize,
    /// The place of [`Parameters`] in `CachedPlanSource`, in words.
    parameters: usize,
}

impl Layout {
    fn of(version: u32) -> Option<Self> {
        let (status_has_flags_since, send_feedback, parameters) = match version / 10_000 {
            15 => (13, 10, 2),
            16 => (9, 10, 2),
            17 => (5, 11, 2),
            18 | 19 => (0, 11, 3),
            _ => return None,
        };
        let commits_wait = if version % 10_000 >= status_has_flags_since { 2 } else { 1 };
        Some(Self { commits_wait, send_feedback, parameters })
    }
}

/// What all processes of the server share. It begins as zeros.
pub(crate) struct Common {
    pub(crate) phase: AtomicU8,
    pub(crate) must_skip_oids: AtomicBool,
    pub(crate) skipped_oids: AtomicU32,
}

/// What the postmaster has set up, and its children inherit.
struct Server {
    layout: Layout,
    common: &'static Common,
    authentication: Option<Authentication>,
    utility: Option<Utility>,
    emit_log: Option<EmitLog>,
}

static SERVER: OnceLock<Server> = OnceLock::new();
/// The methods of the client's socket, and those that replace them.
static SOCKET: OnceLock<Output> = OnceLock::new();
static INTERCEPTED: OnceLock<Output> = OnceLock::new();
/// PostgreSQL's own functions behind the intercepted ones.
static HANDLERS: [OnceLock<Handler>; 2] = [OnceLock::new(), OnceLock::new()];
static SEND_FEEDBACK: OnceLock<SendFeedback> = OnceLock::new();
static OBJECT_ACCESS: OnceLock<Option<ObjectAccess>> = OnceLock::new();
/// The text of the unnamed prepared statement, while there is one.
static UNNAMED: AtomicPtr<c_char> = AtomicPtr::new(null_mut());
static IS_EXITING: AtomicBool = AtomicBool::new(false);
/// The parameter `pgha.log_ddl`.
static LOGS_DDL: AtomicBool = AtomicBool::new(true);

pub(crate) const OTHER_PARAMETER_TYPE: &CStr = c"cached plan must not change parameter type";
const EOF: c_int = -1;
/// A parameter with this flag can only be shown by name.
const NO_SHOW_ALL: c_int = 0x4;

/// Only [`start`] installs the hooks that lead here.
fn server() -> &'static Server {
    SERVER.get().unwrap_or_else(|| std::process::abort())
}

/// Makes the dynamic linker call [`load`] before the server's `main`, and [`on_sigaction`] and [`on_mkdir`] instead of the C library.
macro_rules! on_load {
    ($hooks:ty) => {
        // SAFETY: the section holds pointers to functions that need no arguments.
        #[expect(unsafe_code, reason = "a preloaded library has no other entry point")]
        #[unsafe(link_section = ".init_array")]
        #[used]
        static LOAD: extern "C" fn() = $crate::postgres::load::<$hooks>;

        // SAFETY: it has the signature of the function that it replaces.
        #[expect(unsafe_code, reason = "PostgreSQL has no hook for the start of a background worker")]
        #[unsafe(no_mangle)]
        extern "C" fn sigaction(
            signal: std::ffi::c_int,
            new: *const $crate::postgres::Action,
            old: *mut $crate::postgres::Action,
        ) -> std::ffi::c_int {
            $crate::postgres::on_sigaction::<$hooks>(signal, new, old)
        }

        // SAFETY: it has the signature of the function that it replaces.
        #[expect(unsafe_code, reason = "PostgreSQL has no hook for the creation of a slot")]
        #[unsafe(no_mangle)]
        extern "C" fn mkdir(path: *const std::ffi::c_char, mode: u32) -> std::ffi::c_int {
            $crate::postgres::on_mkdir::<$hooks>(path, mode)
        }
    };
}
pub(crate) use on_load;

pub(crate) extern "C" fn load<H: Hooks>() {
    // SAFETY: no other code runs yet. The programs that the server starts lack its symbols, and must not load the library.
    unsafe {
        std::env::remove_var("LD_PRELOAD");
        shmem_startup_hook = Some(start::<H>);
    }
}

/// With an unknown version nothing is installed, and the agent reports that.
extern "C" fn start<H: Hooks>() {
    const READ_WRITE: c_int = 0x3;
    const SHARED_ANONYMOUS: c_int = 0x21;
    let version = with_parameter(c"server_version_num", |text| text.to_str().ok()?.parse().ok());
    let (Some(layout), None) = (version.and_then(Layout::of), SERVER.get()) else { return };
    // SAFETY: a new mapping is zeroed, and this one is never unmapped. The previous hooks are saved before any process can call ours.
    unsafe {
        let shared = mmap(null_mut(), size_of::<Common>(), READ_WRITE, SHARED_ANONYMOUS, -1, 0);
        if shared as isize == -1 {
            return;
        }
        SERVER.get_or_init(|| Server {
            layout,
            common: &*shared.cast::<Common>(),
            authentication: ClientAuthentication_hook,
            utility: ProcessUtility_hook,
            emit_log: emit_log_hook,
        });
        ClientAuthentication_hook = Some(on_authentication::<H>);
        ProcessUtility_hook = Some(on_utility::<H>);
        emit_log_hook = Some(on_log);
    }
    RegisterXactCallback(on_transaction::<H>, null_mut());
    CacheRegisterSyscacheCallback(0, on_cache_reset::<H>, 0);
    H::server_starts();
}

/// `SIGCHLD` is the last signal that `BackgroundWorkerMain` sets up, just before `InitProcess`. Every hook comes too late: only
/// for a worker that connects to a database, and when it has locks and signal handlers of its own.
pub(crate) fn on_sigaction<H: Hooks>(signal: c_int, new: *const Action, old: *mut Action) -> c_int {
    const CHILD: c_int = 17;
    static HAS_STARTED: AtomicBool = AtomicBool::new(false);
    // SAFETY: it is null or this process's own copy, which lasts.
    if let Some(worker) = unsafe { MyBgworkerEntry.load(Relaxed).as_ref() }
        && signal == CHILD
        && SERVER.get().is_some()
        && !HAS_STARTED.swap(true, Relaxed)
    {
        H::worker_starts(worker);
    }
    // SAFETY: the arguments are passed on unchanged.
    unsafe { __sigaction(signal, new, old) }
}

/// Each new slot begins as a directory (`CreateSlotOnDisk`).
pub(crate) fn on_mkdir<H: Hooks>(path: *const c_char, mode: u32) -> c_int {
    const WORKING_DIRECTORY: c_int = -100;
    // SAFETY: the caller passes a string.
    let text = unsafe { CStr::from_ptr(path) }.to_str().unwrap_or_default();
    if let Some(name) = text.strip_prefix("pg_replslot/").and_then(|rest| rest.strip_suffix(".tmp"))
        && SOCKET.get().is_some()
    {
        H::creates_slot(name);
    }
    // SAFETY: the arguments are passed on unchanged.
    unsafe { mkdirat(WORKING_DIRECTORY, path, mode) }
}

extern "C" fn on_transaction<H: Hooks>(event: c_int, _: Opaque) {
    // `XactEvent`: commit, abort and prepare; pre-commit and pre-prepare. Only a transaction with an ID writes a commit record.
    match event {
        0 | 2 | 4 => H::transaction(TransactionEvent::Ended),
        5 | 7 if GetTopTransactionIdIfAny() != 0 => H::transaction(TransactionEvent::Commits),
        _ => {}
    }
}

/// The second step of a two-phase commit has no callback. `object_access_hook` slows all statements, so few sessions get it.
extern "C" fn on_utility<H: Hooks>(
    statement: Opaque,
    text: Opaque,
    is_read_only: bool,
    context: c_int,
    parameters: Opaque,
    environment: Opaque,
    receiver: Opaque,
    completion: Opaque,
) {
    const TOP_LEVEL: c_int = 0;
    const SUBCOMMAND: c_int = 3;
    let tag = command_tag(statement);
    if context != SUBCOMMAND && !text.is_null() && !creating_extension.load(Relaxed) {
        H::utility(Statement { tag, is_nested: context != TOP_LEVEL, text: text.cast_const().cast() });
    }
    if tag == c"COMMIT PREPARED" || tag == c"ROLLBACK PREPARED" {
        H::transaction(TransactionEvent::Commits);
    } else if tag == c"CREATE DATABASE" {
        // SAFETY: the previous hook is saved before ours can be called.
        OBJECT_ACCESS.get_or_init(|| unsafe { (&raw mut object_access_hook).replace(Some(on_object_access::<H>)) });
    }
    let next: unsafe extern "C" fn(_, _, _, _, _, _, _, _) = server().utility.map_or(standard_ProcessUtility, |it| it);
    // SAFETY: the arguments are passed on unchanged.
    unsafe { next(statement, text, is_read_only, context, parameters, environment, receiver, completion) }
}

extern "C" fn on_object_access<H: Hooks>(access: c_int, catalog: u32, object: u32, part: c_int, argument: Opaque) {
    const POST_CREATE: c_int = 0;
    const PG_DATABASE: u32 = 1262;
    if let Some(Some(next)) = OBJECT_ACCESS.get() {
        next(access, catalog, object, part, argument);
    }
    if (access, catalog) == (POST_CREATE, PG_DATABASE) {
        H::database_created(object);
    }
}

/// `pg_logical_slot_get_changes` and its variants reset the catalog caches while they hold their slot. Unlike `object_access_hook`,
/// this costs other statements nothing.
extern "C" fn on_cache_reset<H: Hooks>(_: usize, _: c_int, _: u32) {
    if holds_slot() && SOCKET.get().is_some() && !is_walsender() {
        H::decodes();
    }
}

extern "C" fn on_authentication<H: Hooks>(port: Opaque, status: c_int) {
    if let Some(next) = server().authentication {
        next(port, status);
    }
    if status != 0 || is_walsender() && !am_db_walsender.load(Relaxed) {
        return;
    }
    // SAFETY: it always points to a table of methods, and the replacement is static.
    unsafe {
        let socket = *SOCKET.get_or_init(|| *PqCommMethods);
        PqCommMethods = INTERCEPTED.get_or_init(|| Output {
            flush: on_flush::<H>,
            put_message: on_message::<H>,
            put_message_noblock: on_change::<H>,
            ..socket
        });
    }
}

/// While the statements of errors are not logged, neither are the values in them; near a password they never are. The client gets
/// the same report afterwards, so an abridged one takes its place for the log only.
extern "C" fn on_log(report: *mut Report) {
    const LOG: c_int = 15;
    const FATAL: c_int = 22;
    // SAFETY: it is the report that PostgreSQL is emitting.
    let whole = unsafe { *report };
    // SAFETY: its texts are null or strings, which outlive this call.
    let text = |text: *const c_char| if text.is_null() { &[][..] } else { unsafe { CStr::from_ptr(text) }.to_bytes() };
    // `unpack_sql_state`.
    let state = [0, 6, 12, 18, 24].map(|shift: u32| b'0' + ((whole.state >> shift).to_le_bytes()[0] & 0x3F));
    let entry = Entry {
        in_database: MyDatabaseId.load(Relaxed) != 0,
        is_log: whole.level == LOG,
        state: &state,
        function: text(whole.function),
        format: text(whole.format),
        message: text(whole.message),
        context: text(whole.context),
    };
    if entry.is_own_session(is_local_owner) {
        // SAFETY: as above. A hook may keep a report from the server log.
        unsafe { (*report).outputs[0] = false };
        return;
    }
    let statement = text(debug_query_string.load(Relaxed).cast_const());
    // What `log_statement` and `log_min_duration_statement` log ends with the statement.
    let before_statement =
        entry.message.strip_suffix(statement).filter(|_| entry.is_log && mentions_password(statement));
    let omits_values = log_min_error_statement.load(Relaxed) > FATAL;
    let has_password = || {
        let parts = [whole.detail, whole.log_detail, whole.context, whole.internal_query].map(text);
        parts.into_iter().chain((!whole.hides_statement).then_some(statement)).any(mentions_password)
    };
    let Some(logged) = entry.logged().filter(|_| omits_values || before_statement.is_some() || has_password()) else {
        if let Some(next) = server().emit_log {
            next(report);
        }
        return;
    };
    let message = Line::new(|out| match (before_statement, logged.instead) {
        (Some(start), _) => out.write_all(start).and_then(|()| sql(statement).write_without_constants(out)),
        (None, Some(instead)) => {
            let parts: [&[u8]; 4] = [instead, b" (SQLSTATE ", &state, b", values omitted)"];
            parts.into_iter().try_for_each(|part| out.write_all(part))
        }
        (None, None) => Ok(()),
    });
    // After a syntax error it is unknown where the constants are.
    let hides_statement = omits_values || whole.hides_statement || statement.is_empty() || state == *b"42601";
    let shown = Line::new(|out| if hides_statement { Ok(()) } else { sql(statement).write_without_constants(out) });
    let only_if = |is_logged: bool, text: *const c_char| if is_logged { text } else { null() };
    let abridged = Report {
        outputs: [true, false],
        hides_statement,
        message: if message.text().is_empty() { whole.message } else { message.text().as_ptr() },
        detail: only_if(logged.details, whole.detail),
        log_detail: only_if(logged.log_detail, whole.log_detail),
        hint: only_if(logged.details, whole.hint),
        // The end of a string is terminated like the whole.
        context: only_if(!logged.context.is_empty(), logged.context.as_ptr().cast()),
        internal_query: null(),
        ..whole
    };
    // SAFETY: the nested call reads the same report, and frees nothing. PostgreSQL gets its own pointers back.
    unsafe {
        let hook = std::ptr::replace(&raw mut emit_log_hook, server().emit_log);
        let query = debug_query_string.swap(shown.text().as_ptr().cast_mut(), Relaxed);
        *report = abridged;
        EmitErrorReport();
        debug_query_string.store(query, Relaxed);
        *report = Report { outputs: [false, whole.outputs[1]], ..whole };
        emit_log_hook = hook;
    }
}

extern "C" fn on_flush<H: Hooks>() -> c_int {
    if H::flush() && flush() { 0 } else { EOF }
}

extern "C" fn on_message<H: Hooks>(kind: u8, body: *const u8, length: usize) -> c_int {
    // SAFETY: the caller passes `length` bytes; only an empty message can have no pointer.
    let bytes = if length == 0 { &[] } else { unsafe { std::slice::from_raw_parts(body, length) } };
    SOCKET.get().filter(|_| H::message(kind, bytes)).map_or(EOF, |socket| (socket.put_message)(kind, body, length))
}

extern "C" fn on_change<H: Hooks>(kind: u8, body: *const u8, length: usize) {
    let Some(socket) = SOCKET.get().filter(|_| H::change()) else { return };
    // SAFETY: both tables are static. The function buffers the message through this table, where it would count as an answer.
    unsafe {
        let intercepted = std::ptr::replace(&raw mut PqCommMethods, socket);
        (socket.put_message_noblock)(kind, body, length);
        PqCommMethods = intercepted;
    }
}

/// Whether this process copies the primary's logical slots, for which it connects to that.
pub(crate) fn is_slot_sync_worker() -> bool {
    // SAFETY: the descriptions are constant strings.
    unsafe { CStr::from_ptr(GetBackendTypeDesc(MyBackendType.load(Relaxed))) == c"slotsync worker" }
}

/// Installs a seccomp filter, which lasts and which child processes inherit.
pub(crate) fn filter_system_calls(instructions: &[Instruction]) -> std::io::Result<()> {
    const SET_SECCOMP: c_int = 22;
    const SET_NO_NEW_PRIVS: c_int = 38;
    const MODE_FILTER: u64 = 2;
    let length = instructions.len().try_into().map_err(std::io::Error::other)?;
    let filter = Filter { length, instructions: instructions.as_ptr() };
    // SAFETY: the arguments have the width of `unsigned long`, and the kernel copies the filter.
    let is_set = unsafe {
        prctl(SET_NO_NEW_PRIVS, 1_u64, 0_u64, 0_u64, 0_u64) == 0
            && prctl(SET_SECCOMP, MODE_FILTER, &raw const filter) == 0
    };
    if is_set { Ok(()) } else { Err(std::io::Error::last_os_error()) }
}

/// Ends this process as a fatal error does: PostgreSQL cleans up in `atexit`.
pub(crate) fn exit(why: &str) -> ! {
    let _ = writeln!(std::io::stderr(), "FATAL:  {why}");
    std::process::exit(1)
}

/// Runs `query` with `oid` as its parameter, and then the statements that it returns, both as the bootstrap superuser. The settings
/// last until the transaction ends, and an abort restores the user.
pub(crate) fn execute_generated(query: Text, oid: u32) {
    const SUPERUSER: u32 = 10;
    const LOCAL_AND_RESTRICTED: c_int = 0x3;
    const OID_TYPE: u32 = 26;
    // SAFETY: each text is a string, and there is one parameter.
    let execute = |sql| unsafe { SPI_execute_with_args(sql, 1, &OID_TYPE, &oid.into(), null(), false, 0) };
    let (mut user, mut context) = (0, 0);
    GetUserIdAndSecContext(&mut user, &mut context);
    SetUserIdAndSecContext(SUPERUSER, context | LOCAL_AND_RESTRICTED);
    SPI_connect();
    execute(c"SET LOCAL search_path = pg_catalog, pg_temp; SET LOCAL jit = off".as_ptr());
    execute(query.0);
    // SAFETY: it is null or the query's result. That and its values last until `SPI_finish`.
    let statements = unsafe {
        let result = SPI_tuptable.load(Relaxed).as_ref().filter(|result| result.count > 0);
        result.map_or(null(), |result| SPI_getvalue(*result.tuples, result.description, 1))
    };
    if !statements.is_null() {
        execute(statements);
    }
    SPI_finish();
    SetUserIdAndSecContext(user, context);
}

/// Aborts the transaction because a file of the installer is unreadable.
pub(crate) fn fail_unreadable(why: Text) {
    const ERROR: c_int = 21;
    // SAFETY: this is `elog`, whose format takes one string.
    unsafe {
        errstart(ERROR, null());
        errmsg_internal(c"pgha cannot read %s; run pgha-install to repair the file".as_ptr(), why.0);
        errfinish(c"pgha".as_ptr(), 0, c"pgha".as_ptr());
    }
}

/// Writes a statement to the server log only.
pub(crate) fn log_ddl(statement: &CStr) {
    const LOG_SERVER_ONLY: c_int = 16;
    // SAFETY: this is `ereport`, whose format takes one string.
    unsafe {
        if errstart(LOG_SERVER_ONLY, null()) {
            errmsg_internal(c"DDL: %s".as_ptr(), statement.as_ptr());
            errhidestmt(true);
            errhidecontext(true);
            errfinish(c"pgha".as_ptr(), 0, c"pgha".as_ptr());
        }
    }
}

pub(crate) fn logs_ddl() -> bool {
    LOGS_DDL.load(Relaxed)
}

/// It differs for each message of the client: the time of its arrival.
pub(crate) fn statement_id() -> u64 {
    GetCurrentStatementStartTimestamp().cast_unsigned()
}

/// Sends the buffer.
pub(crate) fn flush() -> bool {
    SOCKET.get().is_some_and(|socket| (socket.flush)() == 0)
}

/// Ends the session at its next check for interrupts, as a failed write does.
pub(crate) fn lose_client() {
    ClientConnectionLost.store(1, SeqCst);
    InterruptPending.store(1, SeqCst);
}

/// Puts [`Hooks::signal`] before this process's handlers, once. Processes install theirs before their first transaction.
pub(crate) fn intercept_signals<H: Hooks>() {
    const WITH_INFO: c_int = 0x4;
    for signal in Signal::ALL.into_iter().filter(|signal| HANDLERS[*signal as usize].get().is_none()) {
        let mut action = Action::default();
        // SAFETY: the structure is the C library's. A value above `SIG_IGN` is a function, whose type `SA_SIGINFO` tells.
        unsafe {
            __sigaction(signal.number(), null(), &raw mut action);
            if action.handler > 1 {
                HANDLERS[signal as usize].get_or_init(|| match action.flags & WITH_INFO {
                    0 => Handler::Plain(transmute::<usize, extern "C" fn(c_int)>(action.handler)),
                    _ => {
                        Handler::WithInfo(transmute::<usize, extern "C" fn(c_int, &SignalInfo, Opaque)>(action.handler))
                    }
                });
                action.handler = on_signal::<H> as *const () as usize;
                action.flags |= WITH_INFO;
                __sigaction(signal.number(), &raw const action, null_mut());
            }
        }
    }
}

extern "C" fn on_signal<H: Hooks>(number: c_int, info: &SignalInfo, context: Opaque) {
    let signal = if number == Signal::Cancel.number() { Signal::Cancel } else { Signal::Terminate };
    let is_shutdown = signal == Signal::Terminate && info.sender == PostmasterPid.load(Relaxed) && is_stopping();
    match HANDLERS[signal as usize].get().filter(|_| H::signal(signal, is_shutdown)) {
        Some(Handler::Plain(handler)) => handler(number),
        Some(Handler::WithInfo(handler)) => handler(number, info, context),
        None => {}
    }
}

/// The postmaster also terminates single background workers on request. Before a shutdown it updates its PID file.
fn is_stopping() -> bool {
    if MyBgworkerEntry.load(Relaxed).is_null() {
        return true;
    }
    // This runs in a signal handler, so it allocates nothing and preserves `errno`.
    let (errno, mut text) = (__errno_location().load(Relaxed), [0; 4096]);
    let length = File::open("postmaster.pid").and_then(|mut file| file.read(&mut text));
    __errno_location().store(errno, Relaxed);
    !length.is_ok_and(|length| text[..length].trim_ascii_end().ends_with(b"ready"))
}

/// With signals blocked, waits for a reload of the configuration after which `is_over` holds. Returns `false` if this process must
/// exit instead.
pub(crate) fn await_reload(is_over: impl Fn() -> bool) -> bool {
    const RELOAD: c_int = 1;
    /// Between two checks of the postmaster, in seconds and nanoseconds.
    const INTERVAL: [i64; 2] = [0, 50_000_000];
    let (mut signals, terminate) = ([0; 16], Signal::Terminate.number());
    signals[0] = 1 << (RELOAD - 1) | 1 << (terminate - 1);
    loop {
        match sigtimedwait(&signals, None, &INTERVAL) {
            RELOAD if is_over() => break,
            signal if signal == terminate || !PostmasterIsAliveInternal() => return false,
            _ => {}
        }
    }
    // It stays pending for the handler that this process installs later.
    raise(RELOAD);
    true
}

/// Sends a signal to this process.
pub(crate) fn deliver(signal: Signal) {
    raise(signal.number());
}

/// `CHECK_FOR_INTERRUPTS`: it does not return after a cancel or a termination.
pub(crate) fn check_for_interrupts() {
    if InterruptPending.load(SeqCst) != 0 {
        ProcessInterrupts();
    }
}

/// In a subscription's worker, puts [`Hooks::feedback`] before `walrcv_send`, once. A worker has a transaction before it connects.
pub(crate) fn intercept_feedback<H: Hooks>() {
    let functions = WalReceiverFunctions.load(Relaxed);
    if !functions.is_null() && IsLogicalWorker() {
        // SAFETY: the table is a writable static of libpqwalreceiver, and the layout has the place of this function.
        SEND_FEEDBACK.get_or_init(|| unsafe { functions.add(server().layout.send_feedback).replace(on_feedback::<H>) });
    }
}

extern "C" fn on_feedback<H: Hooks>(connection: Opaque, message: *const u8, length: c_int) {
    if let Some(send) = SEND_FEEDBACK.get().filter(|_| H::feedback()) {
        send(connection, message, length);
    }
}

/// Defines a parameter that can only be shown by name.
pub(crate) fn define_parameter(name: &'static CStr, value: &'static CStr) {
    const INTERNAL: c_int = 0;
    let variable: &'static mut *mut c_char = Box::leak(Box::new(null_mut()));
    let (description, none) = (c"Shows the revision of pgha's library.".as_ptr(), null_mut());
    let (name, value) = (name.as_ptr(), value.as_ptr());
    // SAFETY: the strings and the variable are static, and the hooks are optional.
    unsafe {
        DefineCustomStringVariable(name, description, null(), variable, value, INTERNAL, NO_SHOW_ALL, none, none, none);
    }
}

/// Defines `pgha.log_ddl`. Like `log_statement`, only a superuser can set it.
pub(crate) fn define_log_ddl() {
    const SUPERUSER: c_int = 5;
    let (name, description) = (c"pgha.log_ddl".as_ptr(), c"Logs DDL statements without their constants.".as_ptr());
    let (variable, none) = (LOGS_DDL.as_ptr(), null_mut());
    // SAFETY: the strings and the variable are static, and the hooks are optional.
    unsafe {
        DefineCustomBoolVariable(name, description, null(), variable, true, SUPERUSER, NO_SHOW_ALL, none, none, none);
    }
}

fn with_parameter<T>(name: &CStr, read: impl FnOnce(&CStr) -> Option<T>) -> Option<T> {
    // SAFETY: the result is null or a string, which is valid until the next call.
    unsafe {
        let value = GetConfigOption(name.as_ptr(), true, false);
        if value.is_null() { None } else { read(CStr::from_ptr(value)) }
    }
}

pub(crate) fn has_setting(name: &CStr, value: &[u8]) -> bool {
    with_parameter(name, |actual| Some(actual.to_bytes() == value)) == Some(true)
}

pub(crate) fn copy_setting(name: &CStr) -> Option<Text> {
    with_parameter(name, |value| Some(Text::new(value.to_bytes())))
}

pub(crate) fn restore_setting(name: &CStr, value: Text) {
    // SAFETY: a text is a string.
    if !has_setting(name, unsafe { CStr::from_ptr(value.0) }.to_bytes()) {
        set(name, value.0);
    }
}

/// `SET`, or `RESET` without a value. Outside a transaction it takes effect at once.
fn set(name: &CStr, value: *const c_char) {
    const USERSET: c_int = 6;
    const SESSION: c_int = 13;
    // SAFETY: the callers pass null or a string.
    unsafe { SetConfigOption(name.as_ptr(), value, USERSET, SESSION) }
}

/// Sends `ParameterStatus` for what has changed.
pub(crate) fn report_settings() {
    ReportChangedGUCOptions();
}

/// The part of `DISCARD ALL` that needs no transaction, as PostgreSQL shows when it closes a portal or reloads its configuration.
pub(crate) fn discard_in_memory(with_statements: bool) {
    const ADVISORY_LOCKS: u16 = 2;
    static DEFAULT_ROLES: AtomicU64 = AtomicU64::new(0);
    let roles = || u64::from(GetSessionUserId()) << 32 | u64::from(GetCurrentRoleId());
    PortalHashTableDeleteAll();
    if roles() != DEFAULT_ROLES.load(Relaxed) {
        // It resets `role` too.
        set(c"session_authorization", null());
        DEFAULT_ROLES.store(roles(), Relaxed);
    }
    ResetAllOptions();
    if with_statements {
        DropAllPreparedStatements();
    }
    LockReleaseAll(ADVISORY_LOCKS, true);
    // A plan has the values of literals and of `IMMUTABLE` functions, which can depend on who made it, and when.
    ResetPlanCache();
    ResetSequenceCaches();
}

/// Between two transactions: `UNLISTEN *`, `DISCARD TEMP`, and optionally `DEALLOCATE` for each statement of a `PREPARE`.
pub(crate) fn discard_in_transaction(with_sql_statements: bool) {
    let memory = CurrentMemoryContext.load(Relaxed);
    StartTransactionCommand();
    // SAFETY: it is the snapshot of this transaction.
    unsafe { PushActiveSnapshot(GetTransactionSnapshot()) };
    if with_sql_statements {
        SPI_connect();
        // SAFETY: the query is a string. It succeeds or does not return, and its result lasts until `SPI_finish`.
        unsafe {
            SPI_execute(c"SELECT name FROM pg_catalog.pg_prepared_statements WHERE from_sql".as_ptr(), true, 0);
            let result = &*SPI_tuptable.load(Relaxed);
            for row in (0..).zip(0..result.count).map(|(index, _)| *result.tuples.add(index)) {
                DropPreparedStatement(SPI_getvalue(row, result.description, 1), true);
            }
        }
        SPI_finish();
    }
    Async_UnlistenAll();
    ResetTempTableNamespace();
    PopActiveSnapshot();
    CommitTransactionCommand();
    CurrentMemoryContext.store(memory, Relaxed);
}

pub(crate) fn has_temporary_schema() -> bool {
    let (mut schema, mut toast_schema) = (0, 0);
    GetTempNamespaceState(&mut schema, &mut toast_schema);
    schema != 0
}

/// A cancel request that arrives meanwhile stays pending, and an idle session then drops it.
pub(crate) fn without_cancel(work: impl FnOnce() + Copy) {
    QueryCancelHoldoffCount.fetch_add(1, SeqCst);
    work();
    QueryCancelHoldoffCount.fetch_sub(1, SeqCst);
}

/// Reads the client's current query.
pub(crate) fn with_query<T>(read: impl FnOnce(&str) -> Option<T>) -> Option<T> {
    let query = debug_query_string.load(Relaxed);
    // SAFETY: it is null or a string that outlives this call.
    if query.is_null() { None } else { read(unsafe { CStr::from_ptr(query) }.to_str().ok()?) }
}

/// The memory context of the statement that was prepared last. Its identifier is the statement's text.
fn newest_statement<'a>() -> Option<&'a Memory> {
    // SAFETY: the links are null or lead to contexts, whose names are constant strings.
    unsafe {
        let newest = (*CacheMemoryContext.load(Relaxed)).newest_child.as_ref();
        std::iter::successors(newest, |it| it.older.as_ref()).find(|it| CStr::from_ptr(it.name) == c"CachedPlanSource")
    }
}

fn with_source(text: *const c_char, read: impl FnOnce(Source<'_>)) {
    if !text.is_null() {
        // SAFETY: the callers pass the text of a statement that outlives this call.
        read(Source(unsafe { CStr::from_ptr(text) }));
    }
}

/// After a `Parse` message: reads the statement's own copy of its text.
pub(crate) fn with_newest_statement(read: impl FnOnce(Source<'_>)) {
    with_source(newest_statement().map_or(null(), |it| it.identifier.cast_const()), read);
}

/// During a `Bind` message: reads the statement's own copy of its text.
pub(crate) fn with_current_statement(read: impl FnOnce(Source<'_>)) {
    with_source(debug_query_string.load(Relaxed), read);
}

/// Has this process call `analyzed` after each parse analysis.
pub(crate) fn intercept_analysis(analyzed: fn(Source<'_>, Query)) {
    type Chain = (Option<Analysis>, fn(Source<'_>, Query));
    static CHAIN: OnceLock<Chain> = OnceLock::new();
    /// The second word of `ParseState` is the text.
    extern "C" fn on_analysis(parser: &[*const c_char; 2], query: Query, jumble: Opaque) {
        let Some((previous, analyzed)) = CHAIN.get() else { return };
        if let Some(previous) = previous {
            previous(parser, query, jumble);
        }
        with_source(parser[1], |source| analyzed(source, query));
    }
    // SAFETY: the previous hook is saved, once.
    CHAIN.get_or_init(|| unsafe { ((&raw mut post_parse_analyze_hook).replace(Some(on_analysis)), analyzed) });
}

pub(crate) fn client_encoding() -> Encoding {
    Encoding(pg_get_client_encoding())
}

/// Whether PostgreSQL converts the client's texts to another encoding.
pub(crate) fn converts_text() -> bool {
    let probe = c"a".as_ptr();
    // SAFETY: the string has that length.
    unsafe { pg_client_to_server(probe, 1) != probe }
}

/// After a `Parse` message: whether it was of the unnamed statement. PostgreSQL shows that only in the names of its memory contexts.
pub(crate) fn follow_unnamed_statement() -> bool {
    extern "C" fn forget(_: Opaque) {
        UNNAMED.store(null_mut(), Relaxed);
    }
    static ON_DROP: MemoryCallback =
        MemoryCallback { function: forget, argument_and_next: [const { AtomicPtr::new(null_mut()) }; 2] };
    // SAFETY: the links are null or lead to contexts, whose names are constant strings. No other context has the callback while
    // `UNNAMED` is null.
    unsafe {
        let is_named = |it: &Memory| CStr::from_ptr(it.name) == c"unnamed prepared statement";
        let is_unnamed = |it: &&Memory| it.newest_child.as_ref().is_some_and(is_named);
        let Some(statement) = newest_statement().filter(is_unnamed) else { return false };
        if UNNAMED.swap(statement.identifier, Relaxed).is_null() {
            MemoryContextRegisterResetCallback(statement, &ON_DROP);
        }
        true
    }
}

/// After the `Parse` of a statement named `prefix` and a number: has it fail once PostgreSQL would infer other parameter types.
///
/// Only the message has the name and the declared types. It is out of reach if PostgreSQL has converted the text's encoding.
pub(crate) fn guard_parameter_types(prefix: &[u8]) {
    if converts_text() {
        return;
    }
    let text = debug_query_string.load(Relaxed).cast_const();
    // SAFETY: an unconverted text is in the message, after the name and before the declared types, of which the statement has at
    // least as many. The search for the name ends in the header of that allocation at the latest.
    unsafe {
        let before = |distance: usize| text.cast::<u8>().sub(distance);
        let digits = (2..22).take_while(|at| (*before(*at)).is_ascii_digit()).count();
        if !prefix.iter().rev().zip(digits + 2..).all(|(byte, at)| *before(at) == *byte) {
            return;
        }
        let Some(prepared) = FetchPreparedStatement(before(prefix.len() + digits + 1), false) else { return };
        let parameters = &mut *prepared.source.add(server().layout.parameters).cast::<Parameters>();
        let Ok(count @ 1..) = usize::try_from(parameters.count) else { return };
        let list = text.add(CStr::from_ptr(text).count_bytes() + 1).cast::<[u8; 2]>();
        let declared = std::slice::from_raw_parts(list.add(1).cast::<[u8; 4]>(), u16::from_be_bytes(*list).into());
        // The declared types follow the inferred ones, and are freed with them.
        parameters.types = repalloc(parameters.types, 2 * count * size_of::<u32>());
        for index in 0..count {
            *parameters.types.add(count + index) = declared.get(index).copied().map_or(0, u32::from_be_bytes);
        }
        parameters.setup = Some(on_reanalysis);
        parameters.argument = prepared.source;
    }
}

/// PostgreSQL analyzes a guarded statement again. It would keep `real` for a column that is now `double precision`, and lose digits.
extern "C" fn on_reanalysis(parser: Opaque, source: *mut Opaque) {
    // SAFETY: `guard_parameter_types` has set up the source. The analysis changes only the copies, and needs no further parameter.
    unsafe {
        let parameters = &*source.add(server().layout.parameters).cast::<Parameters>();
        let length = parameters.count.cast_unsigned() as usize;
        let (mut types, mut count) = (palloc(length * size_of::<u32>()), parameters.count);
        types.copy_from(parameters.types.add(length), length);
        parse_analyze_varparams(copyObjectImpl(*source.add(1)), parameters.text, &mut types, &mut count, null_mut());
        if (0..length).any(|index| *types.add(index) != *parameters.types.add(index)) {
            fail_statement(OTHER_PARAMETER_TYPE);
        }
        setup_parse_fixed_parameters(parser, parameters.types, parameters.count);
    }
}

/// During a `Bind` message: whether it is of the statement that [`follow_unnamed_statement`] has found.
pub(crate) fn binds_unnamed_statement() -> bool {
    debug_query_string.load(Relaxed) == UNNAMED.load(Relaxed)
}

/// Aborts the transaction with PostgreSQL's own error.
pub(crate) fn fail_without_unnamed_statement() {
    /// `MAKE_SQLSTATE` of 26000.
    const UNDEFINED_STATEMENT: c_int = 2 | 6 << 6;
    fail(UNDEFINED_STATEMENT, c"unnamed prepared statement does not exist", c"pgha");
}

/// Like PostgreSQL's error for a changed result type, which drivers recognize by its state and its function.
pub(crate) fn fail_statement(message: &'static CStr) {
    /// `MAKE_SQLSTATE` of 0A000.
    const NOT_SUPPORTED: c_int = 17 << 6;
    fail(NOT_SUPPORTED, message, c"RevalidateCachedQuery");
}

fn fail(state: c_int, message: &CStr, function: &'static CStr) {
    const ERROR: c_int = 21;
    // SAFETY: this is `ereport`, with a format that takes a string.
    unsafe {
        errstart(ERROR, null());
        errcode(state);
        errmsg_internal(c"%s".as_ptr(), message.as_ptr());
        errfinish(c"pgha".as_ptr(), 0, function.as_ptr());
    }
}

pub(crate) fn is_session_role(role: &OsStr) -> bool {
    has_setting(c"session_authorization", role.as_bytes())
}

pub(crate) fn is_binary_upgrade() -> bool {
    IsBinaryUpgrade.load(Relaxed)
}

/// Whether the client is a process of the server's own user, on the Unix socket. Other sockets report no user.
pub(crate) fn is_local_owner() -> bool {
    const SOL_SOCKET: c_int = 1;
    const SO_PEERCRED: c_int = 17;
    let (mut credentials, mut length) = ([u32::MAX; 3], 12);
    // SAFETY: it is null or a `Port`, which begins with its socket. The length is that of `struct ucred`.
    unsafe {
        if let Some(socket) = MyProcPort.load(Relaxed).as_ref() {
            getsockopt(*socket, SOL_SOCKET, SO_PEERCRED, &mut credentials, &mut length);
        }
    }
    credentials[1] == geteuid()
}

pub(crate) fn common() -> &'static Common {
    server().common
}

/// It raises an error during recovery.
pub(crate) fn consume_oid() {
    GetNewObjectId();
}

fn senders() -> &'static Senders {
    // SAFETY: shared memory is set up before `start`, and mapped until the process exits.
    unsafe { &*WalSndCtl.load(Relaxed) }
}

/// Whether the checkpointer has announced that there are synchronous standbys.
pub(crate) fn commits_wait() -> bool {
    senders().status.load(SeqCst) & server().layout.commits_wait != 0
}

/// The position that the synchronous standbys have flushed.
pub(crate) fn confirmed() -> Lsn {
    Lsn(senders().flushed.load(SeqCst))
}

/// Whether this process has a `synchronous_standby_names` that is neither empty nor outdated.
pub(crate) fn has_standby_names() -> bool {
    // SAFETY: a string parameter is null or a string.
    let first = unsafe { SyncRepStandbyNames.load(Relaxed).as_ref() };
    first.is_some_and(|first| *first != 0) && ConfigReloadPending.load(SeqCst) == 0
}

/// Whether `synchronous_commit` is above `local`.
pub(crate) fn wants_synchronous_commit() -> bool {
    synchronous_commit.load(Relaxed) > 1
}

pub(crate) fn is_in_recovery() -> bool {
    RecoveryInProgress()
}

/// Whether the statement continues after a commit.
pub(crate) fn is_in_procedure() -> bool {
    SPI_inside_nonatomic_context()
}

pub(crate) fn is_walsender() -> bool {
    am_walsender.load(Relaxed)
}

pub(crate) fn flushed() -> Lsn {
    GetFlushRecPtr(None)
}

/// Where the record begins that this walsender is decoding.
pub(crate) fn decoding_position() -> Lsn {
    // SAFETY: it is null or this process's own entry, whose position no other process writes.
    unsafe { MyWalSnd.load(Relaxed).as_ref() }.map_or(Lsn(u64::MAX), |sender| sender.sent)
}

pub(crate) fn holds_slot() -> bool {
    !MyReplicationSlot.load(Relaxed).is_null()
}

/// Whether a slot of this name exists, is logical, and is neither temporary nor still being created.
pub(crate) fn has_persistent_logical_slot(name: &str) -> bool {
    let state = std::fs::read(format!("pg_replslot/{name}/state")).unwrap_or_default();
    // `ReplicationSlotOnDisk` has a header of 16 bytes, and then the name, the database and the persistency.
    state.get(80..88).is_some_and(|fields| fields[..4] != [0; 4] && fields[4..] == [0; 4])
}

/// The name of the slot that this process holds, if that is logical and neither temporary nor still being created.
pub(crate) fn persistent_logical_slot() -> Option<&'static CStr> {
    let slot = MyReplicationSlot.load(Relaxed);
    // SAFETY: it is null or points into shared memory, and only the holder of a slot changes these fields. The name is terminated.
    unsafe {
        let is_wanted = !slot.is_null() && (*slot).database != 0 && (*slot).persistency == 0;
        is_wanted.then(|| CStr::from_ptr((&raw const (*slot).name).cast()))
    }
}

/// Writes and flushes a record that means nothing to recovery or decoding. `None` if this process is in no state to write WAL.
pub(crate) fn flush_marker() -> Option<Lsn> {
    const NOOP: u8 = 0x20;
    /// It does not make `archive_timeout` or a checkpoint due.
    const UNIMPORTANT: u8 = 0x2;
    // Every lightweight lock holds interrupts.
    if InterruptHoldoffCount.load(SeqCst) != 0 || CritSectionCount.load(SeqCst) != 0 || must_exit() {
        return None;
    }
    // SAFETY: recovery has ended, and this process holds no lock that the insertion needs. The data is static.
    unsafe {
        XLogBeginInsert();
        XLogRegisterData(b"pgha".as_ptr(), 4);
        XLogSetRecordFlags(UNIMPORTANT);
        let end = XLogInsert(0, NOOP);
        XLogFlush(end);
        Some(end)
    }
}

/// Records that this process is reporting its exit. PostgreSQL has cleared its own flag by then.
pub(crate) fn note_exit() {
    IS_EXITING.store(true, SeqCst);
}

pub(crate) fn must_exit() -> bool {
    IS_EXITING.load(SeqCst) || ProcDiePending.load(SeqCst) != 0 || proc_exit_inprogress.load(SeqCst) || is_orphan()
}

/// The opposite of `PostmasterIsAlive`.
pub(crate) fn is_orphan() -> bool {
    postmaster_possibly_dead.load(SeqCst) != 0 && !PostmasterIsAliveInternal()
}

/// Sleeps with the wait event `Extension`.
pub(crate) fn sleep(duration: Duration) {
    const EXTENSION: u32 = 0x0700_0000;
    // SAFETY: it always points to this process's wait event, which others only read.
    let event = unsafe { AtomicU32::from_ptr(my_wait_event_info.load(Relaxed)) };
    let previous = event.swap(EXTENSION, Relaxed);
    std::thread::sleep(duration);
    event.store(previous, Relaxed);
}

pub(crate) fn uptime() -> Uptime {
    const BOOTTIME: c_int = 7;
    let mut time = [0; 2];
    clock_gettime(BOOTTIME, &mut time);
    Uptime((time[0] * 1000 + time[1] / 1_000_000).cast_unsigned())
}
