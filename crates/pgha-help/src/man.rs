//! Man pages: one for a program, and one for each of its subcommands.

use std::path::Path;
use std::{fs, io};

use clap::Command;
use clap_mangen::Man;

/// Writes `PROGRAM.1` and `PROGRAM-SUBCOMMAND.1` into `directory`, which is created if necessary.
pub(crate) fn write_man_pages(command: Command, directory: &Path) -> io::Result<()> {
    let source = format!("pgha {}", env!("CARGO_PKG_VERSION"));
    let mut command = command.disable_help_subcommand(true);
    command.build();
    fs::create_dir_all(directory).and_then(|()| write(&command, &source, directory)).map_err(|error| {
        io::Error::new(error.kind(), format!("cannot write the man pages to {}: {error}", directory.display()))
    })
}

fn write(command: &Command, source: &str, directory: &Path) -> io::Result<()> {
    // `Man` omits an empty date, which would shift the other fields of the title line.
    let man = Man::new(command.clone()).date(" ").source(source).manual("pgha manual");
    let mut page = Vec::new();
    man.render(&mut page)?;
    // The text after the options has aligned columns, which filling would destroy.
    let page = String::from_utf8_lossy(&page)
        .replace(".SH EXTRA\n", ".SH NOTES\n.nf\n")
        .replace(".SH VERSION\n", ".fi\n.SH VERSION\n");
    fs::write(directory.join(man.get_filename()), page)?;
    command.get_subcommands().try_for_each(|subcommand| write(subcommand, source, directory))
}
