//! Key construction for all rows. [`crate::space`] documents which key space holds which rows, and
//! `kinds` declares each kind of row, with the markers that tell it from the others in its space.
//!
//! ```text
//!   org 00 01 │ app 00 01 │ document 00 01 │ be64 document sequence
//!   └ all rows of an organization ┘
//! ```
//!
//! Keys never include their key space byte; the store prepends it.

mod coverage;
pub(crate) mod device_keys;
mod directory;
mod documents;
pub(crate) mod kinds;
mod notification;
mod owned_row;
mod presence;
pub(crate) mod recovery;
mod rotation;

use crate::codec::{Key, take_text};
use crate::ids::{AppId, MeshNodeId, NodeId, OrgId, PublicKey, ScopedId, SinkId, TokenId};
use crate::record::{AuditMark, ClusterKey, Due, Grantee, ImportKey, ImportSource, RoleBinding};

pub use coverage::*;
pub use directory::*;
pub use documents::*;
pub use kinds::{Bound, Owner, Removal, RowKind};
pub use notification::*;
pub use owned_row::OwnedRow;
pub use presence::*;
pub use recovery::formation_of_erasure;
pub use rotation::*;

/// A half-open range of keys of one space: `start <= key < end`.
pub type KeyRange = (Vec<u8>, Vec<u8>);

/// Returns the key of a row of [`crate::Space::Cluster`].
pub fn cluster(key: ClusterKey) -> Vec<u8> {
    vec![key as u8]
}

/// Returns the key of a removed node.
pub fn removed_node(node: NodeId) -> Vec<u8> {
    Key::new().text(&node.to_string()).into_bytes()
}

/// Returns the key of the row that lists a node's encryption keys.
pub fn node_keys(node: NodeId) -> Vec<u8> {
    Key::new().text(&node.to_string()).into_bytes()
}

/// Extracts the organization and record ID from a key in [`crate::space::SEALED`]; `None` if malformed.
pub fn sealed_record(key: &[u8]) -> Option<(String, String)> {
    let (org, rest) = take_text(key)?;
    let (record, _) = take_text(rest)?;
    Some((org, record))
}

/// Returns the key of an organization and of its counters.
pub fn organization(org: &OrgId) -> Vec<u8> {
    of_organization(org).into_bytes()
}

/// Extracts the organization from the start of a key; `None` if the key doesn't start with one.
pub fn organization_id(key: &[u8]) -> Option<OrgId> {
    let (org, _) = take_text(key)?;
    Some(OrgId::from_trusted(org))
}

/// Returns the key of an imported record's mark.
pub fn import_mark(source: &ImportSource, key: &ImportKey) -> Vec<u8> {
    let key = crate::codec::encode(key);
    of_organization(&source.org_id).number(source.created_at).fixed(&key).into_bytes()
}

/// Returns the key of a formation and of its genesis.
pub fn formation(org: &OrgId, app: &AppId) -> Vec<u8> {
    of_formation(org, app).into_bytes()
}

/// Extracts the organization and formation from the start of a key; `None` if it isn't a formation's key.
pub fn formation_of(key: &[u8]) -> Option<(OrgId, AppId)> {
    let (org, rest) = take_text(key)?;
    let (app, _) = take_text(rest)?;
    Some((OrgId::from_trusted(org), AppId::from_trusted(app)))
}

/// Returns the key of a provider and its secret, a role binding, an API token, a session or an approval.
pub fn scoped(id: &ScopedId) -> Vec<u8> {
    of_scoped(id).into_bytes()
}

/// Returns the key of the sponsors of a record in `space`.
pub fn sponsors(space: crate::Space, id: &ScopedId) -> Vec<u8> {
    of_scoped(id).fixed(&[space.byte()]).into_bytes()
}

/// Returns the range of an owner's records whose IDs begin with `prefix`. The owner `None` is the platform.
pub fn scoped_range(owner: Option<&OrgId>, prefix: &str) -> KeyRange {
    of_owner(owner).fixed(prefix.as_bytes()).range()
}

/// Returns the key that indexes a binding by its grantee.
pub fn grantee_role(binding: &RoleBinding) -> Vec<u8> {
    of_grantee(&binding.grantee).text(&binding.id().to_string()).into_bytes()
}

/// Returns the range of a grantee's bindings.
pub fn grantee_range(grantee: &Grantee) -> KeyRange {
    of_grantee(grantee).range()
}

/// Returns the range of the bindings of all people and groups of a provider.
pub fn grantees_range(provider: &ScopedId) -> KeyRange {
    of_scoped(provider).range()
}

