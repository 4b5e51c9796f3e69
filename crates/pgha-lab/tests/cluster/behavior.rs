//! What a move must carry over, and what must stop it: a dictionary with a file, and a library that only one host has.

use anyhow::{Result, ensure};
use pgha_lab::{Host, release};

use crate::site::Said;

pub(crate) const CREATE_DICTIONARY: &str =
    "CREATE TEXT SEARCH DICTIONARY public.shop (TEMPLATE = synonym, SYNONYMS = shop)";
/// It returns [`SYNONYM`].
pub(crate) const USE_DICTIONARY: &str = "SELECT ts_lexize('public.shop', 'pgsql')";
pub(crate) const SYNONYM: &str = "{postgres}";

pub(crate) const CREATE_FUNCTION: &str =
    "CREATE FUNCTION public.only_here() RETURNS trigger LANGUAGE c AS '/opt/only_here', 'autoinc'";
pub(crate) const DROP_BOTH: &str = "DROP FUNCTION public.only_here; DROP TEXT SEARCH DICTIONARY public.shop";
pub(crate) const LIBRARY: &str = "library:/opt/only_here";

/// The file of [`CREATE_DICTIONARY`], for the PostgreSQL in `bin_dir`.
pub(crate) fn write_synonyms(host: &Host, bin_dir: &str) -> Result<()> {
    host.run(&format!("umask 022; echo 'pgsql postgres' > $({bin_dir}/pg_config --sharedir)/tsearch_data/shop.syn"))?;
    Ok(())
}

/// The files of [`CREATE_DICTIONARY`] and [`CREATE_FUNCTION`].
pub(crate) fn write_both(host: &Host) -> Result<()> {
    let bin_dir = release::current().bin_dir();
    host.run(&format!("install --mode=644 $({bin_dir}/pg_config --pkglibdir)/autoinc.so /opt/only_here.so"))?;
    write_synonyms(host, &bin_dir)
}

/// The move has stopped for [`LIBRARY`] and for nothing else.
pub(crate) fn require_refusal(Said { code, text }: &Said) -> Result<()> {
    let is_named = text.contains("for 1 difference in") && text.trim_end().ends_with(&format!("--accept {LIBRARY}"));
    ensure!(*code == Some(1) && is_named, "exit status {code:?}, and no refusal for {LIBRARY} alone:\n{text}");
    Ok(())
}

/// The move has compared again, and gone ahead.
pub(crate) fn require_acceptance(Said { code, text }: &Said) -> Result<()> {
    ensure!(*code == Some(0) && text.contains("1 difference in behavior accepted"), "exit status {code:?}:\n{text}");
    Ok(())
}
