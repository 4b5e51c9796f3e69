//! How tests wait for a state. These are macros, so that the condition and the message can both borrow the world.

/// Polls until the expression is `Some` and returns its value; fails with the message when the timeout has passed. The
/// timeout is evaluated once, so it can be the remainder of a deadline that several waits share.
macro_rules! wait_for {
    ($option:expr, $timeout:expr, $($message:tt)+) => {{
        let deadline = std::time::Instant::now() + $timeout;
        loop {
            if let Some(value) = $option {
                break value;
            }
            assert!(std::time::Instant::now() < deadline, $($message)+);
            tokio::time::sleep(std::time::Duration::from_millis(50)).await;
        }
    }};
}

/// Like [`wait_for`], but polls while a condition holds.
macro_rules! wait_while {
    ($condition:expr, $timeout:expr, $($message:tt)+) => {
        wait_for!(if $condition { None } else { Some(()) }, $timeout, $($message)+)
    };
}
