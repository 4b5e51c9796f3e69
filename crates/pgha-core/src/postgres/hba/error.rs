//! The errors in a line of `pg_hba.conf`.

use super::keywords::{METHODS, OPTIONS, TYPES};
use crate::diagnostics::suggestion::nearest;
use crate::postgres::parameters::did_you_mean;
use crate::postgres::version::PgVersion;

/// Why PostgreSQL would reject a line.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum HbaError {
    /// The line ends in a backslash, and the next line would be part of it.
    #[error("the line ends in `\\`, which would join it with the next line")]
    Continued,
    /// A token exceeds PostgreSQL's limit.
    #[error("`{0}…` exceeds PostgreSQL's limit of 255 bytes")]
    TooLong(String),
    /// A keyword of a later version.
    #[error("`{word}` needs a later version than PostgreSQL {version}")]
    LaterVersion {
        /// The keyword.
        word: String,
        /// The cluster's version.
        version: PgVersion,
    },
    /// A database or user that starts with `/` and is not a regular expression.
    #[error("`{pattern}` is not a valid regular expression: {why}")]
    Pattern {
        /// The token without its `/`.
        pattern: String,
        /// The error.
        why: &'static str,
    },
    /// The line ends too early.
    #[error("the line ends before the {0}")]
    Missing(&'static str),
    /// A list in a field that allows only one value.
    #[error("more than one {0}: expected exactly one")]
    Several(&'static str),
    /// An unknown connection type.
    #[error("`{word}` is not a connection type: expected {}{}", TYPES.join(", "), did_you_mean(nearest(word, TYPES)))]
    Type {
        /// The token.
        word: String,
    },
    /// A host name with a CIDR mask.
    #[error("`{0}` is a host name with a mask: expected an address before `/`, or the name alone")]
    MaskOfName(String),
    /// An invalid CIDR mask length.
    #[error("`{0}` has no valid mask: expected 0 to 32 after `/`, or 0 to 128 for IPv6")]
    Mask(String),
    /// A separate netmask that is not an address.
    #[error("`{0}` is not a mask: expected one like 255.255.255.0, or a network like 10.0.0.0/8 before it")]
    NoMask(String),
    /// One is IPv4, the other IPv6.
    #[error("the address and the netmask do not match: one is IPv4, the other IPv6")]
    Kinds,
    /// An unknown method.
    #[error(
        "`{word}` is not an authentication method: expected one of {}{}",
        METHODS.join(", "),
        did_you_mean(nearest(word, METHODS))
    )]
    Method {
        /// The token.
        word: String,
    },
    /// A method that only some operating systems have.
    #[error("the method `{0}` is not supported on Linux")]
    Unsupported(String),
    /// A method that this connection type does not have.
    #[error("the method `{method}` works only on lines of type {types}")]
    MethodOfType {
        /// The method.
        method: &'static str,
        /// The connection types that allow it.
        types: &'static str,
    },
    /// Something after the method that is no option.
    #[error("`{0}` is not an option: expected name=value")]
    NotAnOption(String),
    /// An unknown option.
    #[error("`{name}` is not an authentication option{}", did_you_mean(nearest(name, OPTIONS.map(|(name, _)| name))))]
    Option {
        /// The name.
        name: String,
    },
    /// An option that is invalid for the method.
    #[error("the option `{option}` is valid only for the methods {methods}")]
    OptionOfMethod {
        /// The option.
        option: String,
        /// The methods that allow it.
        methods: String,
    },
    /// An option that is invalid for the connection type.
    #[error("the option `{0}` is valid only on hostssl lines")]
    OptionOfType(String),
    /// A value that an option cannot have.
    #[error("{option}={value}: expected {expected}")]
    Value {
        /// The option.
        option: String,
        /// Its value.
        value: String,
        /// The valid values.
        expected: &'static str,
    },
    /// Options that are missing or exclude each other.
    #[error("{0}")]
    Options(&'static str),
}
