//! The versions of a document and their holders, as events and the API show them.

use peat_gateway_state::ReadError;
use peat_gateway_state::ids::{Hash32, PublicKey};
use peat_gateway_state::record::Divergence;
use serde::Serialize;
use serde_json::value::RawValue;

/// One version of a document.
#[derive(Serialize)]
struct Version<'a> {
    heads: Vec<String>,
    current: bool,
    held_by: Vec<String>,
    content: Option<&'a RawValue>,
}

/// Returns the JSON array of a document's versions, starting with the current one, which has
/// `heads` and `content`.
///
/// # Errors
/// `name` fails to read a device's name.
pub(crate) fn summary(
    (heads, content): (&[Hash32], &str),
    divergence: &Divergence,
    name: impl Fn(&PublicKey) -> Result<String, ReadError>,
) -> Result<String, ReadError> {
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
    Ok(serde_json::to_string(&versions).expect("text and JSON always serialize"))
}
