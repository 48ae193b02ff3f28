//! Compares the devices' latest-only documents with the API.

use std::time::Duration;

use anyhow::Result;

use super::setup::{FORMATION, ORG, Testbed};
use crate::harness::webhook::content_hash;
use crate::history::ContentSeen;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// Reads each latest-only document from its device and from the API.
///
/// # Errors
/// A device's file can't be read, or the API doesn't return a document.
pub(super) fn read(parts: &Testbed) -> Result<Vec<ContentSeen>> {
    let mut seen = Vec::new();
    for (document, held) in parts.field.latest()? {
        let path = format!("/orgs/{ORG}/formations/{FORMATION}/documents/{document}");
        let response = parts.cluster.request("GET", &path, None, REQUEST_TIMEOUT)?.json();
        seen.push(ContentSeen {
            document,
            held,
            shown: serde_json::from_value(response["heads"].clone())?,
            content: content_hash(&response["content"]),
            diverged: response["diverged"] == true,
        });
    }
    Ok(seen)
}
