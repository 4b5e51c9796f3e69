//! What the catalogs refer to outside the data directory.