/// Returns the key of a mesh ID.
pub fn mesh_id(mesh_id: &str) -> Vec<u8> {
    mesh_id.as_bytes().to_vec()
}

/// Returns the key of an organization's lowercased ID.
pub fn organization_name(org: &OrgId) -> Vec<u8> {
    organization(&OrgId::from_trusted(org.as_str().to_ascii_lowercase()))
}

/// Returns the key of a mesh slot.
pub fn mesh_slot(slot: u16) -> Vec<u8> {
    slot.to_be_bytes().to_vec()
}

/// Returns the slot from a key of [`crate::Space::MeshSlot`]; `None` if the key is malformed.
pub fn slot_of(key: &[u8]) -> Option<u16> {
    key.try_into().map(u16::from_be_bytes).ok()
}

/// Returns the key of a mesh node of a formation.
pub fn peer(org: &OrgId, app: &AppId, peer_id: &str) -> Vec<u8> {
    of_formation(org, app).text(peer_id).into_bytes()
}

/// Returns the range of a formation's mesh nodes.
pub fn peer_range(org: &OrgId, app: &AppId) -> KeyRange {
    (formation(org, app), link_settings(org, app))
}

/// Returns the key of a formation's [`crate::record::LinkSettings`].
pub fn link_settings(org: &OrgId, app: &AppId) -> Vec<u8> {
    kinds::LINK_SETTINGS.in_formation(org, app).into_bytes()
}

/// Returns the key of a device's [`crate::record::LinkReport`].
pub fn link_report(org: &OrgId, app: &AppId, device: &PublicKey) -> Vec<u8> {
    kinds::LINK_REPORT.in_formation(org, app).fixed(&device.0).into_bytes()
}

/// Returns the key of a formation's [`crate::record::CollectionPolicies`].
pub fn collection_policies(org: &OrgId, app: &AppId) -> Vec<u8> {
    kinds::COLLECTION_POLICIES.in_formation(org, app).into_bytes()
}

/// Returns the key of a formation's settings, by name.
pub(crate) fn formation_settings(org: &OrgId, app: &AppId) -> Vec<u8> {
    kinds::FORMATION_SETTINGS.in_formation(org, app).into_bytes()
}

/// Returns the key of a formation's [`crate::record::DocumentRequests`].
pub fn document_requests(org: &OrgId, app: &AppId) -> Vec<u8> {
    kinds::DOCUMENT_REQUESTS.in_formation(org, app).into_bytes()
}

/// Returns the key of a formation's [`crate::record::DocumentTotals`].
pub fn document_totals(org: &OrgId, app: &AppId) -> Vec<u8> {
    kinds::DOCUMENT_TOTALS.in_formation(org, app).into_bytes()
}

/// Returns the record ID to which a formation's encrypted application key is bound. No formation has this ID.
pub fn application_key_record(app: &AppId) -> String {
    kinds::APPLICATION_KEY.record_id(app.as_str())
}

/// Returns the key of a formation's application key in [`crate::Space::Genesis`].
pub fn application_key(org: &OrgId, app: &AppId) -> Vec<u8> {
    kinds::APPLICATION_KEY.in_formation(org, app).into_bytes()
}

/// Returns the key of a mesh node's certificate, and of the revoked key recorded for its node ID.
pub fn certificate(org: &OrgId, app: &AppId, node: &MeshNodeId) -> Vec<u8> {
    of_formation(org, app).text(node.as_str()).into_bytes()
}

/// Returns the key of the rows about a device's public key: node ID, revocation and request.
pub fn subject(org: &OrgId, app: &AppId, subject: &PublicKey) -> Vec<u8> {
    of_formation(org, app).fixed(&subject.0).into_bytes()
}

/// Returns the index key recording that a delegate signed a mesh node's certificate.
pub fn delegated(org: &OrgId, app: &AppId, issuer: &PublicKey, node: &MeshNodeId) -> Vec<u8> {
    of_formation(org, app).fixed(&issuer.0).text(node.as_str()).into_bytes()
}

/// Returns the range of the certificates that a delegate signed.
pub fn delegated_range(org: &OrgId, app: &AppId, issuer: &PublicKey) -> KeyRange {
    of_formation(org, app).fixed(&issuer.0).range()
}

/// Extracts the mesh node's ID from a key of [`crate::Space::DelegatedCertificate`]; `None` if malformed.
pub fn delegated_node(key: &[u8]) -> Option<MeshNodeId> {
    let (_org, rest) = take_text(key)?;
    let (_app, rest) = take_text(rest)?;
    let (_issuer, rest) = rest.split_first_chunk::<32>()?;
    take_text(rest).map(|(node, _)| MeshNodeId::from_trusted(node))
}

