//! Formations: one mesh each.

use axum::extract::State;
use peat_gateway_state::record::{
    EnrollmentPolicy, EnrollmentSettings, Formation, FormationStatus, MeshAccess, Peer,
};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::Api;
use super::request::{Ask, Body, Empty, Ids, Order, PageQuery, cursor_after};
use super::response::{Answer, Shown};
use crate::cdc::sinks::credentials::SecretText;
use crate::service::Reply;
use crate::service::formations::{
    EnrollmentChanges, FormationChanges, MeshCredentials, NewFormation,
};
use crate::service::mesh_address::MeshAddresses;

pub(super) fn routes() -> OpenApiRouter<Api> {
    OpenApiRouter::new()
        .routes(routes!(list_formations, create_formation))
        .routes(routes!(get_formation, update_formation, delete_formation))
        .routes(routes!(suspend_formation))
        .routes(routes!(resume_formation))
        .routes(routes!(list_peers))
        .routes(routes!(get_mesh_credentials))
}

/// Who may enrol.
#[derive(Clone, Copy, Default, Serialize, Deserialize, ToSchema)]
enum Policy {
    /// Anyone, without a credential.
    Open,
    /// Holders of a token or of an identity that a rule admits.
    #[default]
    Controlled,
    /// Only whom an operator approves.
    Strict,
}

impl From<Policy> for EnrollmentPolicy {
    fn from(policy: Policy) -> Self {
        match policy {
            Policy::Open => EnrollmentPolicy::Open,
            Policy::Controlled => EnrollmentPolicy::Controlled,
            Policy::Strict => EnrollmentPolicy::Strict,
        }
    }
}

impl From<EnrollmentPolicy> for Policy {
    fn from(policy: EnrollmentPolicy) -> Self {
        match policy {
            EnrollmentPolicy::Open => Policy::Open,
            EnrollmentPolicy::Controlled => Policy::Controlled,
            EnrollmentPolicy::Strict => Policy::Strict,
        }
    }
}

/// Whether the gateway observes a mesh.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "lowercase")]
enum Status {
    /// It does.
    Active,
    /// It doesn't.
    Suspended,
}

/// A formation.
#[derive(Serialize, ToSchema)]
struct FormationView {
    /// The organisation that owns it.
    org_id: String,
    /// Chosen at creation, never changed; also the mesh's name.
    app_id: String,
    /// 8 upper-case hexadecimal digits, unique in the cluster.
    mesh_id: String,
    /// Who may enrol.
    enrollment_policy: Policy,
    /// Whether the gateway observes the mesh.
    status: Status,
    /// Mesh nodes that the gateway dials.
    static_peers: Vec<String>,
    /// How certificates are made, and what they are needed for.
    enrollment: EnrollmentView,
    /// The UDP port at which the gateway's leader listens for this mesh, the same for the formation's whole life; null
    /// where `PEAT_MESH_BIND` has port 0.
    mesh_port: Option<u16>,
    /// Where devices reach it, as `host:port`; empty where the gateway doesn't know. See `PEAT_MESH_ADVERTISE`.
    mesh_addresses: Vec<String>,
    /// Documents that exist, deleted ones included.
    documents: u32,
    /// Unix time in ms.
    created_at: u64,
    /// The number in the header ETag.
    revision: u64,
}

impl FormationView {
    fn of(formation: Formation, addresses: &MeshAddresses) -> Self {
        let enrollment = formation.enrollment_settings().into();
        Self {
            mesh_port: addresses.port(formation.mesh_slot),
            mesh_addresses: addresses.of(formation.mesh_slot),
            enrollment,
            org_id: formation.org_id.as_str().to_owned(),
            app_id: formation.app_id.as_str().to_owned(),
            mesh_id: formation.mesh_id,
            enrollment_policy: formation.enrollment_policy.into(),
            status: match formation.status {
                FormationStatus::Active => Status::Active,
                FormationStatus::Suspended => Status::Suspended,
            },
            static_peers: formation.static_peers,
            documents: formation.documents,
            created_at: formation.created_at,
            revision: formation.revision,
        }
    }
}

