//! Parses the parts of a sink's spec that the replicated state stores in another form.

use std::collections::BTreeSet;

use peat_gateway_api_types::{Credentials, Filter, SinkSpec, SinkType, SpecUsage};
use peat_gateway_cdc::sinks::credentials::{SecretText, SinkCredentials};
use peat_gateway_state::ids::AppId;
use peat_gateway_state::record::{EventKind, SinkFilter};

use crate::Error;
use crate::requests::specs::check_usage;

/// A request to create or update a sink.
pub(crate) struct SinkRequest {
    pub(crate) sink_type: Option<SinkType>,
    pub(crate) filter: Option<SinkFilter>,
    pub(crate) credentials: Option<SinkCredentials>,
    /// The other settings.
    pub(crate) spec: SinkSpec,
}

impl SinkRequest {
    /// Parses a spec.
    ///
    /// # Errors
    /// `invalid_body`, `invalid_filter`.
    pub(super) fn parse(mut spec: SinkSpec, usage: SpecUsage) -> Result<Self, Error> {
        check_usage(&spec, usage)?;
        Ok(Self {
            sink_type: spec.sink_type.take(),
            filter: spec.filter.take().map(sink_filter).transpose()?,
            credentials: spec.credentials.take().map(sink_credentials),
            spec,
        })
    }

    /// Takes the destination of a new sink.
    pub(super) fn take_destination(&mut self) -> SinkType {
        self.sink_type.take().expect("a request to create a sink has a destination")
    }
}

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
pub fn sink_credentials(credentials: Credentials) -> SinkCredentials {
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
