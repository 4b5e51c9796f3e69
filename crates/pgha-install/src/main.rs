//! The `pgha-install` binary.

#![forbid(unsafe_code)]

fn main() -> std::process::ExitCode {
    pgha_install::cli::main(env!("PGHA_VERSION"))
}
