//! `list` and `topology`: the members, as rows.

use crate::agents::Snapshot;
use crate::cli::{List, Watch};
use crate::failure::Failure;
use crate::members::{self, Style};
use crate::screen;
use crate::settings::Settings;
use crate::table::Format;

/// `pghactl list`.
pub(super) async fn list(settings: &Settings, arguments: &List) -> Result<(), Failure> {
    let style = Style { format: arguments.output.format, tree: false, extended: arguments.extended };
    again_and_again(settings, &arguments.watch, style).await
}

/// `pghactl topology`.
pub(super) async fn topology(settings: &Settings, watch: &Watch) -> Result<(), Failure> {
    let style = Style { format: Format::Pretty, tree: true, extended: false };
    again_and_again(settings, watch, style).await
}

async fn again_and_again(settings: &Settings, watch: &Watch, style: Style) -> Result<(), Failure> {
    let Some(pause) = watch.pause() else {
        let snapshot = Snapshot::for_display(settings).await?;
        screen::say(&members::render(&snapshot.view, snapshot.system_id, style))?;
        return snapshot.warn();
    };
    loop {
        // An operator who watches an outage wants to see its end: a missing answer is shown, and does not end the command.
        let shown = match Snapshot::for_display(settings).await {
            Ok(snapshot) => {
                let notes = snapshot.warnings().map(|warning| format!("\npghactl: {warning}"));
                members::render(&snapshot.view, snapshot.system_id, style) + &notes.collect::<String>()
            }
            Err(failure) => format!("pghactl: {failure}"),
        };
        screen::clear()?;
        screen::say(&shown)?;
        tokio::time::sleep(pause.duration()).await;
    }
}