/// Which mesh nodes the gateway takes changes from. A key whose certificate was revoked is always refused.
#[derive(Clone, Copy, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
enum Access {
    /// Whoever has the formation secret, until the formation has certified a node; from then on certified nodes only.
    Automatic,
    /// Nodes with a valid certificate.
    Certified,
    /// Whoever has the formation secret: for meshes with nodes that have no certificates.
    Secret,
}

impl From<Access> for MeshAccess {
    fn from(access: Access) -> Self {
        match access {
            Access::Automatic => Self::Automatic,
            Access::Certified => Self::Certified,
            Access::Secret => Self::Secret,
        }
    }
}

impl From<MeshAccess> for Access {
    fn from(access: MeshAccess) -> Self {
        match access {
            MeshAccess::Automatic => Self::Automatic,
            MeshAccess::Certified => Self::Certified,
            MeshAccess::Secret => Self::Secret,
        }
    }
}

/// How a formation's certificates are made, and what they are needed for.
#[derive(Clone, Copy, Serialize, ToSchema)]
struct EnrollmentView {
    /// How long a certificate is valid, ms; 0 is for ever.
    certificate_validity_ms: u64,
    /// Whether who is enrolled gets the formation secret, without which the mesh admits nobody.
    shares_secret: bool,
    /// Which mesh nodes the gateway takes changes from.
    mesh_access: Access,
}

impl From<EnrollmentSettings> for EnrollmentView {
    fn from(settings: EnrollmentSettings) -> Self {
        let EnrollmentSettings { certificate_validity_ms, shares_secret, mesh_access } = settings;
        let mesh_access = mesh_access.unwrap_or(MeshAccess::Automatic).into();
        Self { certificate_validity_ms, shares_secret, mesh_access }
    }
}

/// How a formation's certificates are to be made, and what they are needed for. What is left out stays.
#[derive(Clone, Copy, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct EnrollmentBody {
    /// How long a certificate is valid, ms; 0 is for ever.
    certificate_validity_ms: Option<u64>,
    /// Whether who is enrolled gets the formation secret, without which the mesh admits nobody.
    shares_secret: Option<bool>,
    /// Which mesh nodes the gateway takes changes from. Needs cluster version 6.
    mesh_access: Option<Access>,
}

impl From<EnrollmentBody> for EnrollmentChanges {
    fn from(body: EnrollmentBody) -> Self {
        let EnrollmentBody { certificate_validity_ms, shares_secret, mesh_access } = body;
        Self {
            certificate_validity_ms,
            shares_secret,
            mesh_access: mesh_access.map(MeshAccess::from),
        }
    }
}

/// A new formation. The gateway makes its root of trust, unless one is given.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct FormationBody {
    /// 1 to 128 letters, digits, `_` and `-`; the first a letter or digit.
    app_id: String,
    /// Who may enrol.
    #[serde(default)]
    enrollment_policy: Policy,
    /// Mesh nodes to dial: `host:port`, or `name@host:port` where the endpoint id is derived from the
    /// node's name. At most 64.
    #[serde(default)]
    static_peers: Vec<String>,
    /// How certificates are made; left out, they are valid for 30 days and the formation secret comes with them.
    enrollment: Option<EnrollmentBody>,
    /// The genesis of a mesh that exists, in base64: as it is, or as an earlier single-node gateway stored it
    /// (`PENV` version 1), if this node has the key that sealed it. The mesh's name must be `app_id`.
    #[schema(value_type = Option<String>, write_only)]
    genesis: Option<SecretText>,
}

/// What to change; what is left out stays.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct FormationPatch {
    /// Who may enrol.
    enrollment_policy: Option<Policy>,
    /// Mesh nodes to dial.
    static_peers: Option<Vec<String>>,
    /// How certificates are made from now on.
    enrollment: Option<EnrollmentBody>,
}

