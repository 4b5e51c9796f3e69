//! Compiles the server library for the target, so that the agent can embed it: `cargo install` installs only programs.

use std::error::Error;
use std::path::Path;
use std::process::Command;

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed=server");
    println!("cargo::rerun-if-changed=src");
    let mut rustc = Command::new(std::env::var("RUSTC")?);
    rustc.args(["server/lib.rs", "--edition=2024", "--crate-type=cdylib", "--crate-name=pgha"]);
    rustc.args(["-Copt-level=3", "-Cpanic=abort", "-Clto", "-Cstrip=symbols", "--target", &std::env::var("TARGET")?]);
    rustc.args(std::env::var("RUSTC_LINKER").map(|linker| format!("-Clinker={linker}")));
    rustc.arg("-o").arg(Path::new(&std::env::var("OUT_DIR")?).join("libpgha.so"));
    if rustc.status()?.success() { Ok(()) } else { Err("cannot compile the server library".into()) }
}
