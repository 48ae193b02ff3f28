//! Query parameters for search, event flow, jobs and change notifications.

use serde::de::value::StrDeserializer;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use utoipa::IntoParams;

/// The search query.
#[derive(Clone, Debug, Default, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct SearchQuery {
    /// Part of a name, a prefix of an ID, or at least 8 digits of a device's key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub q: Option<String>,
}

/// Filters for the event flow.
#[derive(Clone, Debug, Default, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct FlowQuery {
    /// Only the flow of this organization.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub org_id: Option<String>,
    /// Only data points at or after this Unix time in ms.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub since: Option<u64>,
}

/// Selects the history of the event flow.
#[derive(Clone, Debug, Default, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct FlowHistoryQuery {
    /// Only this organization. Default: all whose sinks the caller can read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub org_id: Option<String>,
    /// Only the deliveries, lag and errors of the sink with this ID.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sink_id: Option<String>,
    /// How far back the history goes, in ms. Default and maximum: 24 hours.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub range_ms: Option<u64>,
}

/// Selects the jobs to list.
#[derive(Clone, Debug, Default, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct JobsQuery {
    /// The organization whose jobs are listed. Default: the cluster's own jobs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub org_id: Option<String>,
}

/// Selects what to watch.
#[derive(Clone, Debug, Default, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct WatchQuery {
    /// The topics to stream, separated by commas: `changed`, `flow` and `cluster`. Default: all.
    #[param(value_type = Option<String>)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub topics: Option<Topics>,
    /// Only this organization's changes and flow.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub org_id: Option<String>,
    /// Streams changes after this log index. Default: only new changes. The `Last-Event-ID` header takes
    /// precedence.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub after: Option<u64>,
}

/// A topic that a client can subscribe to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Topic {
    /// The paths whose responses changed.
    Changed,
    /// Journal heads and cursors.
    Flow,
    /// The cluster's members and leader.
    Cluster,
}

impl Topic {
    /// Every topic.
    pub const ALL: [Self; 3] = [Self::Changed, Self::Flow, Self::Cluster];

    fn name(self) -> &'static str {
        match self {
            Self::Changed => "changed",
            Self::Flow => "flow",
            Self::Cluster => "cluster",
        }
    }
}

/// One or more topics, separated by commas in a query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Topics(pub Vec<Topic>);

impl Serialize for Topics {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let names: Vec<_> = self.0.iter().map(|topic| topic.name()).collect();
        serializer.serialize_str(&names.join(","))
    }
}

impl<'de> Deserialize<'de> for Topics {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let list = String::deserialize(deserializer)?;
        let topics =
            list.split(',').map(|name| Topic::deserialize(StrDeserializer::new(name.trim())));
        topics.collect::<Result<_, _>>().map(Self)
    }
}