/// A mesh node that the gateway has met.
#[derive(Serialize, ToSchema)]
struct PeerView {
    /// Its endpoint id: 64 hexadecimal digits.
    endpoint_id: String,
    /// The same. Elsewhere `peer_id` is a mesh node's id: rather use `endpoint_id`.
    #[schema(deprecated)]
    peer_id: String,
    /// The formation.
    app_id: String,
    /// Where it was last reached.
    addresses: Vec<String>,
    /// Unix time in ms when it was last connected.
    last_seen: u64,
    /// Documents that it had then and the gateway hadn't yet: how far catching up with it has come. Null where it
    /// wasn't connected since the cluster knows this.
    documents_behind: Option<u64>,
}

/// What admits a node to the mesh. Secret.
#[derive(Serialize, ToSchema)]
struct CredentialsView {
    /// The mesh.
    mesh_id: String,
    /// The gateway's endpoint id in the mesh, for devices that enrol there: 64 hexadecimal digits. Not secret.
    gateway_id: String,
    /// Mesh credentials in base64: mesh nodes take them as they are.
    credentials: String,
}

fn shown(api: &Api, reply: Reply<Formation>) -> Shown<FormationView> {
    let revision = reply.value.revision;
    let addresses = api.service.mesh_addresses();
    Shown::of(reply, |formation| FormationView::of(formation, addresses)).tagged(revision)
}

/// Lists an organisation's formations by id.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/formations",
    tag = "formations",
    params(PageQuery),
    responses((status = 200, body = [FormationView]))
)]
async fn list_formations(
    State(api): State<Api>,
    Ids(org): Ids<String>,
    ask: Ask<PageQuery>,
) -> Answer<Vec<FormationView>> {
    let PageQuery { limit, cursor } = ask.parameters;
    let reply = api.service.formations(&ask.call, &org, cursor.as_deref(), limit).await?;
    let page = &reply.value;
    let next = page.items.last().filter(|_| page.more).map(|last| {
        let cursor = cursor_after(last.app_id.as_str());
        format!("/orgs/{org}/formations?limit={limit}&cursor={cursor}")
    });
    let addresses = api.service.mesh_addresses();
    let show = |formation| FormationView::of(formation, addresses);
    Ok(Shown::of(reply, |page| page.items.into_iter().map(show).collect()).followed_by(next))
}

/// Creates a formation with its root of trust.
#[utoipa::path(
    post,
    path = "/orgs/{org_id}/formations",
    tag = "formations",
    request_body = FormationBody,
    responses((status = 201, body = FormationView))
)]
async fn create_formation(
    State(api): State<Api>,
    Ids(org): Ids<String>,
    order: Order<Body<FormationBody>>,
) -> Answer<FormationView> {
    let Body(body) = order.body;
    let location = format!("/orgs/{org}/formations/{}", body.app_id);
    let new = NewFormation {
        app_id: body.app_id,
        enrollment_policy: body.enrollment_policy.into(),
        static_peers: body.static_peers,
        enrollment: body.enrollment.map(|body| EnrollmentChanges::from(body).over_default()),
    };
    let created = match &body.genesis {
        Some(genesis) => api.service.import_formation(&order.call, &org, new, genesis).await?,
        None => api.service.create_formation(&order.call, &org, new).await?,
    };
    Ok(shown(&api, created).created(&location))
}

/// Shows a formation.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/formations/{app_id}",
    tag = "formations",
    responses((status = 200, body = FormationView))
)]
async fn get_formation(
    State(api): State<Api>,
    Ids((org, app)): Ids<(String, String)>,
    ask: Ask<()>,
) -> Answer<FormationView> {
    Ok(shown(&api, api.service.formation(&ask.call, &org, &app).await?))
}