/// Returns the key of an enrollment token.
pub fn token(org: &OrgId, token: &TokenId) -> Vec<u8> {
    of_organization(org).text(token.as_str()).into_bytes()
}

/// Returns the key that indexes a token by its formation.
pub fn formation_token(org: &OrgId, app: &AppId, token: &TokenId) -> Vec<u8> {
    of_formation(org, app).text(token.as_str()).into_bytes()
}

/// Returns the token's ID in a key of [`crate::Space::FormationToken`]; `None` if the key is malformed.
pub fn token_of_formation(key: &[u8]) -> Option<TokenId> {
    let (_org, rest) = take_text(key)?;
    let (_app, rest) = take_text(rest)?;
    take_text(rest).map(|(token, _)| TokenId::from_trusted(token))
}

/// Returns the key of the pending request count for a [`crate::record::source_network`].
pub fn enrollment_source(org: &OrgId, app: &AppId, network: &str) -> Vec<u8> {
    of_formation(org, app).text(network).into_bytes()
}

/// Returns the key of a formation's deadline at a given time. `about` is a node ID or a hex-encoded key.
pub fn enrollment_due(org: &OrgId, app: &AppId, due: Due, time: u64, about: &str) -> Vec<u8> {
    of_formation(org, app).part(due as u32).number(time).text(about).into_bytes()
}

/// Returns the range of deadlines of one kind after `from` and up to `until`, both in Unix ms.
pub fn enrollment_due_range(org: &OrgId, app: &AppId, due: Due, from: u64, until: u64) -> KeyRange {
    let after = |time: u64| {
        of_formation(org, app).part(due as u32).number(time.saturating_add(1)).into_bytes()
    };
    (after(from), after(until))
}

/// Splits a key of [`crate::Space::EnrollmentDue`] into the time and the subject; `None` for a
/// malformed key.
pub fn due_of(key: &[u8]) -> Option<(u64, String)> {
    let (_org, rest) = take_text(key)?;
    let (_app, rest) = take_text(rest)?;
    let (_due, rest) = rest.split_first_chunk::<4>()?;
    let (time, rest) = rest.split_first_chunk::<8>()?;
    take_text(rest).map(|(about, _)| (u64::from_be_bytes(*time), about))
}

/// Returns the key of a sink, of its credentials and of its cursor.
pub fn sink(org: &OrgId, sink: &SinkId) -> Vec<u8> {
    of_organization(org).text(sink.as_str()).into_bytes()
}

/// Returns the key of a sink's [`crate::record::Decoding`] in [`crate::Space::SinkHistory`].
pub fn sink_decoding(org: &OrgId, sink: &SinkId) -> Vec<u8> {
    kinds::SINK_DECODING.prefix(&[org.as_str(), sink.as_str()]).into_bytes()
}

/// Returns the key of a sink's dead letter, and of its event.
pub fn dead_letter(org: &OrgId, sink: &SinkId, sequence: u64) -> Vec<u8> {
    of_organization(org).text(sink.as_str()).number(sequence).into_bytes()
}

/// Returns the range of a sink's dead letters.
pub fn dead_letter_range(org: &OrgId, sink: &SinkId) -> KeyRange {
    of_organization(org).text(sink.as_str()).range()
}

/// Returns the key of an idempotency record.
pub fn idempotency(principal: &str, key: &str) -> Vec<u8> {
    Key::new().text(principal).text(key).into_bytes()
}

/// Returns an idempotency record's key in the expiry index; [`idempotency_of_expiry`] is the inverse.
pub fn idempotency_expiry(expires_at: u64, principal: &str, key: &str) -> Vec<u8> {
    Key::new().number(expires_at).text(principal).text(key).into_bytes()
}

/// Splits a key of [`crate::Space::IdempotencyExpiry`] into the time and the idempotency record's key.
///
/// `None` if the key is too short to hold a time.
pub fn idempotency_of_expiry(key: &[u8]) -> Option<(u64, &[u8])> {
    let (time, record_key) = key.split_first_chunk::<8>()?;
    Some((u64::from_be_bytes(*time), record_key))
}

/// Returns the key of an audit chain's head; `None` selects the cluster's chain.
pub fn audit_head(chain: Option<&OrgId>) -> Vec<u8> {
    of_owner(chain).into_bytes()
}

