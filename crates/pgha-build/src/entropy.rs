//! Makes AWS-LC seed its random generator from the kernel and the CPU, and not from measurements of CPU jitter.
//!
//! The measurements delay the first TLS handshake of a process, and a restarted agent has a lease to renew. The build of
//! aws-lc-sys can omit them only by an environment variable, which a package cannot set for its dependency. But AWS-LC
//! makes the same choice at run time if `CRYPTO_get_vm_ube_supported` returns 1, and calls that function for nothing else
//! (`entropy_sources.c`). So the linker redirects the call to `CRYPTO_num_locks`, which is documented to return 1.
//!
//! The test `tls_is_seeded_without_cpu_jitter` of the agent fails if a new version of AWS-LC decides differently.

use std::env;

/// Passes the arguments to the linker. The calling package must depend on aws-lc-rs directly.
pub fn disable_jitter_entropy() -> Result<(), String> {
    // Only ELF linkers have these options, and the agent runs only on Linux.
    if env::var_os("CARGO_CFG_TARGET_OS").is_none_or(|os| os != "linux") {
        return Ok(());
    }
    let prefix = symbol_prefix().ok_or("aws-lc-rs did not report its library; build with --locked")?;
    let (condition, one) = (format!("{prefix}CRYPTO_get_vm_ube_supported"), format!("{prefix}CRYPTO_num_locks"));
    // Only for the program and its unit tests: an integration test may not link AWS-LC at all.
    println!("cargo::rustc-link-arg-bins=-Wl,--undefined={one},--wrap={condition},--defsym=__wrap_{condition}={one}");
    Ok(())
}

/// The library and its symbols have the version as a prefix, as in `aws_lc_0_47_0_crypto`.
fn symbol_prefix() -> Option<String> {
    let is_library = |name: &str| name.starts_with("DEP_AWS_LC_RS_") && name.ends_with("_LIBCRYPTO");
    let (_, library) = env::vars_os().find(|(name, _)| name.to_str().is_some_and(is_library))?;
    Some(library.to_str()?.strip_suffix("crypto")?.to_owned())
}
