//! Checks one line of `pg_hba.conf`, field by field.

use super::address::{needs_mask, numeric};
use super::authentication::{check_method, check_option, check_together};
use super::error::HbaError;
use super::keywords::TYPES;
use super::tokens::{Token, fields};

/// Checks one line. Blank lines and comments are valid.
pub fn check(line: &str) -> Result<(), HbaError> {
    if line.trim_end_matches(['\r', '\n']).ends_with('\\') {
        return Err(HbaError::Continued);
    }
    let fields = fields(line)?;
    let mut fields = fields.iter();
    let Some(first) = fields.next() else { return Ok(()) };
    let kind = one(first, "connection type")?.text.as_str();
    if !TYPES.contains(&kind) {
        return Err(HbaError::Type { word: kind.to_owned() });
    }
    fields.next().ok_or(HbaError::Missing("databases"))?;
    fields.next().ok_or(HbaError::Missing("users"))?;
    if kind != "local" {
        let address = one(fields.next().ok_or(HbaError::Missing("address"))?, "address")?;
        if needs_mask(address)? {
            let mask = one(fields.next().ok_or(HbaError::Missing("netmask"))?, "mask")?;
            let family = numeric(&mask.text).ok_or_else(|| HbaError::NoMask(mask.text.clone()))?;
            if Some(family) != numeric(&address.text) {
                return Err(HbaError::Kinds);
            }
        }
    }
    let method = one(fields.next().ok_or(HbaError::Missing("authentication method"))?, "authentication method")?;
    let method = check_method(kind, &method.text)?;
    let options: Vec<(&str, &str)> = fields
        .flatten()
        .map(|token| token.text.split_once('=').ok_or_else(|| HbaError::NotAnOption(token.text.clone())))
        .collect::<Result<_, _>>()?;
    for (name, value) in &options {
        check_option(kind, method, name, value)?;
    }
    check_together(method, &options)
}

fn one<'a>(field: &'a [Token], what: &'static str) -> Result<&'a Token, HbaError> {
    match field {
        [token] => Ok(token),
        _ => Err(HbaError::Several(what)),
    }
}
