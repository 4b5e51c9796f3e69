//! Who may log in, from where, to what and how.
