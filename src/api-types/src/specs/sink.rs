//! The settings of a sink.

use std::collections::BTreeSet;

use peat_gateway_state::record::{EventKind, Sink};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

use super::{FieldRule, Spec, rules};
use crate::{
    Credentials, EventKindView, Filter, OrderView, PayloadView, RedactedFields, SecretText,
    SinkOptions, SinkSettings, SinkType, Start,
};

/// The settings of a sink.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = Sink, bound = "")]
#[non_exhaustive]
// A file has references to secrets in place of `Credentials`.
pub struct SinkSpec<Secrets = Credentials> {
    /// A human-readable name: at most 128 bytes, unique in the organization regardless of letter case.
    // Responses have always had this field, even if it is null.
    pub name: Option<String>,
    /// Whether events are delivered. Default: true.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub enabled: Option<bool>,
    /// The kind of destination, with its settings. The kind can't be changed later.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sink_type: Option<SinkType>,
    /// The credentials that the sink uses to authenticate to its destination.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Credentials>)]
    pub credentials: Option<Secrets>,
    /// The names of the stored credentials to keep. The others are replaced by `credentials` or removed, except for
    /// a webhook's `signing_secret` and a `hash_key` that is in use. Credentials that the destination receives can't be kept if its
    /// address, its transport security or `ca` changes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keep_credentials: Option<Vec<String>>,
    /// Selects the events that the sink receives.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub filter: Option<Filter>,
    /// The position at which a new sink starts. It is not stored. Default: `snapshot`, or `now` if the filter
    /// excludes snapshots.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub start: Option<Start>,
    /// Whether an event that the sink rejected blocks later events of the same document. Default: `strict`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub order: Option<OrderView>,
    /// The number of failed attempts after which an event is dead-lettered. Default, also for 0: 16, provided that
    /// other events were delivered.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub attempts_max: Option<u32>,
    /// Whether events contain the JSON inside peat-node's `{"value": "<JSON text>"}` wrapper. Default: true.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unwrap_value: Option<bool>,
    /// How events describe their documents. Default: `patches`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub payload: Option<PayloadView>,
    /// The fields to drop or hash.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub redact: Option<RedactedFields>,
    /// Accepts that the sink delivers stored fields that differ from a newly redacted one only in letter case or
    /// nesting. Otherwise, the request fails with `similar_fields`. It is not stored.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub accept_similar_fields: Option<bool>,
    /// Further settings; `{}` removes them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub options: Option<SinkOptions>,
    /// The sink's former name, so that it keeps its cursor if its destination changes along with its name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub renamed_from: Option<String>,
}

impl<Secrets> SinkSpec<Secrets> {
    /// Replaces the credentials, which may have another type.
    pub fn with_credentials<Other>(self, credentials: Option<Other>) -> SinkSpec<Other> {
        SinkSpec {
            credentials,
            keep_credentials: self.keep_credentials,
            name: self.name,
            enabled: self.enabled,
            sink_type: self.sink_type,
            filter: self.filter,
            start: self.start,
            order: self.order,
            attempts_max: self.attempts_max,
            unwrap_value: self.unwrap_value,
            payload: self.payload,
            redact: self.redact,
            accept_similar_fields: self.accept_similar_fields,
            options: self.options,
            renamed_from: self.renamed_from,
        }
    }
}

impl<Secrets: Default + Serialize + 'static> Spec for SinkSpec<Secrets> {
    const RULES: &'static [FieldRule<Self>] = rules! {
        name: [Create, Update, File, Response], required: [File];
        sink_type: [Create, Update, File, Response], required: [Create, File];
        enabled: [Update, File, Response];
        credentials: [Create, Update, File];
        keep_credentials: [Update];
        accept_similar_fields: [Create, Update];
        start: [Create, File];
        renamed_from: [File];
    };

    fn normalize(&mut self) {
        self.enabled.get_or_insert(true);
        let filter = self.filter.get_or_insert_default();
        let kinds: BTreeSet<_> = filter.kinds.drain(..).map(EventKind::from).collect();
        filter.kinds = kinds.into_iter().map(EventKindView::from).collect();
        self.order.get_or_insert(OrderView::Strict);
        self.attempts_max.take_if(|attempts| *attempts == 0);
        self.unwrap_value.get_or_insert(true);
        self.payload.get_or_insert_default();
        self.redact.take_if(|fields| *fields == RedactedFields::default());
        self.options.iter_mut().for_each(SinkOptions::normalize);
        self.options.take_if(|options| *options == SinkOptions::default());
    }

    fn resets() -> Self {
        Self {
            attempts_max: Some(0),
            redact: Some(RedactedFields::default()),
            options: Some(SinkOptions::default()),
            ..Self::default()
        }
    }
}

