//! Routes for listing, issuing and revoking device certificates.

use axum::extract::State;
use axum::http::Uri;
use peat_gateway_api_types::query::{ExpiringQuery, ListQuery, PageQuery};
use peat_gateway_api_types::{
    CertificateBody, CertificateView, RegistrationBody, RevocationBody, RevocationView, RevokedView,
};
use peat_gateway_control::enrollment::certificates::{NewCertificate, RevocationRequest};
use peat_gateway_control::{Error, Kind};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::Api;
use super::paging::{Paging, cursor_after};
use super::request::{Body, Ids, OptionalBody, ReadRequest, WriteRequest};
use super::response::{ApiResponse, HandlerResult};
use super::selection::{ROWS_MAX, Selection};
use crate::convert::certificates::{certificate_bytes, mesh_permissions, public_key};

/// The characters that are percent-encoded in a path segment: all but the unreserved ones. (RFC 3986 §2.3)
const ENCODED_IN_SEGMENTS: &AsciiSet =
    &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');

pub(super) fn routes() -> OpenApiRouter<Api> {
    OpenApiRouter::new()
        .routes(routes!(list_certificates, issue_certificate))
        .routes(routes!(register_certificate))
        .routes(routes!(get_certificate))
        .routes(routes!(revoke_certificate))
        .routes(routes!(list_revocations))
}

/// Lists a formation's certificates by node ID. Expired and revoked certificates are listed for 30 days.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/formations/{app_id}/certificates",
    tag = "certificates",
    params(PageQuery, ExpiringQuery),
    responses((status = 200, body = [CertificateView]))
)]
async fn list_certificates(
    State(api): State<Api>,
    Ids((org, app)): Ids<(String, String)>,
    request: ReadRequest<(PageQuery, ExpiringQuery)>,
) -> HandlerResult<Vec<CertificateView>> {
    let (page, ExpiringQuery { expiring_within_ms }) = request.parameters;
    let Paging { limit, cursor } = page.try_into()?;
    let service = &api.service;
    if let Some(within_ms) = expiring_within_ms {
        let reply =
            service.certificates.list_expiring(&request.call, &org, &app, within_ms, limit).await?;
        return Ok(ApiResponse::of(reply, |found| found.into_iter().map(Into::into).collect()));
    }
    let reply =
        service.certificates.list(&request.call, &org, &app, cursor.as_deref(), limit).await?;
    let page = &reply.value;
    let next = page.items.last().filter(|_| page.more).map(|last| {
        let cursor = cursor_after(last.node_id.as_str());
        format!("/orgs/{org}/formations/{app}/certificates?limit={limit}&cursor={cursor}")
    });
    let response = ApiResponse::of(reply, |page| page.items.into_iter().map(Into::into).collect());
    Ok(response.with_next_page(next))
}

/// Issues a certificate for a key, or reissues it with a different tier or permissions.
#[utoipa::path(
    post,
    path = "/orgs/{org_id}/formations/{app_id}/certificates",
    tag = "certificates",
    request_body = CertificateBody,
    responses((status = 201, body = CertificateView))
)]
async fn issue_certificate(
    State(api): State<Api>,
    Ids((org, app)): Ids<(String, String)>,
    request: WriteRequest<Body<CertificateBody>>,
) -> HandlerResult<CertificateView> {
    let WriteRequest { call, body: Body(body), .. } = request;
    let key = match (&body.public_key, body.derive_key) {
        (Some(given), false) => public_key(given)?,
        (None, true) => {
            api.service.formations.derive_device_key(&call, (&org, &app), &body.node_id).await?
        }
        _ => {
            let error = Error::field(
                "invalid_body",
                "/public_key",
                "send either `public_key` or `derive_key`",
            );
            return Err(Error { kind: Kind::Unprocessable, ..error }.into());
        }
    };
    let new = NewCertificate {
        key,
        node_id: body.node_id,
        tier: body.tier.into(),
        permissions: mesh_permissions(body.permissions)?,
        validity_ms: body.certificate_validity_ms.or_else(|| body.derive_key.then_some(0)),
    };
    let reply = api.service.certificates.issue(&call, &org, &app, new).await?;
    Ok(created(&org, &app, ApiResponse::of(reply, Into::into)))
}

