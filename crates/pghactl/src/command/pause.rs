//! `pause` and `resume`: whether the agents act.

use serde_json::{Map, Value, json};

use super::config::{read, write};
use crate::failure::Failure;
use crate::screen;
use crate::settings::Settings;

/// `pghactl pause` and `pghactl resume`.
pub(super) async fn pause(settings: &Settings, on: bool) -> Result<(), Failure> {
    let credentials = settings.credentials()?;
    if read(settings).await?.settings().pause == on {
        let state = if on { "already paused" } else { "not paused" };
        return Ok(screen::say(&format!("The cluster is {state}; nothing was changed."))?);
    }
    // Patroni's tools remove the key rather than set it to false.
    let value = if on { json!(true) } else { Value::Null };
    let patch = Map::from_iter([("pause".to_owned(), value)]);
    let after = write(settings, &credentials, &patch).await?.config;
    if after.settings().pause != on {
        return Err(Failure::Refused(
            "another client changed `pause` at the same time; check `pghactl list`".to_owned(),
        ));
    }
    screen::say(if on {
        "The cluster is paused: automatic failover is off until `pghactl resume`."
    } else {
        "The cluster is no longer paused: automatic failover is on."
    })?;
    Ok(())
}
