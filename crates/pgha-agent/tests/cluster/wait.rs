//! The one way in which tests wait for a state.

/// Polls while the condition holds, and fails with the message when the timeout has passed. It is a macro, so that the
/// condition and the message can both borrow the world.
macro_rules! wait_while {
    ($condition:expr, $timeout:expr, $($message:tt)+) => {{
        let begun = std::time::Instant::now();
        while $condition {
            assert!(begun.elapsed() < $timeout, $($message)+);
            tokio::time::sleep(std::time::Duration::from_millis(50)).await;
        }
    }};
}
