//! The versions of a document and the devices that hold each, as represented in events and the API.

use peat_gateway_mesh::value_wrapper;
use peat_gateway_state::ReadError;
use peat_gateway_state::ids::{Hash32, PublicKey};
use peat_gateway_state::record::Divergence;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

/// One version of a document.
#[derive(Serialize, Deserialize)]
struct Version {
    heads: Vec<String>,
    current: bool,
    held_by: Vec<String>,
    content: Option<Box<RawValue>>,
}

/// Returns the JSON array of a document's versions, starting with the current one, which has
/// `heads` and `content`.
///
/// # Errors
/// Fails if `name` can't read a device's name.
pub fn summary(
    current: (&[Hash32], &str),
    divergence: &Divergence,
    name: impl Fn(&PublicKey) -> Result<String, ReadError>,
) -> Result<String, ReadError> {
    let (heads, content) = current;
    let alternatives = divergence.alternatives.iter();
    let all = std::iter::once((heads, &divergence.holders, Some(content))).chain(
        alternatives.map(|one| (one.heads.as_slice(), &one.holders, one.content.as_deref())),
    );
    let mut versions = Vec::new();
    for (heads, holders, content) in all {
        versions.push(Version {
            heads: heads.iter().map(Hash32::to_string).collect(),
            current: versions.is_empty(),
            held_by: holders.iter().map(&name).collect::<Result<_, _>>()?,
            content: content.and_then(|text| serde_json::from_str(text).ok()),
        });
    }
    Ok(serde_json::to_string(&versions).expect("strings and JSON always serialize"))
}

/// Removes peat-node's wrapper from each version in a [`summary`]. Returns `None` if the text is malformed.
pub(super) fn unwrapped(summary: &str) -> Option<String> {
    rewritten(summary, value_wrapper::unwrap_content)
}

/// Replaces the content of each version in a [`summary`] for which `rewrite` returns any. Returns `None` if the text is
/// malformed.
pub(super) fn rewritten(
    summary: &str,
    rewrite: impl Fn(&[u8]) -> Option<String>,
) -> Option<String> {
    let mut versions: Vec<Version> = serde_json::from_str(summary).ok()?;
    for content in versions.iter_mut().filter_map(|version| version.content.as_mut()) {
        if let Some(inner) = rewrite(content.get().as_bytes()) {
            *content = RawValue::from_string(inner).ok()?;
        }
    }
    serde_json::to_string(&versions).ok()
}
