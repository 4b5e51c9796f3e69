//! The options of `package`, and the order of its steps.

use std::{
    fs,
    path::{self, Path, PathBuf},
    process::ExitCode,
};

use anyhow::{Context, Result};

use super::{deb, tarball, tree, version::Version};
use crate::{packages, shell, stage};

const CHECKSUMS: &str = "SHA256SUMS";

#[derive(clap::Args)]
pub(crate) struct Options {
    /// Package the binaries in this directory instead of building them
    #[arg(long, value_name = "DIRECTORY")]
    programs: Option<PathBuf>,
    /// Where to write the files [default: target/package]
    #[arg(long, value_name = "DIRECTORY")]
    into: Option<PathBuf>,
}

pub(crate) fn run(options: &Options) -> Result<ExitCode> {
    let programs = options.programs.clone().map_or_else(stage::build, Ok)?;
    let into = match &options.into {
        Some(into) => into.clone(),
        None => shell::target_directory()?.join("package"),
    };
    build(&programs, &into)?;
    Ok(ExitCode::SUCCESS)
}

/// Writes the package, the tarball and the checksums into `into`, and returns the path of the package.
pub(crate) fn build(programs: &Path, into: &Path) -> Result<PathBuf> {
    // Commands run in the repository's root.
    let (programs, into) = (path::absolute(programs)?, path::absolute(into)?);
    packages::ensure(&["dpkg-dev"])?;
    let version = Version::of(&programs)?;
    fs::create_dir_all(&into).with_context(|| format!("creating {}", into.display()))?;
    let scratch = tempfile::tempdir()?;
    let root = scratch.path().join("root");
    tree::create(&programs, &root.join("usr"))?;
    let names = [deb::build(&root, &version, &into)?, tarball::build(&root.join("usr"), &version, &into)?];
    let checksums = shell::read(shell::command("sha256sum").args(&names).current_dir(&into))?;
    tree::write(&into.join(CHECKSUMS), checksums)?;
    for name in names.iter().map(String::as_str).chain([CHECKSUMS]) {
        println!("{}", into.join(name).display());
    }
    Ok(into.join(&names[0]))
}