/// Registers a certificate that was signed by a device with permission to enroll others or, if the formation
/// adopts certificates, by the mesh's authority.
#[utoipa::path(
    post,
    path = "/orgs/{org_id}/formations/{app_id}/delegated-certificates",
    tag = "certificates",
    request_body = RegistrationBody,
    responses((status = 201, body = CertificateView))
)]
async fn register_certificate(
    State(api): State<Api>,
    Ids((org, app)): Ids<(String, String)>,
    request: WriteRequest<Body<RegistrationBody>>,
) -> HandlerResult<CertificateView> {
    let WriteRequest { call, body: Body(body), .. } = request;
    let signed = certificate_bytes(&body.certificate)?;
    let reply = api.service.certificates.register(&call, &org, &app, signed).await?;
    Ok(created(&org, &app, ApiResponse::of(reply, Into::into)))
}

fn created(
    org: &str,
    app: &str,
    response: ApiResponse<CertificateView>,
) -> ApiResponse<CertificateView> {
    let node = response.value().map(|view| view.peer_id.as_str()).unwrap_or_default();
    // Unlike the other IDs, a node ID may contain spaces, slashes and non-ASCII characters.
    let node = utf8_percent_encode(node, ENCODED_IN_SEGMENTS).to_string();
    response.created(&format!("/orgs/{org}/formations/{app}/certificates/{node}"))
}

/// Returns a device's latest certificate.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/formations/{app_id}/certificates/{node_id}",
    tag = "certificates",
    params(("node_id" = String, Path, description = "The device's node ID, percent-encoded")),
    responses((status = 200, body = CertificateView))
)]
async fn get_certificate(
    State(api): State<Api>,
    Ids((org, app, node)): Ids<(String, String, String)>,
    request: ReadRequest<()>,
) -> HandlerResult<CertificateView> {
    let reply = api.service.certificates.get(&request.call, &org, &app, &node).await?;
    Ok(ApiResponse::of(reply, Into::into))
}

/// Revokes a device's certificate. Its key stays revoked for as long as the formation exists. A formation that
/// adopts certificates also revokes a node ID whose device has not made contact yet.
#[utoipa::path(
    post,
    path = "/orgs/{org_id}/formations/{app_id}/certificates/{node_id}/revoke",
    tag = "certificates",
    params(("node_id" = String, Path, description = "The device's node ID, percent-encoded")),
    request_body = RevocationBody,
    responses((status = 200, body = RevokedView))
)]
async fn revoke_certificate(
    State(api): State<Api>,
    Ids((org, app, node)): Ids<(String, String, String)>,
    request: WriteRequest<OptionalBody<RevocationBody>>,
) -> HandlerResult<RevokedView> {
    let WriteRequest { call, body: OptionalBody(body), .. } = request;
    let key = body.public_key.as_deref().map(public_key).transpose()?;
    let revoking = RevocationRequest {
        reason: body.reason,
        eject: body.eject,
        key,
        keep_token: body.keep_token,
    };
    let reply = api.service.certificates.revoke(&call, &org, &app, &node, revoking).await?;
    Ok(ApiResponse::of(reply, |revoked| RevokedView {
        certificate: revoked.certificate.map(Into::into),
        others: revoked.others,
        revoked_token: revoked.ways_back.revoked_token,
        token_devices: revoked.ways_back.token_devices,
        next_steps: revoked.ways_back.next_steps,
    }))
}

/// Lists a formation's revoked keys.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/formations/{app_id}/revocations",
    tag = "certificates",
    params(PageQuery, ListQuery),
    responses((status = 200, body = [RevocationView]))
)]
async fn list_revocations(
    State(api): State<Api>,
    Ids((org, app)): Ids<(String, String)>,
    uri: Uri,
    request: ReadRequest<(PageQuery, ListQuery)>,
) -> HandlerResult<Vec<RevocationView>> {
    let (page, list) = request.parameters;
    let Paging { limit, cursor } = page.try_into()?;
    let service = &api.service;
    if let Some(selection) = Selection::parse(list, cursor.as_deref(), limit)? {
        let all = service
            .certificates
            .list_revocations(&request.call, &org, &app, None, ROWS_MAX)
            .await?;
        return selection.respond(&uri, all, RevocationView::from).await;
    }
    let reply = service
        .certificates
        .list_revocations(&request.call, &org, &app, cursor.as_deref(), limit)
        .await?;
    let page = &reply.value;
    let next = page.items.last().filter(|_| page.more).map(|last| {
        let cursor = cursor_after(&last.subject.to_string());
        format!("/orgs/{org}/formations/{app}/revocations?limit={limit}&cursor={cursor}")
    });
    let response = ApiResponse::of(reply, |page| page.items.into_iter().map(Into::into).collect());
    Ok(response.with_next_page(next))
}
