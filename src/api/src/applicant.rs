//! Builds an applicant from an enrollment request's body, bearer token and TLS client certificate.

use axum::http::HeaderMap;
use peat_gateway_api_types::EnrollBody;
use peat_gateway_control::Error;
use peat_gateway_control::enrollment::proof::Proof;
use peat_gateway_control::enrollment::tokens::is_token;
use peat_gateway_control::enrollment::{Applicant, Evidence, ProviderCredentials};
use peat_gateway_identity::oidc::Token;
use zeroize::Zeroizing;

use super::bearer::bearer;
use super::client_certificate::ClientChain;
use super::request::{Body, WriteRequest};
use crate::convert::applicant::{evidence, signature};
use crate::convert::certificates::public_key;

pub(super) fn applicant(
    (org, app): (&str, &str),
    headers: &HeaderMap,
    handshake: Option<&ClientChain>,
    request: WriteRequest<Body<EnrollBody>>,
) -> Result<(Applicant, Proof), Error> {
    let WriteRequest { call, body: Body(body), .. } = request;
    let proof = Proof { timestamp_ms: body.timestamp_ms, signature: signature(&body.signature)? };
    // Any other bearer token is a proxy's or an operator's secret, and must not reach a tenant's provider.
    let own_token = bearer(headers).filter(|text| is_token(text)).map(str::to_owned);
    let incidental = bearer(headers)
        .filter(|text| Token::read(text).is_some())
        .map(|token| Evidence::Token(token.to_owned()))
        .or_else(|| handshake.map(|chain| Evidence::Handshake(chain.0.to_vec())));
    let applicant = Applicant {
        vouching: ProviderCredentials { shown: evidence(&body)?, incidental, idp_id: body.idp_id },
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
