//! Parses the command line, runs the verb and returns its exit code.

use std::io::Write as _;
use std::process::ExitCode;

use clap::{CommandFactory as _, FromArgMatches as _};
use pgha_inventory::edit::Successor;
use tokio::runtime::Runtime;

use super::args::{Cli, Verb};
use super::exit::ExitStatus;
use super::shared_flags::shown;
use super::{interrupt, prompt};
use crate::engine::command::context::{Context, Options};
use crate::engine::command::encrypted;
use crate::engine::command::error::CommandError;
use crate::engine::interrupt::Interrupt;
use crate::engine::outcome::Outcome;
use crate::host::runner;
use crate::operations::hosts::args::{DestroyArgs, RebootArgs, RemoveArgs, ReplaceArgs, RestartArgs};
use crate::operations::rotate::args::RotateArgs;
use crate::operations::site::args::SiteVerb;
use crate::operations::{
    adopt, check, ctl, drill, hosts, init, install, logs, major, monitoring, packages, reclaim, recover, report,
    restore, rotate, schema, site, status, validate,
};

/// Runs `pgha-install` with the arguments of the process. `version` is what `--version` prints.
pub fn main(version: &'static str) -> ExitCode {
    let matches = pgha_help::accepted(Cli::command().version(version), shown).get_matches();
    let cli = Cli::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
    if let Some(directory) = &cli.programs {
        runner::use_programs(directory);
    }
    let runtime = match Runtime::new() {
        Ok(runtime) => runtime,
        Err(error) => {
            let _closed = writeln!(std::io::stderr(), "error: cannot start the async runtime: {error}");
            return ExitStatus::Failed.into();
        }
    };
    let status = runtime.block_on(async {
        // These have no steps to finish, so Ctrl-C ends them at once.
        let interrupt = if matches!(cli.verb, Some(Verb::Ctl { .. } | Verb::Logs(_))) {
            Interrupt::default()
        } else {
            interrupt::listen()
        };
        let context = Context::new(options(&cli), prompt::TERMINAL, interrupt);
        let fail = |error| {
            context.report(&error);
            ExitStatus::of_error(&error, cli.check)
        };
        let has_secrets = !matches!(cli.verb_name(), "local" | "packages");
        let synchronize = || if has_secrets { encrypted::synchronize(&context) } else { Ok(()) };
        if let Err(error) = synchronize() {
            return fail(error);
        }
        let status =
            Box::pin(dispatch(&context, &cli, version)).await.map_or_else(fail, |it| ExitStatus::of(it, cli.check));
        // A failed run may have generated secrets too.
        if context.options.read_only { status } else { synchronize().map_or_else(fail, |()| status) }
    });
    // A password prompt or a DNS lookup may still be blocking a thread.
    runtime.shutdown_background();
    status.into()
}

fn options(cli: &Cli) -> Options {
    Options {
        inventory: cli.inventory().to_owned(),
        verb: cli.verb_name(),
        read_only: cli.plan
            || matches!(
                cli.verb,
                Some(
                    Verb::Check { .. }
                        | Verb::Status { .. }
                        | Verb::Validate { .. }
                        | Verb::Report(_)
                        | Verb::Site(SiteVerb::Status(_))
                )
            ),
        assume_yes: cli.yes,
        force: cli.force,
        applies_inventory: !matches!(cli.verb_name(), "restart" | "reboot" | "upgrade" | "destroy"),
        rolls_back: cli.rollback,
        recreates: cli.recreate,
        keeps_backups: match cli.verb {
            None => !cli.abandon_backups,
            Some(
                Verb::Remove(RemoveArgs { abandon_backups, .. }) | Verb::Replace(ReplaceArgs { abandon_backups, .. }),
            ) => !abandon_backups,
            Some(Verb::Recover(ref arguments)) => !arguments.abandon_backups,
            Some(_) => false,
        },
        acceptance: cli.acceptance(),
        json: cli.json,
        verbose: cli.verbose,
        accept_host_key: cli.accept_host_key,
        sudo_password_file: cli.sudo_password_file.clone(),
        programs: cli.programs.clone(),
    }
}

