//! The settings of a sink.

use std::collections::BTreeSet;

use peat_gateway_state::record::EventKind;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{FieldRule, Spec, rules};
use crate::{
    Credentials, EventKindView, Filter, OrderView, PayloadView, RedactedFields, SinkOptions,
    SinkType, SinkView, Start,
};

/// The settings of a sink.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = Sink, bound = "")]
#[non_exhaustive]
// A file has references to secrets in place of `Credentials`.
pub struct SinkSpec<Secrets = Credentials> {
    /// A human-readable name: at most 128 bytes, unique in the organization regardless of letter case.
    #[serde(skip_serializing_if = "Option::is_none")]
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
    /// Whether events have `device_time_ms`, if their collection has a time field. Default: true for a new sink.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub device_time: Option<bool>,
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
            device_time: self.device_time,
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
        name: [Create, Update, File], required: [File];
        sink_type: [Create, Update, File], required: [Create, File];
        enabled: [Update, File];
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

/// Returns the stored settings, except for `sink_type`, which may have settings that this build doesn't know.
impl From<&SinkView> for SinkSpec {
    fn from(sink: &SinkView) -> Self {
        Self {
            name: sink.name.clone(),
            enabled: Some(sink.enabled),
            sink_type: None,
            credentials: None,
            keep_credentials: None,
            filter: Some(sink.filter.clone()),
            start: None,
            order: Some(sink.order),
            attempts_max: sink.attempts_max,
            unwrap_value: Some(sink.unwrap_value),
            device_time: Some(sink.device_time),
            payload: Some(sink.payload),
            redact: sink.redact.clone(),
            options: sink.options.clone(),
            accept_similar_fields: None,
            renamed_from: None,
        }
    }
}
