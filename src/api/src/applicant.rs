//! Builds an applicant from an enrollment request's body, bearer token and TLS client certificate.

use std::collections::BTreeMap;

use axum::body::Bytes;
use axum::http::HeaderMap;
use peat_gateway_api_types::EnrollBody;
use peat_gateway_control::Error;
use peat_gateway_control::enrollment::proof::Proof;
use peat_gateway_control::enrollment::tokens::is_token;
use peat_gateway_control::enrollment::unsigned::incomplete_request;
use peat_gateway_control::enrollment::{Applicant, Evidence, ProviderCredentials};
use peat_gateway_identity::oidc::Token;
use serde::Deserialize;
use serde::de::IgnoredAny;
use zeroize::Zeroizing;

use super::bearer::bearer;
use super::client_certificate::ClientChain;
use super::request::{Body, FromBody, TolerantBody, WriteRequest};
use crate::convert::applicant::{evidence, signature};
use crate::convert::certificates::public_key;

/// The body of an enrollment request.
pub(super) enum EnrollRequest {
    Signed(Box<EnrollBody>),
    /// The single-node gateway's form, which has neither `timestamp_ms` nor `signature`.
    Unsigned(UnsignedBody),
}

/// The fields that the single-node gateway reads. It ignores all others.
#[derive(Default, Deserialize)]
pub(super) struct UnsignedBody {
    token: Option<String>,
    public_key: Option<String>,
    node_id: Option<String>,
}

impl FromBody for EnrollRequest {
    fn read(headers: &HeaderMap, bytes: &Bytes) -> Result<Self, Error> {
        let error = match Body::read(headers, bytes) {
            Ok(Body(body)) => return Ok(Self::Signed(Box::new(body))),
            Err(error) => error,
        };
        if bytes.trim_ascii().is_empty() {
            return Ok(Self::Unsigned(UnsignedBody::default()));
        }
        let fields = TolerantBody::<BTreeMap<String, IgnoredAny>>::read(headers, bytes);
        let is_unsigned = fields.is_ok_and(|TolerantBody(fields)| {
            !fields.contains_key("signature") && !fields.contains_key("timestamp_ms")
        });
        if !is_unsigned {
            return Err(error);
        }
        TolerantBody::read(headers, bytes).map(|TolerantBody(body)| Self::Unsigned(body))
    }
}

/// Explains why a request's bearer token didn't count as the enrollment token that the formation requires.
pub(super) fn explain_ignored_bearer(error: Error, headers: &HeaderMap) -> Error {
    if error.code != "token_required" || bearer(headers).is_none() {
        return error;
    }
    let detail = "this formation requires an enrollment token, and the bearer token is not one. Send the `peat_…` \
                  secret that was returned when the token was created, not its `token_id`. An identity provider's \
                  token needs a provider in this organization, and must be sent in the body as `token` unless it is a JWT";
    Error { detail: detail.to_owned(), ..error }
}

pub(super) fn applicant(
    org: &str,
    app: &str,
    headers: &HeaderMap,
    handshake: Option<&ClientChain>,
    request: WriteRequest<EnrollRequest>,
) -> Result<(Applicant, Option<Proof>), Error> {
    let WriteRequest { call, body, .. } = request;
    let (proof, body) = match body {
        EnrollRequest::Signed(body) => {
            let signature = signature(&body.signature)?;
            (Some(Proof { timestamp_ms: body.timestamp_ms, signature }), *body)
        }
        EnrollRequest::Unsigned(UnsignedBody {
            token,
            public_key: Some(public_key),
            node_id: Some(node_id),
        }) => (None, EnrollBody { token, public_key, node_id, ..EnrollBody::default() }),
        EnrollRequest::Unsigned(UnsignedBody { public_key, .. }) => {
            let field = if public_key.is_none() { "public_key" } else { "node_id" };
            let problem = format!("missing field `{field}`");
            return Err(incomplete_request((org, app), &format!("/{field}"), &problem));
        }
    };
    // Any other bearer token is a proxy's or an operator's secret, and must not reach a tenant's provider.
    let own_token = bearer(headers).filter(|text| is_token(text)).map(str::to_owned);
    let incidental = bearer(headers)
        .filter(|text| Token::read(text).is_some())
        .map(|token| Evidence::Token(token.to_owned()))
        .or_else(|| handshake.map(|chain| Evidence::Handshake(chain.0.to_vec())));
    let applicant = Applicant {
        provider_credentials: ProviderCredentials {
            shown: evidence(&body)?,
            incidental,
            idp_id: body.idp_id,
        },
        org: org.to_owned(),
        app: app.to_owned(),
        key: public_key(&body.public_key)?,
        node_id: body.node_id,
        tier: body.tier.map(Into::into),
        token: body.token.or(own_token).map(Zeroizing::new),
        source: call.source,
        request_id: call.request_id,
    };
    Ok((applicant, proof))
}
