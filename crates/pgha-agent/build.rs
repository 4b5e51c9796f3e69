//! Sets the text of `--version` and the source of TLS's random seed.

fn main() -> Result<(), String> {
    pgha_build::export_version();
    pgha_build::disable_jitter_entropy()
}
