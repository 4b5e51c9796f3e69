//! The effective settings, the environment, and the durability of a commit.