/// Returns the stored settings, except for `sink_type`, whose stored form only the server can read.
impl From<&Sink> for SinkSpec {
    fn from(sink: &Sink) -> Self {
        Self {
            name: sink.name.clone(),
            enabled: Some(sink.enabled),
            sink_type: None,
            credentials: None,
            keep_credentials: None,
            filter: Some(sink.filter.clone().into()),
            start: None,
            order: Some(sink.order.unwrap_or_default().into()),
            attempts_max: sink.attempts_max,
            unwrap_value: Some(sink.unwrap_value == Some(true)),
            payload: Some(sink.payload.unwrap_or_default().into()),
            redact: sink.redaction.clone().map(RedactedFields::from),
            options: Some(SinkOptions::read(&sink.sink_type).unwrap_or_default())
                .filter(|set| *set != SinkOptions::default()),
            accept_similar_fields: None,
            renamed_from: None,
        }
    }
}

/// A stored sink. Its JSON is that of [`crate::SinkView`], plus the settings that were added after that type.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SinkResource {
    /// The sink's ID, generated by the gateway.
    pub sink_id: String,
    /// The organization whose events the sink receives.
    pub org_id: String,
    /// The destination, as JSON because a newer gateway may have settings that this build doesn't know.
    pub sink_type: Value,
    /// The kind of the destination in lower case. Unlike `sink_type`, it tells `s3` from `file`. Empty from an earlier
    /// release.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub destination_kind: String,
    /// All other settings.
    #[serde(flatten)]
    pub spec: SinkSpec,
    /// Unix time in ms at which the sink was created.
    pub created_at: u64,
    /// The sink's revision, also sent as `ETag`, for `If-Match`.
    pub revision: u64,
    /// The principal that wrote this revision, if it was recorded.
    pub changed_by: Option<String>,
    /// Unix time in ms at which this revision was written, if it was recorded.
    pub changed_at: Option<u64>,
    /// The signing secret that the gateway generated. Returned only when the sink is created.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub signing_secret: Option<SecretText>,
    /// The number of existing documents that the sink starts with. Returned only when it is created with snapshots.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub initial_documents: Option<u64>,
}

impl SinkResource {
    /// Describes a sink, without a signing secret. `sink_type` is the API's form of its destination.
    pub fn new(sink: Sink, sink_type: Value) -> Self {
        Self {
            spec: SinkSpec::from(&sink),
            destination_kind: SinkSettings::kind_of(&sink.sink_type),
            sink_id: sink.sink_id.as_str().to_owned(),
            org_id: sink.org_id.as_str().to_owned(),
            sink_type,
            created_at: sink.created_at,
            revision: sink.revision,
            changed_at: sink.changed.as_ref().map(|changed| changed.at),
            changed_by: sink.changed.map(|changed| changed.by),
            signing_secret: None,
            initial_documents: None,
        }
    }
}

/// A sink to validate. Its JSON is that of [`crate::SinkValidationBody`].
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct SinkValidation {
    /// The settings, as for a new sink.
    pub sink: SinkSpec,
    /// Skips the destination's settings and the credentials, as an update does if it changes neither.
    #[serde(default)]
    pub keep_destination: bool,
}

impl SinkValidation {
    /// Returns the request to validate a sink.
    pub fn new(sink: SinkSpec, keep_destination: bool) -> Self {
        Self { sink, keep_destination }
    }
}
