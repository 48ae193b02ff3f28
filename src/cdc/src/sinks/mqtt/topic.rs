//! Topic templates. No value can add a level or a wildcard, and two documents never share a topic.

use peat_gateway_state::ids::{AppId, DocumentKey, OrgId};
use peat_gateway_state::record::SINK_TEXT_BYTES_MAX;
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};

use crate::sinks::Invalid;

/// The ASCII characters that are percent-encoded in values. All others are encoded too, because brokers disconnect a
/// client for some of them.
const ENCODED: &AsciiSet = &CONTROLS.add(b'/').add(b'+').add(b'#').add(b'$').add(b'%').add(b' ');

/// Begins the names that no document has, because values encode it and templates can't contain it.
const RESERVED: &str = "$";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Field {
    Organization,
    Formation,
    Collection,
    Document,
}

const PLACEHOLDERS: [(&str, Field); 4] = [
    ("{org_id}", Field::Organization),
    ("{app_id}", Field::Formation),
    ("{collection}", Field::Collection),
    ("{document_id}", Field::Document),
];

/// A level of a topic. It has at most one placeholder, because the boundary between two would be ambiguous.
#[derive(Clone, Debug)]
struct Level {
    prefix: String,
    field: Option<Field>,
    suffix: String,
}

/// A valid topic template.
#[derive(Clone, Debug)]
pub(in crate::sinks) struct Template(Vec<Level>);

/// What a message is about.
#[derive(Clone, Copy)]
pub(super) struct Subject<'s> {
    pub(super) org: &'s OrgId,
    pub(super) app: &'s AppId,
    pub(super) key: &'s DocumentKey,
    /// `false` for presence, test and audit events, whose keys a document may have too.
    pub(super) is_document: bool,
}

impl Template {
    /// Parses a sink's `topic`.
    pub(in crate::sinks) fn parse(text: &str) -> Result<Self, Invalid> {
        if text.len() > SINK_TEXT_BYTES_MAX {
            return Err(invalid(&format!("must be at most {SINK_TEXT_BYTES_MAX} bytes long")));
        }
        let levels: Vec<Level> = text.split('/').map(Level::parse).collect::<Result<_, _>>()?;
        // Brokers reserve the topics that begin with `RESERVED`.
        if text.starts_with("{collection}") || text.starts_with("{document_id}") {
            return Err(invalid("must not begin with {collection} or {document_id}"));
        }
        let has = |field| levels.iter().any(|level| level.field == Some(field));
        if has(Field::Formation) && has(Field::Document) {
            Ok(Self(levels))
        } else {
            Err(invalid(
                "must contain {app_id} and {document_id}, so that each document has a topic of its own",
            ))
        }
    }

    /// Returns the topic of a subject's messages.
    pub(super) fn topic(&self, subject: Subject<'_>) -> String {
        let Subject { org, app, key, is_document } = subject;
        let marker = if is_document { "" } else { RESERVED };
        self.join(|field, topic| {
            let (marker, value) = match field {
                Field::Organization => ("", org.as_str()),
                Field::Formation => ("", app.as_str()),
                Field::Collection => (marker, key.collection()),
                Field::Document => (marker, key.as_str()),
            };
            topic.push_str(marker);
            topic.extend(utf8_percent_encode(value, ENCODED));
        })
    }

    /// Returns the template of one organization, with `wildcard` for the other placeholders.
    pub(in crate::sinks) fn pattern(&self, org: &OrgId, wildcard: &str) -> String {
        self.join(|field, topic| {
            topic.push_str(if field == Field::Organization { org.as_str() } else { wildcard })
        })
    }

    fn join(&self, push_value: impl Fn(Field, &mut String)) -> String {
        let mut topic = String::new();
        for level in &self.0 {
            topic.push_str(&level.prefix);
            if let Some(field) = level.field {
                push_value(field, &mut topic);
            }
            topic.push_str(&level.suffix);
            topic.push('/');
        }
        topic.pop();
        topic
    }
}

