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
        let mut problem = None;
        // A trait object, so that all types share the code for the fields that they have in common.
        let record: &mut dyn FnMut(Path<'_>) = &mut |path| {
            if problem.is_none()
                && let Path::Map { key, .. } = &path
            {
                problem = Some(format!(
                    "{}: unknown field `{key}`",
                    dotted(&path).trim_start_matches('.')
                ));
            }
        };
        let value = serde_ignored::deserialize(from, record)?;
        problem.map_or_else(|| Ok(Self(value)), |problem| Err(D::Error::custom(problem)))
    }
}

/// Formats a path like those in the parser's other errors, such as `.policies[0].ignore`.
fn dotted(path: &Path<'_>) -> String {
    match path {
        Path::Root => String::new(),
        Path::Seq { parent, index } => format!("{}[{index}]", dotted(parent)),
        Path::Map { parent, key } => format!("{}.{key}", dotted(parent)),
        Path::Some { parent }
        | Path::NewtypeStruct { parent }
        | Path::NewtypeVariant { parent } => dotted(parent),
    }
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
        assert_eq!(SinkOptions::deserialize(&options).unwrap().unknown_value().unwrap().0, "route");
        let settings = json!({ "options": options }).to_string();
        let stored = SinkKind::Described { kind: "File".into(), settings, version: 10 };
        assert!(SinkOptions::read(&stored).is_err());
    }
}
