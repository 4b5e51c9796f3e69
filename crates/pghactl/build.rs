//! Sets the text of `--version`.

fn main() {
    pgha_build::export_version();
}