impl Level {
    fn parse(text: &str) -> Result<Self, Invalid> {
        let split = PLACEHOLDERS.iter().find_map(|(name, field)| {
            let (prefix, suffix) = text.split_once(name)?;
            Some((prefix, Some(*field), suffix))
        });
        let (prefix, field, suffix) = split.unwrap_or((text, None, ""));
        let fixed = [prefix, suffix].concat();
        if fixed.contains(['{', '}']) {
            return Err(invalid(
                "can have one of {org_id}, {app_id}, {collection} and {document_id} in each level, and no other braces",
            ));
        }
        if fixed.contains(['+', '#', '$']) || !fixed.chars().all(is_printable) {
            return Err(invalid("must not contain '+', '#', '$' or control characters"));
        }
        Ok(Self { prefix: prefix.to_owned(), field, suffix: suffix.to_owned() })
    }
}

/// Whether a character is neither a control character nor a noncharacter. (MQTT 5.0, 1.5.4)
fn is_printable(character: char) -> bool {
    let code = u32::from(character);
    !character.is_control() && !(0xFDD0..=0xFDEF).contains(&code) && code & 0xFFFE != 0xFFFE
}

/// Returns the topic of a client's checkpoint. It is outside of the events' topics, so that their subscribers don't get it.
pub(super) fn checkpoint_topic(client_id: &str) -> String {
    format!("peat-gateway/{RESERVED}checkpoint/{client_id}")
}

fn invalid(predicate: &str) -> Invalid {
    Invalid::of("topic", predicate)
}

#[cfg(test)]
mod tests {
    use peat_gateway_api_types::MqttSink;
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    fn topic(template: &str, app: &str, key: &str, is_document: bool) -> String {
        let org = OrgId::from_trusted("acme");
        let app = AppId::from_trusted(app);
        let key = DocumentKey::from_trusted(key);
        let subject = Subject { org: &org, app: &app, key: &key, is_document };
        Template::parse(template).unwrap().topic(subject)
    }

    #[test]
    fn the_default_topic_ends_with_the_whole_key() {
        for (key, is_document, expected) in [
            ("sensors:7", true, "peat/acme/field/sensors/sensors:7"),
            ("a/b:#+ é", true, "peat/acme/field/a%2Fb/a%2Fb:%23%2B%20%C3%A9"),
            ("peat:test", false, "peat/acme/field/$peat/$peat:test"),
        ] {
            assert_eq!(topic(MqttSink::DEFAULT_TOPIC, "field", key, is_document), expected);
        }
    }

    #[test]
    fn ambiguous_templates_and_wildcards_are_rejected() {
        for template in [
            "",
            "a/{document_id}",
            "{document_id}/{app_id}",
            "{org_id}/{app_id}/{collection}",
            "{app_id}-{document_id}",
            "{app_id}/{document_id}{document_id}",
            "{app_id}/{document_id}/{kind}",
            "+/{app_id}/{document_id}",
            "{app_id}/{document_id}/#",
            "$SYS/{app_id}/{document_id}",
            "a\0/{app_id}/{document_id}",
            "\u{FFFF}/{app_id}/{document_id}",
        ] {
            assert!(Template::parse(template).is_err(), "{template}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig {
            rng_seed: RngSeed::Fixed(1),
            failure_persistence: None,
            ..ProptestConfig::default()
        })]

        #[test]
        fn a_key_adds_no_level_or_wildcard_and_shares_no_topic(
            subjects in prop::collection::btree_set(
                ("[ab]{1,2}", "(a|:|/|\\+|#|\\$|%|%2F|%24|24|\\x00|\u{FFFF}){1,3}", any::<bool>()),
                1..64,
            ),
        ) {
            for template in [MqttSink::DEFAULT_TOPIC, "/{document_id}/{app_id}", "a{app_id}a/a{document_id}a"] {
                let topics: std::collections::BTreeSet<_> = subjects.iter().map(|(app, key, is_document)| topic(template, app, key, *is_document)).collect();
                prop_assert_eq!(topics.len(), subjects.len());
                for topic in topics {
                    prop_assert_eq!(topic.split('/').count(), template.split('/').count());
                    prop_assert!(!topic.contains(['+', '#']) && !topic.starts_with('$'), "{}", topic);
                    prop_assert!(topic.chars().all(is_printable), "{:?}", topic);
                }
            }
        }
    }
}
