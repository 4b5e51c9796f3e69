//! The arguments of `completions` and `man`, and what they do.

use std::io::{self, Write as _};
use std::path::PathBuf;

use clap::{Command, Subcommand};
use clap_complete::Shell;

use crate::man::write_man_pages;

/// What to generate from the description of a command line.
#[derive(Debug, Subcommand)]
pub enum Generate {
    /// Print the completion script for a shell
    Completions {
        /// The shell
        shell: Shell,
    },
    /// Write the man pages of all commands into a directory
    Man {
        /// The directory, such as ~/.local/share/man/man1
        directory: PathBuf,
    },
}

impl Generate {
    /// Generates it for the program that `command` describes.
    pub fn run(&self, mut command: Command) -> io::Result<()> {
        match self {
            Self::Completions { shell } => {
                // The generator panics if a write fails, so it does not get standard output.
                let (name, mut script) = (command.get_name().to_owned(), Vec::new());
                clap_complete::generate(*shell, &mut command, name, &mut script);
                io::stdout().write_all(&script)
            }
            Self::Man { directory } => write_man_pages(command, directory),
        }
    }
}
