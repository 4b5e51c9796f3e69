//! Checks the address field of a `pg_hba.conf` line.

use std::net::IpAddr;

use super::error::HbaError;
use super::tokens::Token;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Family {
    V4,
    V6,
}

/// The family of a numeric address, in any form that `inet_aton` accepts.
pub(super) fn numeric(text: &str) -> Option<Family> {
    match text.parse::<IpAddr>() {
        Ok(IpAddr::V4(_)) => return Some(Family::V4),
        Ok(IpAddr::V6(_)) => return Some(Family::V6),
        Err(_) => {}
    }
    let parts: Vec<&str> = text.split('.').collect();
    let number = |part: &str| {
        let radix = if part.starts_with("0x") || part.starts_with("0X") { 16 } else { 8 };
        let digits = part.get(2..).filter(|_| radix == 16).unwrap_or(part);
        if radix == 8 && !part.starts_with('0') { part.parse().ok() } else { u32::from_str_radix(digits, radix).ok() }
    };
    let plain = parts.iter().all(|part| part.bytes().all(|byte| byte.is_ascii_alphanumeric()));
    let (last, begin) = parts.split_last()?;
    let room = 32_u32.checked_sub(8 * u32::try_from(begin.len()).ok()?).filter(|room| *room > 0)?;
    let begins = begin.iter().all(|part| number(part).is_some_and(|number| number < 256));
    let ends = number(last).is_some_and(|number| u64::from(number) < 1 << room);
    (plain && begins && ends).then_some(Family::V4)
}

/// Whether a separate netmask field must follow.
pub(super) fn needs_mask(address: &Token) -> Result<bool, HbaError> {
    if ["all", "samehost", "samenet"].iter().any(|word| address.is_keyword(word)) {
        return Ok(false);
    }
    let (host, mask) = match address.text.split_once('/') {
        Some((host, mask)) => (host, Some(mask)),
        None => (address.text.as_str(), None),
    };
    match (numeric(host), mask) {
        (None, None) => Ok(false),
        (None, Some(_)) => Err(HbaError::MaskOfName(address.text.clone())),
        (Some(_), None) => Ok(true),
        (Some(family), Some(bits)) => {
            let most = if family == Family::V4 { 32 } else { 128 };
            match bits.parse::<u8>() {
                Ok(bits) if bits <= most => Ok(false),
                _ => Err(HbaError::Mask(address.text.clone())),
            }
        }
    }
}
