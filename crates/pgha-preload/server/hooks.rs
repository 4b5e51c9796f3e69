//! Connects PostgreSQL's hooks to the modules that handle them.

use crate::postgres::{self, Hooks, Signal, Statement, TransactionEvent, Worker};
use crate::{commit, ddl, environment, network, new_database, oids, output, phase, pooled, replication, slot, workers};

pub(crate) struct Library;

impl Hooks for Library {
    fn server_starts() {
        phase::begin();
        postgres::define_parameter(environment::PARAMETER, environment::REVISION);
        postgres::define_parameter(environment::POOLED_PARAMETER, environment::REVISION);
        postgres::define_log_ddl();
    }

    fn worker_starts(worker: &Worker) {
        workers::admit(worker);
    }

    fn transaction(event: TransactionEvent) {
        match event {
            TransactionEvent::Commits => {
                pooled::commits();
                commit::begin::<Self>();
            }
            TransactionEvent::Ended => {
                commit::end();
                network::isolate();
                postgres::intercept_feedback::<Self>();
            }
        }
    }

    fn signal(signal: Signal, is_shutdown: bool) -> bool {
        commit::admits(signal, is_shutdown)
    }

    fn utility(statement: Statement<'_>) {
        pooled::utility(statement.tag.to_bytes());
        ddl::log(statement);
        oids::skip();
    }

    fn database_created(database: u32) {
        new_database::restrict(database);
    }

    fn decodes() {
        output::decodes();
    }

    fn creates_slot(name: &str) {
        slot::note_creation(name);
    }

    fn message(kind: u8, body: &[u8]) -> bool {
        pooled::message(kind, body);
        output::admits_message(kind, body)
    }

    fn flush() -> bool {
        output::admits_flush()
    }

    fn change() -> bool {
        output::admits_change()
    }

    fn feedback() -> bool {
        replication::await_flushed().is_ok()
    }
}
