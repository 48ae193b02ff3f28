//! Deserialization that rejects unknown fields.

use serde::de::Error;
use serde::{Deserialize, Deserializer};
use serde_ignored::Path;

/// A value that was read without dropping a field, at any depth.
///
/// Types that appear in responses ignore unknown fields, so that they can grow. In a request, an unknown field is a
/// mistake, and in settings that are written back, dropping one would reset it.
pub struct Strict<T>(pub T);

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Strict<T> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let Checked(result) = Checked::deserialize(from)?;
        result.map(Self).map_err(D::Error::custom)
    }
}

/// Like [`Strict`], but keeps the first unknown field as data, which a deserializer's error can't carry.
pub struct Checked<T>(pub Result<T, UnknownField>);

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Checked<T> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let mut unknown = None;
        // A trait object, so that all types share the code for the fields that they have in common.
        let record: &mut dyn FnMut(Path<'_>) = &mut |path| {
            if unknown.is_none()
                && let Path::Map { key, .. } = &path
            {
                unknown = Some(UnknownField { name: key.clone(), path: steps(&path) });
            }
        };
        let value = serde_ignored::deserialize(from, record)?;
        Ok(Self(unknown.map_or(Ok(value), Err)))
    }
}

/// A field that its type doesn't have.
#[derive(Debug, thiserror::Error)]
#[error("{}: unknown field `{name}`", dotted(path))]
pub struct UnknownField {
    name: String,
    path: Vec<Step>,
}

impl UnknownField {
    /// Returns the keys and indexes that lead to the field, and finally its name.
    pub fn path(&self) -> impl Iterator<Item = String> {
        self.path.iter().map(|step| match step {
            Step::Index(index) => index.to_string(),
            Step::Key(key) => key.clone(),
        })
    }
}

#[derive(Debug)]
enum Step {
    Index(usize),
    Key(String),
}

fn steps(path: &Path<'_>) -> Vec<Step> {
    let (parent, last) = match path {
        Path::Root => return Vec::new(),
        Path::Seq { parent, index } => (parent, Some(Step::Index(*index))),
        Path::Map { parent, key } => (parent, Some(Step::Key(key.clone()))),
        Path::Some { parent }
        | Path::NewtypeStruct { parent }
        | Path::NewtypeVariant { parent } => (parent, None),
    };
    steps(parent).into_iter().chain(last).collect()
}

/// Formats a path like those in the parser's other errors, such as `policies[0].ignore`.
fn dotted(path: &[Step]) -> String {
    let parts = path.iter().enumerate().map(|(position, step)| match step {
        Step::Index(index) => format!("[{index}]"),
        Step::Key(key) if position == 0 => key.clone(),
        Step::Key(key) => format!(".{key}"),
    });
    parts.collect()
}

#[cfg(test)]
mod tests {
    use peat_gateway_state::record::SinkKind;
    use serde_json::json;

    use super::*;
    use crate::SinkOptions;

    #[test]
    fn a_newer_setting_is_ignored_in_a_response_but_not_in_a_request_or_in_storage() {
        let options = json!({ "kafka": { "zstd": true, "newer": 1 } });
        assert!(SinkOptions::deserialize(&options).unwrap().kafka.unwrap().zstd);
        let error = Strict::<SinkOptions>::deserialize(&options).err().unwrap();
        assert_eq!(error.to_string(), "kafka.newer: unknown field `newer`");
        let settings = json!({ "options": options }).to_string();
        assert!(
            SinkOptions::read(&SinkKind::Described { kind: "Kafka".into(), settings, version: 9 })
                .is_err()
        );

        let options = json!({ "route": "newer" });
        assert_eq!(
            SinkOptions::deserialize(&options).unwrap().route,
            Some(crate::SinkRoute::Unknown)
        );
        let settings = json!({ "options": options }).to_string();
        let stored = SinkKind::Described { kind: "File".into(), settings, version: 10 };
        assert!(SinkOptions::read(&stored).is_err());
    }
}
