//! Conversions for sinks.

use std::collections::BTreeSet;

use peat_gateway_api_types::{
    Credentials, Filter, RedactedFields, SinkBody, SinkPatch, SinkType, SinkView,
};
use peat_gateway_cdc::sinks::SinkType as CdcSinkType;
use peat_gateway_cdc::sinks::credentials::{SecretText, SinkCredentials};
use peat_gateway_control::Error;
use peat_gateway_control::sinks::{NewSink, SinkChanges};
use peat_gateway_state::ids::AppId;
use peat_gateway_state::record::{
    DeliveryOrder, EventKind, Payload, Redaction, Sink, SinkFilter, SinkKind,
};

fn sink_filter(filter: Filter) -> Result<SinkFilter, Error> {
    let parse = |(index, text): (usize, &String)| {
        AppId::parse(text).map_err(|invalid| {
            Error::field("invalid_filter", &format!("/filter/app_ids/{index}"), invalid.0)
        })
    };
    let app_ids = filter.app_ids.iter().enumerate().map(parse).collect::<Result<_, _>>()?;
    let kinds: BTreeSet<EventKind> = filter.kinds.into_iter().map(EventKind::from).collect();
    Ok(SinkFilter {
        app_ids,
        collections: filter.collections,
        kinds: (!kinds.is_empty()).then(|| kinds.into_iter().collect()),
        key_prefixes: Some(filter.key_prefixes).filter(|prefixes| !prefixes.is_empty()),
    })
}

/// Converts credentials to the form that is encrypted and stored.
pub(crate) fn sink_credentials(credentials: Credentials) -> SinkCredentials {
    let secret = |text: Option<String>| text.map(SecretText::new);
    SinkCredentials {
        signing_secrets: [credentials.signing_secret, credentials.previous_signing_secret]
            .into_iter()
            .filter_map(secret)
            .collect(),
        bearer_token: secret(credentials.bearer_token),
        headers: credentials
            .headers
            .into_iter()
            .map(|(name, value)| (name, SecretText::new(value)))
            .collect(),
        user: secret(credentials.user),
        password: secret(credentials.password),
        token: secret(credentials.token),
        creds: secret(credentials.creds),
        ca: secret(credentials.ca),
        client_certificate: secret(credentials.client_certificate),
        client_key: secret(credentials.client_key),
        hash_key: secret(credentials.hash_key),
    }
}

/// Returns the form of a destination's settings that the replicated state stores.
pub(crate) fn stored_sink_type(sink_type: SinkType) -> SinkKind {
    CdcSinkType::from(sink_type).stored()
}

/// Converts a new sink, validating the IDs in its filter.
pub(crate) fn new_sink(body: SinkBody) -> Result<NewSink, Error> {
    Ok(NewSink {
        sink_type: stored_sink_type(body.sink_type),
        filter: sink_filter(body.filter)?,
        start: body.start.into(),
        credentials: body.credentials.map(sink_credentials),
        order: body.order.map(DeliveryOrder::from),
        attempts_max: body.attempts_max,
        name: body.name,
        unwrap_value: body.unwrap_value,
        payload: body.payload.map(Payload::from),
        redaction: body.redact.map(Redaction::from),
    })
}

/// Converts changes to a sink, validating the IDs in its filter.
pub(crate) fn sink_changes(patch: SinkPatch) -> Result<SinkChanges, Error> {
    Ok(SinkChanges {
        enabled: patch.enabled,
        sink_type: patch.sink_type.map(stored_sink_type),
        filter: patch.filter.map(sink_filter).transpose()?,
        credentials: patch.credentials.map(sink_credentials),
        order: patch.order.map(DeliveryOrder::from),
        attempts_max: patch.attempts_max,
        name: patch.name,
        unwrap_value: patch.unwrap_value,
        payload: patch.payload.map(Payload::from),
        redaction: patch.redact.map(Redaction::from),
    })
}

/// Describes a sink, without a signing secret.
pub(crate) fn sink_view(sink: Sink) -> SinkView {
    SinkView {
        sink_id: sink.sink_id.as_str().to_owned(),
        org_id: sink.org_id.as_str().to_owned(),
        sink_type: CdcSinkType::to_json(&sink.sink_type),
        attempts_max: sink.attempts_max,
        filter: sink.filter.into(),
        order: sink.order.unwrap_or_default().into(),
        unwrap_value: sink.unwrap_value == Some(true),
        payload: sink.payload.unwrap_or_default().into(),
        redact: sink.redaction.map(RedactedFields::from),
        enabled: sink.enabled,
        name: sink.name,
        created_at: sink.created_at,
        revision: sink.revision,
        changed_at: sink.changed.as_ref().map(|changed| changed.at),
        changed_by: sink.changed.map(|changed| changed.by),
        signing_secret: None,
    }
}
