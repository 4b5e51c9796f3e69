//! Parses the command line, runs the verb and returns its exit code.

use std::io::Write as _;
use std::process::ExitCode;

use clap::Parser as _;
use tokio::runtime::Runtime;

use super::args::{Cli, Verb};
use super::exit::ExitStatus;
use super::{interrupt, prompt};
use crate::commands::{
    CommandError, Context, Options, check, destroy, install, reboot, remove, replace, restart, restore, rotate, status,
    upgrade,
};
use crate::engine::outcome::Outcome;
use crate::inventory::edit::Successor;

/// Runs `pgha-install` with the arguments of the process.
pub fn main() -> ExitCode {
    let cli = Cli::parse();
    let runtime = match Runtime::new() {
        Ok(runtime) => runtime,
        Err(error) => {
            let _closed = writeln!(std::io::stderr(), "error: cannot start the async runtime: {error}");
            return ExitStatus::Failed.into();
        }
    };
    let status = runtime.block_on(async {
        let context = Context::new(options(&cli), prompt::TERMINAL, interrupt::listen());
        match Box::pin(dispatch(&context, cli.verb.as_ref())).await {
            Ok(outcome) => ExitStatus::of(outcome, cli.check),
            Err(error) => {
                context.report(&error);
                ExitStatus::of_error(&error, cli.check)
            }
        }
    });
    // A password prompt or a DNS lookup may still be blocking a thread.
    runtime.shutdown_background();
    status.into()
}

fn options(cli: &Cli) -> Options {
    Options {
        inventory: cli.inventory().to_owned(),
        verb: cli.verb_name(),
        read_only: cli.plan || matches!(cli.verb, Some(Verb::Check { .. } | Verb::Status { .. })),
        assume_yes: cli.yes,
        json: cli.json,
        accept_host_key: cli.accept_host_key,
        sudo_password_file: cli.sudo_password_file.clone(),
        programs: cli.programs.clone(),
    }
}

async fn dispatch(context: &Context, verb: Option<&Verb>) -> Result<Outcome, CommandError> {
    match verb {
        None => install::run(context).await,
        Some(Verb::Check { .. }) => check::run(context).await,
        Some(Verb::Status { .. }) => status::run(context).await,
        Some(Verb::Restart { hosts, role, .. }) => restart::run(context, hosts, role).await,
        Some(Verb::Reboot { hosts, needed, .. }) => reboot::run(context, hosts, *needed).await,
        Some(Verb::Upgrade { hosts, .. }) => upgrade::run(context, hosts).await,
        Some(Verb::Remove { hosts, with_data, .. }) => remove::run(context, hosts, *with_data).await,
        Some(Verb::Replace { old, new, address, cluster_address, .. }) => {
            let (address, cluster_address) = (address.clone(), cluster_address.clone());
            replace::run(context, old, &Successor { name: new.clone(), address, cluster_address }).await
        }
        Some(Verb::Destroy { name, with_data, .. }) => destroy::run(context, name.as_deref(), *with_data).await,
        Some(Verb::Rotate { host_keys: true, .. }) => rotate::host_keys(context).await,
        Some(Verb::Rotate { passwords, role, .. }) if *passwords || !role.is_empty() => {
            rotate::passwords(context, *passwords, role).await
        }
        Some(Verb::Rotate { announce, .. }) => rotate::ca(context, *announce).await,
        Some(Verb::Restore(arguments)) => match (arguments.request(), &arguments.copy, arguments.host.as_deref()) {
            (Some(request), Some(host), _) => restore::side_copy(context, &request, host).await,
            (Some(request), None, host) => restore::cluster(context, &request, host).await,
            (None, _, host) if arguments.test => restore::test(context, host).await,
            (None, _, host) => restore::remove_copies(context, host).await,
        },
    }
}
