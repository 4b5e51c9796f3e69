//! The systemd units whose logs belong to a cluster.

/// The options of `journalctl` that select the units whose names begin with these, or else all.
pub fn unit_options(services: &[String]) -> Vec<String> {
    let option = |name: &str| match name.trim_start_matches("pgha-") {
        "haproxy" => "--unit=haproxy".to_owned(),
        name => format!("--unit=pgha-{name}*"),
    };
    if services.is_empty() {
        ["", "haproxy"].map(option).into()
    } else {
        services.iter().map(|it| option(it)).collect()
    }
}