/// Returns the key of an audit entry.
pub fn audit(chain: Option<&OrgId>, number: u64) -> Vec<u8> {
    of_owner(chain).number(number).into_bytes()
}

/// The record ID to which the gateway's encrypted key on the shared port is bound.
pub const SHARED_PORT_SECRET: &str = "shared_port";

/// Returns the key of the only row in [`crate::Space::SharedPortKey`]. No organization owns it.
pub fn shared_port_key() -> Vec<u8> {
    kinds::SHARED_PORT_KEY.prefix(&[]).into_bytes()
}

/// The record ID to which the encrypted secrets of the audit log are bound.
pub const AUDIT_SECRET: &str = "audit";
/// The component after the owner in the keys of [`AuditMark::Forwarded`].
const FORWARDED: &str = "forwarded";

/// Returns the key of audit forwarding credentials, and of the cluster's checkpoint signing key.
pub fn audit_secret(owner: Option<&OrgId>) -> Vec<u8> {
    kinds::FORWARDING_CREDENTIALS.prefix(&[scope(owner)]).into_bytes()
}

/// Returns the key of an audit mark.
pub fn audit_mark(owner: Option<&OrgId>, mark: AuditMark<'_>) -> Vec<u8> {
    let key = of_owner(owner);
    match mark {
        AuditMark::Checkpoint => key.text("checkpoint"),
        AuditMark::Policy(app) => key.text("policy").text(app.as_str()),
        AuditMark::Admission(app, node) => {
            key.text("device").text(app.as_str()).text(node.as_str())
        }
        AuditMark::Forwarded(chain) => key.text(FORWARDED).fixed(&audit_head(chain)),
    }
    .into_bytes()
}

/// Returns the range of an owner's audit forwarding positions.
pub fn forwarded_range(owner: Option<&OrgId>) -> KeyRange {
    of_owner(owner).text(FORWARDED).range()
}

/// Returns the key of a job.
pub fn job(owner: Option<&OrgId>, index: u64) -> Vec<u8> {
    of_owner(owner).number(index).into_bytes()
}

/// Returns the key of a queued ingress command, and of its dead letter.
pub fn ingress_command(org: &OrgId, id: u64) -> Vec<u8> {
    of_organization(org).number(id).into_bytes()
}

/// Returns the key of the journal row whose last event has this sequence.
pub fn journal(org: &OrgId, last_sequence: u64) -> Vec<u8> {
    of_organization(org).number(last_sequence).into_bytes()
}

/// Returns the last sequence of a journal row from its key; `None` for any other key.
pub fn journal_last_sequence(key: &[u8]) -> Option<u64> {
    key.split_last_chunk::<8>().map(|(_, last)| u64::from_be_bytes(*last))
}

/// Returns the range that covers a whole key space, provided that its keys start with text or a small
/// number. This holds for every key space except [`crate::Space::IdempotencyExpiry`].
pub fn full_range() -> KeyRange {
    // No UTF-8 text contains this byte.
    (Vec::new(), vec![0xff])
}

/// Returns the range of an organization's rows.
pub fn organization_range(org: &OrgId) -> KeyRange {
    of_organization(org).range()
}

/// Returns the range of a formation's rows.
pub fn formation_range(org: &OrgId, app: &AppId) -> KeyRange {
    of_formation(org, app).range()
}

/// Returns the range of an audit chain's entries.
pub fn audit_range(chain: Option<&OrgId>) -> KeyRange {
    of_owner(chain).range()
}

/// Returns the same range without the keys up to and including `last`.
pub fn after(range: KeyRange, last: &[u8]) -> KeyRange {
    let mut start = last.to_vec();
    start.push(0);
    (start.max(range.0), range.1)
}

/// The platform and the cluster's chain use the empty component, which is never a valid organization ID.
pub(crate) fn scope(owner: Option<&OrgId>) -> &str {
    owner.map_or("", OrgId::as_str)
}

fn of_owner(owner: Option<&OrgId>) -> Key {
    Key::new().text(scope(owner))
}

fn of_scoped(id: &ScopedId) -> Key {
    of_owner(id.org.as_ref()).text(&id.id)
}

fn of_grantee(grantee: &Grantee) -> Key {
    of_scoped(&grantee.provider).fixed(&[grantee.is_group.into()]).text(&grantee.name)
}

fn of_organization(org: &OrgId) -> Key {
    Key::new().text(org.as_str())
}

fn of_formation(org: &OrgId, app: &AppId) -> Key {
    of_organization(org).text(app.as_str())
}
