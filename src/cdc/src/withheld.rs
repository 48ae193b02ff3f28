//! Records the events that a sink delivers without their readable content, and warns about them. (ADR 0033)
//!
//! The decoder collects them while it renders. They are committed before they are delivered, so no cursor passes an event
//! of which a later leader wouldn't know.

use std::collections::BTreeMap;

use peat_gateway_state::command::CoverageUpdate;
use peat_gateway_state::record::{Sink, WithheldContent};

use super::decoder::Decoder;
use super::journal::{Journal, WorkError};

const DISMISSAL: &str = "`sink backfill --dismiss` accepts it as it is";

/// Commits what a decoder has collected.
pub(crate) async fn record<J: Journal>(
    journal: &J,
    sink: &Sink,
    decoder: &Decoder,
) -> Result<(), WorkError> {
    let events = decoder.withheld();
    if events.is_empty() {
        return Ok(());
    }
    journal.report_coverage(sink, CoverageUpdate::Withheld(events.clone())).await?;
    decoder.forget_withheld(&events);
    Ok(())
}

/// Returns a warning for each formation whose values couldn't be decrypted, and one if content was withheld.
pub(crate) fn warnings(entries: &[WithheldContent]) -> Vec<String> {
    let mut groups = BTreeMap::<_, Vec<&WithheldContent>>::new();
    for entry in entries.iter().filter(|entry| !entry.is_accepted) {
        let formation = entry.decryption_error.as_ref().map(|_| &entry.app_id);
        groups.entry(formation).or_default().push(entry);
    }
    groups.values().filter_map(|group| warning(group)).collect()
}

fn warning(group: &[&WithheldContent]) -> Option<String> {
    let first = group.first()?;
    let others = if group.len() == 1 && first.is_exact() { "" } else { " and other documents" };
    let subject = format!("{} of {}{others}", first.document, first.app_id);
    Some(match &first.decryption_error {
        Some(error) => format!(
            "failed to decrypt {subject}, so the content was delivered encrypted or withheld: {error}; set the key with \
             `formation application-key set`, then run `sink backfill`; {DISMISSAL}"
        ),
        None => format!(
            "withheld encoded content of {subject}, which may contain a redacted field; choose a `sink decode` that \
             matches the redaction's paths, then run `sink backfill`; {DISMISSAL}"
        ),
    })
}