/// Changes a formation.
#[utoipa::path(
    patch,
    path = "/orgs/{org_id}/formations/{app_id}",
    tag = "formations",
    request_body = FormationPatch,
    responses((status = 200, body = FormationView))
)]
async fn update_formation(
    State(api): State<Api>,
    Ids((org, app)): Ids<(String, String)>,
    order: Order<Body<FormationPatch>>,
) -> Answer<FormationView> {
    let Order { call, body: Body(body), expected_revision } = order;
    let changes = FormationChanges {
        enrollment_policy: body.enrollment_policy.map(EnrollmentPolicy::from),
        status: None,
        static_peers: body.static_peers,
        enrollment: body.enrollment.map(EnrollmentChanges::from),
    };
    let service = &api.service;
    Ok(shown(&api, service.update_formation(&call, &org, &app, expected_revision, changes).await?))
}

/// Deletes a formation with its root of trust, peers and documents. Its events stay in the journal.
#[utoipa::path(
    delete,
    path = "/orgs/{org_id}/formations/{app_id}",
    tag = "formations",
    responses((status = 204))
)]
async fn delete_formation(
    State(api): State<Api>,
    Ids((org, app)): Ids<(String, String)>,
    order: Order<Empty>,
) -> Answer<()> {
    let Order { call, expected_revision, .. } = order;
    let reply = api.service.delete_formation(&call, &org, &app, expected_revision).await?;
    Ok(Shown::nothing(reply))
}

/// Stops observing a formation's mesh. What is journalled is still delivered.
#[utoipa::path(
    post,
    path = "/orgs/{org_id}/formations/{app_id}/suspend",
    tag = "formations",
    responses((status = 200, body = FormationView))
)]
async fn suspend_formation(
    State(api): State<Api>,
    Ids(ids): Ids<(String, String)>,
    order: Order<Empty>,
) -> Answer<FormationView> {
    set_status(&api, &ids, order, FormationStatus::Suspended).await
}

/// Observes a formation's mesh again.
#[utoipa::path(
    post,
    path = "/orgs/{org_id}/formations/{app_id}/resume",
    tag = "formations",
    responses((status = 200, body = FormationView))
)]
async fn resume_formation(
    State(api): State<Api>,
    Ids(ids): Ids<(String, String)>,
    order: Order<Empty>,
) -> Answer<FormationView> {
    set_status(&api, &ids, order, FormationStatus::Active).await
}

async fn set_status(
    api: &Api,
    (org, app): &(String, String),
    order: Order<Empty>,
    status: FormationStatus,
) -> Answer<FormationView> {
    let Order { call, expected_revision, .. } = order;
    let changes = FormationChanges { status: Some(status), ..FormationChanges::default() };
    let service = &api.service;
    Ok(shown(api, service.update_formation(&call, org, app, expected_revision, changes).await?))
}

/// Lists the mesh nodes that the gateway has met in a formation, at most 1024.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/formations/{app_id}/peers",
    tag = "formations",
    responses((status = 200, body = [PeerView]))
)]
async fn list_peers(
    State(api): State<Api>,
    Ids((org, app)): Ids<(String, String)>,
    ask: Ask<()>,
) -> Answer<Vec<PeerView>> {
    let reply = api.service.peers(&ask.call, &org, &app).await?;
    let show = |Peer { peer_id, addresses, last_seen, documents_behind, .. }| PeerView {
        endpoint_id: peer_id.clone(),
        peer_id,
        app_id: app.clone(),
        addresses,
        last_seen,
        documents_behind,
    };
    Ok(Shown::of(reply, |peers| peers.into_iter().map(show).collect()))
}

/// Shows what admits a node to the formation's mesh. Secret.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/formations/{app_id}/credentials",
    tag = "formations",
    responses((status = 200, body = CredentialsView))
)]
async fn get_mesh_credentials(
    State(api): State<Api>,
    Ids((org, app)): Ids<(String, String)>,
    ask: Ask<()>,
) -> Answer<CredentialsView> {
    let reply = api.service.mesh_credentials(&ask.call, &org, &app).await?;
    let show = |MeshCredentials { mesh_id, gateway_id, credentials }| CredentialsView {
        mesh_id,
        gateway_id: gateway_id.to_string(),
        credentials: credentials.to_string(),
    };
    Ok(Shown::of(reply, show).secret())
}
