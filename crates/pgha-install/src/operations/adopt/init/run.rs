//! Writes the translated inventory, and prints its notes and the next command.

use std::io::{self, Write as _};
use std::path::Path;

use pgha_inventory::{Environment, atomic_file};

use super::discover::Discovery;
use super::draft::Kind;
use super::translate::translate;
use crate::engine::command::context::Context;
use crate::engine::command::error::CommandError;
use crate::engine::outcome::Outcome;
use crate::gitignore;
use crate::operations::init::host::HostArgument;
use crate::operations::init::run::{as_argument, installed_schema, write};
use crate::operations::init::text::Request;

/// The inventory is written even if something blocks the adoption, but the command then fails.
pub(crate) async fn run(
    context: &Context,
    request: &Request<'_>,
    from: &[HostArgument],
    port: Option<u16>,
    path: &Path,
) -> Result<Outcome, CommandError> {
    let discovery = Discovery { context, request, path, port };
    let found = Box::pin(discovery.run(from)).await?;
    let environment = found.environment.clone();
    let translation = translate(request, found).map_err(CommandError::Failed)?;
    let schema = installed_schema().map(|path| format!("#:schema {path}\n")).unwrap_or_default();
    if !context.options.read_only && !path.exists() {
        write_environment(path, &environment)?;
    }
    let outcome = write(path, &format!("{schema}{}", translation.text), context.options.read_only)?;
    let is_blocked = translation.notes.0.contains_key(&Kind::Blocker);
    if !context.options.read_only {
        let first = if is_blocked { "Resolve what blocks the adoption" } else { "Review the file" };
        let _closed = writeln!(
            io::stdout(),
            "Wrote {}: {}{}\n{first}, then run (add --plan to preview):\n\n  pgha-install adopt {}",
            path.display(),
            translation.summary,
            translation.notes.render(""),
            as_argument(path)
        );
    }
    Ok(if is_blocked { Outcome::Failed } else { outcome })
}

/// Never replaces other content.
fn write_environment(inventory: &Path, environment: &Environment) -> Result<(), CommandError> {
    let (Some(file), text) = (&environment.file, environment.text()) else { return Ok(()) };
    if file.exists() && std::fs::read_to_string(file).ok().as_ref() != Some(&text) {
        let why = "already exists; remove it, or name another inventory with --output";
        return Err(CommandError::Failed(format!("{} {why}", file.display())));
    }
    atomic_file::private(file, text.as_bytes())
        .and_then(|()| gitignore::named_by(inventory, [file.as_path()].into_iter()))
        .map_err(|error| CommandError::Failed(format!("cannot write {}: {error}", file.display())))
}
