//! Topics and streams whose names an organization chooses freely, on servers that other organizations may use too.

use std::fmt;

use peat_gateway_api_types::KafkaTarget;
use peat_gateway_state::ids::OrgId;

use super::{Kind, NodeSettings, Server, Settings, Target, kafka, mqtt, redis};

/// The Kafka or MQTT topics or the Redis stream that a sink writes to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Channel {
    /// The servers that the sink connects to first.
    pub servers: Vec<Server>,
    name: Name,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Name {
    /// A topic, in which `{app_id}` stands for any formation.
    Topic(String),
    /// Every topic whose name begins with this organization and a dot.
    TopicsOf(OrgId),
    /// MQTT topics, in which `{app_id}` stands for any text within a level.
    MqttTopic(String),
    /// A stream in a database.
    Stream(u16, String),
}

impl Settings {
    /// Returns the sink's channel, or `None` if its type keeps organizations apart by itself.
    pub fn channel(&self, org: &OrgId, node: &NodeSettings) -> Option<Channel> {
        match &self.target {
            Target::Kafka(KafkaTarget { sink, .. }) => {
                let servers = kafka::servers(&kafka::brokers(sink, node).ok()?);
                // Either placeholder can stand for any text without a dot.
                let topic = sink.topic.replace(kafka::COLLECTION, kafka::FORMATION);
                Some(Channel { servers, name: Name::Topic(topic) })
            }
            Target::Redis(sink) => {
                let name = Name::Stream(redis::database(sink)?, sink.stream.clone());
                Some(Channel { servers: sink.hosts(), name })
            }
            Target::Mqtt(sink) => {
                let topic = mqtt::Template::parse(&sink.topic).ok()?.pattern(org, kafka::FORMATION);
                Some(Channel { servers: sink.hosts(), name: Name::MqttTopic(topic) })
            }
            Target::Nats(_)
            | Target::Webhook(_)
            | Target::File(_)
            | Target::S3(_)
            | Target::Postgres(_) => None,
        }
    }
}

impl Channel {
    /// Returns the topics that are reserved for an organization on the platform's default brokers, if there are any.
    pub fn reserved_for(org: &OrgId, node: &NodeSettings) -> Option<Self> {
        let servers = kafka::servers(node.kafka_brokers.as_ref()?);
        Some(Self { servers, name: Name::TopicsOf(org.clone()) })
    }

    /// Whether both can stand for the same name. Ignores the servers.
    pub fn overlaps(&self, other: &Self) -> bool {
        match (&self.name, &other.name) {
            // IDs have no dots, so a placeholder never spans one.
            (Name::Topic(one), Name::Topic(two)) => all_can_match(one, two, '.'),
            (Name::MqttTopic(one), Name::MqttTopic(two)) => all_can_match(one, two, '/'),
            (Name::Topic(topic), Name::TopicsOf(org))
            | (Name::TopicsOf(org), Name::Topic(topic)) => {
                topic.split_once('.').is_some_and(|(first, _)| can_match(first, org.as_str()))
            }
            (one, two) => one == two,
        }
    }
}

impl fmt::Display for Channel {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.name {
            Name::Topic(topic) => write!(formatter, "topic {topic}"),
            Name::TopicsOf(org) => write!(formatter, "topics {org}.*"),
            Name::MqttTopic(topic) => {
                write!(formatter, "topics {}", topic.replace(kafka::FORMATION, "+"))
            }
            Name::Stream(_, stream) => write!(formatter, "stream {stream}"),
        }
    }
}

/// Whether two names have equally many parts, each of which [can match](can_match).
fn all_can_match(one: &str, two: &str, separator: char) -> bool {
    one.split(separator).count() == two.split(separator).count()
        && one.split(separator).zip(two.split(separator)).all(|(one, two)| can_match(one, two))
}

/// Whether two names can be equal once their placeholders are filled in. Ignores the text between two placeholders, so
/// it errs toward `true`.
fn can_match(one: &str, two: &str) -> bool {
    match (FixedEnds::of(one), FixedEnds::of(two)) {
        (None, None) => one == two,
        (Some(ends), None) => ends.enclose(two),
        (None, Some(ends)) => ends.enclose(one),
        (Some(one), Some(two)) => one.are_compatible(&two),
    }
}

/// The text before a name's first placeholder and after its last one.
struct FixedEnds<'n> {
    prefix: &'n str,
    suffix: &'n str,
}

impl<'n> FixedEnds<'n> {
    /// Returns `None` if the name has no placeholder.
    fn of(name: &'n str) -> Option<Self> {
        let (prefix, _) = name.split_once(kafka::FORMATION)?;
        let (_, suffix) = name.rsplit_once(kafka::FORMATION)?;
        Some(Self { prefix, suffix })
    }

    /// Whether `name` has these ends, with some text between them.
    fn enclose(&self, name: &str) -> bool {
        let middle = name.strip_prefix(self.prefix).and_then(|rest| rest.strip_suffix(self.suffix));
        middle.is_some_and(|middle| !middle.is_empty())
    }

    /// Whether one name can have both pairs of ends.
    fn are_compatible(&self, other: &Self) -> bool {
        let prefixes_agree =
            self.prefix.starts_with(other.prefix) || other.prefix.starts_with(self.prefix);
        let suffixes_agree =
            self.suffix.ends_with(other.suffix) || other.suffix.ends_with(self.suffix);
        prefixes_agree && suffixes_agree
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn topics_overlap_if_some_formations_make_them_equal() {
        let channel = |name| Channel { servers: Vec::new(), name };
        let topic = |name: &str| channel(Name::Topic(name.to_owned()));
        let zenith = channel(Name::TopicsOf(OrgId::from_trusted("zenith")));
        for (one, two, overlaps) in [
            ("changes", topic("changes"), true),
            ("changes", topic("changes-2"), false),
            ("{app_id}", topic("changes"), true),
            ("{app_id}", topic("a.changes"), false),
            ("peat.{app_id}", topic("peat.field"), true),
            ("a-{app_id}", topic("{app_id}-b"), true),
            ("a-{app_id}", topic("b-{app_id}"), false),
            ("acme.{app_id}", topic("zenith.{app_id}"), false),
            ("zenith.anything.else", zenith.clone(), true),
            ("zen{app_id}.changes", zenith.clone(), true),
            ("zenith-2.changes", zenith.clone(), false),
            ("acme.zenith", zenith, false),
        ] {
            assert_eq!(topic(one).overlaps(&two), overlaps, "{one} and {two}");
            assert_eq!(two.overlaps(&topic(one)), overlaps, "{two} and {one}");
        }
    }
}
