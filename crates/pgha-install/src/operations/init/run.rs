//! Validates the new inventory, writes it, and prints the layout and the next command.

use std::fs::Permissions;
use std::io::{self, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use super::layout::Layout;
use super::text::{self, Request};
use super::version;
use crate::engine::command::context::Context;
use crate::engine::command::error::CommandError;
use crate::engine::outcome::Outcome;

/// With `--plan`, prints the inventory instead of writing it to `path`.
pub(crate) async fn run(context: &Context, mut request: Request<'_>, path: &Path) -> Result<Outcome, CommandError> {
    let (all, schema) = ([request.hosts, request.app_hosts].concat(), installed_schema());
    let layout = Layout::with_applications(&all, request.app_hosts.len());
    let mut text = text::render(&request, &layout, schema.as_deref());
    pgha_inventory::parse(&path.display().to_string(), &text).map_err(|report| {
        CommandError::Usage(format!("the arguments do not give a valid inventory; nothing was written\n\n{report}"))
    })?;
    let mut note = String::new();
    if request.postgres.is_none() {
        let (version, why) = version::detect(context, &pgha_inventory::load_without_files(path, &text)?).await?;
        request.postgres = Some(version);
        (text, note) = (text::render(&request, &layout, schema.as_deref()), format!("note: {why}\n"));
    }
    let outcome = write(path, &text, context.options.read_only)?;
    // The inventory is complete, whether or not anyone reads this.
    let _closed = if context.options.read_only {
        io::stderr().write_all(note.as_bytes())
    } else {
        let flag = if knows_all_keys(context, path, &text) { "" } else { " --accept-host-key" };
        io::stdout().write_all(summary(&request, &layout, path, &note, flag).as_bytes())
    };
    Ok(outcome)
}

fn knows_all_keys(context: &Context, path: &Path, text: &str) -> bool {
    let Ok(cluster) = pgha_inventory::load_without_files(path, text) else { return false };
    context.trust(&cluster).is_ok_and(|trust| cluster.hosts.iter().all(|host| version::has_known_key(host, &trust)))
}

pub(crate) fn write(path: &Path, text: &str, is_plan: bool) -> Result<Outcome, CommandError> {
    if is_plan {
        io::stdout().write_all(text.as_bytes()).map_err(CommandError::failed)?;
        return Ok(Outcome::Planned(1));
    }
    create(path, text).map_err(|error| match error.kind() {
        io::ErrorKind::AlreadyExists => CommandError::Failed(format!(
            "{} already exists; edit it, or name another file with --output",
            path.display()
        )),
        _ => CommandError::Failed(format!("cannot write {}: {error}", path.display())),
    })?;
    Ok(Outcome::Done(1))
}

/// Creates the whole file or nothing, and never replaces one.
fn create(path: &Path, text: &str) -> io::Result<()> {
    let directory = path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let mut file = tempfile::Builder::new().permissions(Permissions::from_mode(0o644)).tempfile_in(directory)?;
    file.write_all(text.as_bytes())?;
    file.persist_noclobber(path)?;
    Ok(())
}

/// The package and the tarball have this program in `lib/pgha`, and the JSON Schema in `share/pgha`.
pub(crate) fn installed_schema() -> Option<String> {
    let schema = std::env::current_exe().ok()?.ancestors().nth(3)?.join("share/pgha/inventory.schema.json");
    schema.to_str().filter(|_| schema.is_file()).map(str::to_owned)
}

/// The inventory in a command that the operator can paste.
pub(crate) fn as_argument(path: &Path) -> String {
    let file = path.to_string_lossy();
    // Without a dot or a slash, the name could be taken for a command.
    let argument = if file.contains(['.', '/']) && !file.starts_with('-') { file } else { format!("./{file}").into() };
    shlex::try_quote(&argument).unwrap_or_default().into_owned()
}

fn summary(request: &Request<'_>, layout: &Layout<'_>, path: &Path, note: &str, flag: &str) -> String {
    let (file, version) = (path.to_string_lossy(), request.postgres.unwrap_or_default());
    let mut text = format!("Wrote {file}: cluster {}, PostgreSQL {version}\n\n", request.name());
    text.push_str(&layout.table());
    let warnings: String = text::warnings(request, layout).iter().map(|it| format!("warning: {it}\n")).collect();
    if !(warnings.is_empty() && note.is_empty()) {
        text.push_str(&format!("\n{warnings}{note}"));
    }
    let argument = as_argument(path);
    text.push_str(&format!(
        "\nReview the file, then install the cluster (add --plan to preview):\n\n  pgha-install {argument}{flag}\n"
    ));
    text
}
