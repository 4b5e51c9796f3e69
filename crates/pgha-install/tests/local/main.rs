//! Tests that need no host. They are one executable, because each links the whole installer.

mod access_page;
mod adoption;
mod architecture;
mod cli;
mod coreutils;
mod defaults_page;
mod git;
mod help;
mod init;
mod monitoring;
mod plan;
mod repositories;
mod sites;
mod text;