async fn dispatch(context: &Context, cli: &Cli, version: &str) -> Result<Outcome, CommandError> {
    match &cli.verb {
        None => install::run(context, cli.take_over_repository, cli.unpair).await,
        Some(Verb::Init(_)) if cli.json => Err(CommandError::usage("init prints no events; omit --json")),
        Some(Verb::Init(arguments)) if !arguments.from.is_empty() => {
            adopt::init::run::run(
                context,
                &arguments.request(),
                &arguments.from,
                arguments.from_port,
                &arguments.output,
            )
            .await
        }
        Some(Verb::Init(arguments)) => init::run::run(context, arguments.request(), &arguments.output).await,
        Some(Verb::Schema) => printed(schema::run()),
        Some(Verb::Generate(_) | Verb::Ctl { .. } | Verb::Report(_)) if cli.plan => {
            Err(CommandError::usage("this command has no plan; omit --plan"))
        }
        Some(Verb::Generate(generate)) => printed(generate.run(Cli::command(), shown)),
        Some(Verb::Validate { .. }) => validate::run(context),
        Some(Verb::Ctl { .. }) if cli.json => Err(CommandError::usage("put --json after the pghactl command")),
        Some(Verb::Ctl { command, .. }) => Box::pin(ctl::run(context, command)).await,
        Some(Verb::Logs(arguments)) => Box::pin(logs::command::run(context, arguments)).await,
        Some(Verb::Report(arguments)) => Box::pin(report::command::run(context, arguments, version)).await,
        Some(Verb::Check { .. }) => check::run(context).await,
        Some(Verb::Status { .. }) => status::run(context).await,
        Some(Verb::Monitoring(arguments)) => monitoring::run::run(context, &arguments.request()),
        Some(Verb::Packages(arguments)) => packages::run::run(context, arguments.request()).await,
        Some(Verb::Restart(RestartArgs { hosts, role, .. })) => hosts::restart::run(context, hosts, role).await,
        Some(Verb::Reboot(RebootArgs { hosts, needed, .. })) => hosts::reboot::run(context, hosts, *needed).await,
        Some(Verb::Upgrade { hosts, major, .. }) => match major.request() {
            Some(request) => major::run::run(context, &request).await,
            None => hosts::upgrade::run(context, hosts).await,
        },
        Some(Verb::Remove(RemoveArgs { hosts, with_data, .. })) => hosts::remove::run(context, hosts, *with_data).await,
        Some(Verb::Replace(ReplaceArgs { old, new, address, cluster_address, .. })) => {
            let (address, cluster_address) = (address.clone(), cluster_address.clone());
            hosts::replace::run(context, old, &Successor { name: new.clone(), address, cluster_address }).await
        }
        Some(Verb::Destroy(DestroyArgs { name, with_data, .. })) => {
            hosts::destroy::run(context, name.as_deref(), *with_data).await
        }
        Some(Verb::Rotate(RotateArgs { host_keys: true, .. })) => rotate::host_keys::run(context).await,
        Some(Verb::Rotate(RotateArgs { passwords, role, .. })) if *passwords || !role.is_empty() => {
            rotate::passwords::run(context, *passwords, role).await
        }
        Some(Verb::Rotate(RotateArgs { announce, .. })) => rotate::ca::run(context, *announce).await,
        Some(Verb::Reclaim(arguments)) => reclaim::command::run(context, &arguments.request()).await,
        Some(Verb::Recover(arguments)) if arguments.readmit => {
            recover::command::readmit(context, &arguments.hosts).await
        }
        Some(Verb::Recover(arguments)) => {
            recover::command::run(context, &arguments.hosts, arguments.candidate.as_deref(), arguments.unpair).await
        }
        Some(Verb::Site(SiteVerb::Status(_))) => site::status_command::run(context).await,
        Some(Verb::Site(SiteVerb::Switchover { .. })) => site::switchover_command::run(context).await,
        Some(Verb::Site(SiteVerb::Promote(_))) => site::promote_command::run(context).await,
        Some(Verb::Site(SiteVerb::Rejoin(_))) => site::rejoin_command::run(context).await,
        Some(Verb::Adopt(arguments)) => adopt::command::run(context, arguments.goal()).await,
        Some(Verb::Drill(arguments)) => {
            drill::command::run(context, arguments.request(), arguments.report.as_deref()).await
        }
        Some(Verb::Restore(arguments)) => Box::pin(restore::command::run(context, arguments)).await,
    }
}

/// A reader that has left is no failure.
fn printed(result: std::io::Result<()>) -> Result<Outcome, CommandError> {
    match result {
        Err(error) if error.kind() != std::io::ErrorKind::BrokenPipe => Err(CommandError::failed(error)),
        _ => Ok(Outcome::Done(0)),
    }
}
