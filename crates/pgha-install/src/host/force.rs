//! Passes `--force` on to `pghactl`, and recognizes the refusal that it overrides: a long transaction through the pooler.

use pgha_core::wire::rest::find_drain_refusal;

/// What to do after such a refusal.
pub(crate) const REFUSAL_HINT: &str = "the cluster is still serving, and the remaining steps were not run; run the same \
    command again when the transaction has ended, or add --force to interrupt it";

/// Whether `pghactl` has failed with this message because a transaction outlasted the drain.
pub(crate) fn is_refusal(message: &str) -> bool {
    // The message may end with an agent's log, which has earlier refusals.
    message.lines().any(|line| line.contains("pghactl: ") && find_drain_refusal(line).is_some())
}

/// The script for a `pghactl` command that stops PostgreSQL.
pub(crate) fn script(command: &str, force: bool) -> String {
    // An earlier `pghactl` exits with 2 for the unknown flag. Its cluster drains no pooler.
    if force { format!("{command} --force || {{ [ $? -eq 2 ] && {command}; }}") } else { command.to_owned() }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    #[test]
    fn a_refusal_in_a_quoted_log_is_not_the_cause() {
        let refusal = pgha_core::wire::rest::drain_refusal("pid 7");
        assert!(is_refusal(&format!("exit status 1: pghactl: db2 was not restarted: {refusal}")));
        assert!(!is_refusal(&format!("Job failed\nlast log lines of pgha-agent:\n12:00 pgha-agent[1]: {refusal}")));
    }

    #[test]
    fn the_flag_is_passed_only_on_request_and_dropped_only_if_it_is_unknown() {
        for (force, status_with_flag, calls, succeeds) in [
            (false, 0, "--yes\n", true),
            (true, 0, "--yes --force\n", true),
            (true, 1, "--yes --force\n", false),
            (true, 2, "--yes --force\n--yes\n", true),
        ] {
            let pghactl = format!(r#"pghactl() {{ echo "$*"; [ $# -eq 1 ] || return {status_with_flag}; }}"#);
            let script = format!("{pghactl}\n{}", script("pghactl --yes", force));
            let output = Command::new("sh").args(["-ec", &script]).output().unwrap();
            assert_eq!(
                (String::from_utf8(output.stdout).unwrap().as_str(), output.status.success()),
                (calls, succeeds)
            );
        }
    }
}
