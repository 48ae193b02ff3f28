//! A key of every kind of row. The keys whose builders are private are spelled out.

use peat_gateway_state::Space::{self, *};
use peat_gateway_state::codec::Key;
use peat_gateway_state::ids::{MeshNodeId, NodeId, OrgId, PublicKey, ScopedId};
use peat_gateway_state::keys::{self, OwnedRow};
use peat_gateway_state::record::{self, ClusterKey, Due, EntryKind, ImportKey, ImportSource};

use crate::support::make::{app, doc, hash, org, sink_id};

/// A key, with the name of its kind.
pub(super) struct Sample {
    pub(super) name: &'static str,
    pub(super) space: Space,
    pub(super) key: Vec<u8>,
}

#[derive(Default)]
struct Samples(Vec<Sample>);

impl Samples {
    /// Adds a key of the kinds that are named after their key spaces.
    fn own(&mut self, spaces: &[Space], key: &[u8]) {
        for space in spaces {
            self.shared(space.name(), *space, key.to_vec());
        }
    }

    fn shared(&mut self, name: &'static str, space: Space, key: Vec<u8>) {
        self.0.push(Sample { name, space, key });
    }
}

fn texts(texts: &[&str]) -> Key {
    texts.iter().copied().fold(Key::new(), Key::text)
}

/// Returns the keys of the cluster, the platform, an organization, and its formation, sink and provider `id`.
pub(super) fn samples(org_id: &str, id: &str) -> Vec<Sample> {
    let mut all = Samples::default();
    of_cluster(&mut all);
    of_owner(&mut all, None, id);
    of_owner(&mut all, Some(&org(org_id)), id);
    of_organization(&mut all, &org(org_id), id);
    of_sink(&mut all, &org(org_id), id);
    of_formation(&mut all, org_id, id);
    of_device(&mut all, org_id, id);
    of_document(&mut all, org_id, id);
    all.0
}

fn of_cluster(all: &mut Samples) {
    all.own(&[Cluster], &keys::cluster(ClusterKey::Settings));
    all.own(&[RemovedNode], &keys::removed_node(NodeId(3)));
    all.own(&[NodeKeys], &keys::node_keys(NodeId(3)));
    all.own(&[SharedPortKey], &keys::shared_port_key());
    all.own(&[AuditKey], &keys::audit_secret(None));
    all.own(&[Idempotency], &keys::idempotency("admin", "k"));
    all.own(&[IdempotencyExpiry], &keys::idempotency_expiry(5, "admin", "k"));
    all.own(&[UsedProof], hash("proof").to_string().as_bytes());
    all.own(&[Expiry], &[0]);
    all.own(&[MeshId], &keys::mesh_id("00000001"));
    all.own(&[MeshSlot], &keys::mesh_slot(1));
    all.own(&[Sponsors], &keys::sponsors(Provider, &ScopedId { org: None, id: "p".to_owned() }));
    all.shared("clock_jump", Cluster, OwnedRow::ClockJump.key(None));
    all.shared("clock_gaps", Cluster, OwnedRow::ClockGaps.key(None));
    all.shared("security_settings", Cluster, OwnedRow::SecuritySettings.key(None));
    all.shared("keys_before_fips", Cluster, OwnedRow::KeysBeforeFips.key(None));
    all.shared("purged_credentials", Cluster, OwnedRow::PurgedCredentials.key(None));
    all.shared("restore_state", Cluster, OwnedRow::RestoreState.key(None));
    all.shared("recovery_destinations", Cluster, OwnedRow::RecoveryDestinations.key(None));
    all.shared("bound_ids_from", Cluster, keys::bound_ids_from());
    all.shared("proxied_sinks_from", Cluster, texts(&["proxied_sinks_from"]).into_bytes());
}

/// Adds the kinds that both an organization and the platform have.
fn of_owner(all: &mut Samples, owner: Option<&OrgId>, id: &str) {
    all.own(&[AuditHead, Forwarding, IngressHealth], &keys::audit_head(owner));
    all.own(&[Audit], &keys::audit(owner, 1));
    all.own(&[AuditMark], &keys::audit_mark(owner, record::AuditMark::Policy(&app(id))));
    all.own(&[ForwardingCredentials], &keys::audit_secret(owner));
    all.own(&[Job], &keys::job(owner, 1));
    all.shared("audit_retention", Cluster, OwnedRow::AuditRetention.key(owner));
    all.shared("audit_floor", Cluster, OwnedRow::AuditFloor.key(owner));
    all.shared("notifier", Cluster, keys::notifier(owner, id));
    all.shared("notifier_secret", ForwardingCredentials, keys::notifier_secret(owner, id));

    let id = &ScopedId { org: owner.cloned(), id: id.to_owned() };
    all.own(&[Provider, ProviderSecret, Directory, RoleBinding, ApiToken], &keys::scoped(id));
    all.own(&[Session, SessionSecret], &keys::scoped(id));
    let grantee = Key::new().fixed(&keys::scoped(id)).fixed(&[0]).text("ann").text("binding");
    all.own(&[GranteeRole], &grantee.into_bytes());
    let ended = texts(&["access_decisions"]).fixed(&keys::scoped(id)).fixed(&[0]).text("");
    all.shared("access_decision", Cluster, ended.into_bytes());
    all.own(&[Account], &keys::account(id, "ann"));
    all.own(&[DirectoryEntry], &keys::directory_entry(id, EntryKind::Group, "g"));
    let index = record::DirectoryIndex::Groups;
    all.own(&[DirectoryIndex], &keys::directory_index(id, index, "u", "g"));
    all.shared("directory_trust", DirectoryIndex, keys::directory_trust(id));
    all.shared("former_group", DirectoryIndex, keys::former_group(id, "Admins"));
    all.shared("deactivation", DirectoryIndex, keys::deactivation(id, "u"));
}

fn of_organization(all: &mut Samples, org: &OrgId, id: &str) {
    let key = keys::organization(org);
    all.own(&[Organization, OrganizationCounters, EnrollmentWindow, TwoPersonRule], &key);
    all.own(&[RulesRevision, HistoryUsage, IngressCursor, Imported], &key);
    all.own(&[OrganizationName], &keys::organization_name(org));
    let key = texts(&[org.as_str(), id]).into_bytes();
    all.own(&[EnrollmentToken, Approval, AdmissionRule], &key);
    let source = ImportSource { org_id: org.clone(), created_at: 1 };
    all.own(&[Imported], &keys::import_mark(&source, &ImportKey::Organization));
    all.own(&[Journal], &keys::journal(org, 1));
    all.own(&[IngressQueue, IngressDeadLetter], &keys::ingress_command(org, 1));
    all.shared("erasures", Cluster, OwnedRow::Erasures.key(Some(org)));
    all.shared("deleted_content", Cluster, OwnedRow::DeletedContent.key(Some(org)));
    all.shared("restored_head", Cluster, OwnedRow::RestoredHead.key(Some(org)));
    all.shared("move", Cluster, OwnedRow::Relocation.key(Some(org)));
    all.shared("successors", Cluster, OwnedRow::Successors.key(Some(org)));
    all.shared("pending_deletions", Cluster, OwnedRow::Deletions.key(Some(org)));
    all.shared("version_limit", Cluster, OwnedRow::VersionLimit.key(Some(org)));
    all.shared("missed_deletion", EventIndex, keys::missed_deletion(org, 9));
    all.shared("deleted_sink", EventIndex, keys::deleted_sink(org, 9));
    all.shared("deleted_formation", EventIndex, keys::deleted_formation(org, &app(id)));
    all.shared("leftover_document", EventIndex, keys::leftover(org, &app(id), &doc("a:b")));
}

fn of_sink(all: &mut Samples, org: &OrgId, id: &str) {
    let sink = &sink_id(id);
    all.own(&[Sink, SinkCredentials, Cursor, SinkHistory], &keys::sink(org, sink));
    all.own(&[DeadLetter, DeadLetterEvent], &keys::dead_letter(org, sink, 1));
    all.shared("sink_coverage", SinkHistory, keys::sink_coverage(org, sink));
    all.shared("sink_decoding", SinkHistory, keys::sink_decoding(org, sink));
    let key = keys::discarded_event(org, sink, &app(id), &doc("a:b"));
    all.shared("discarded_event", SinkHistory, key);
}

fn of_formation(all: &mut Samples, org_id: &str, id: &str) {
    let org = &org(org_id);
    let app = &app(id);
    all.own(&[Formation, Genesis, EnrollmentCounters], &keys::formation(org, app));
    all.own(&[FormationToken], &texts(&[org_id, id, "token"]).into_bytes());
    all.own(&[EnrollmentSource], &keys::enrollment_source(org, app, "network"));
    all.own(&[EnrollmentDue], &keys::enrollment_due(org, app, Due::Expiry, 1, "node"));
    all.own(&[EventIndex], &keys::event_index(org, app, &hash("event")));
    all.shared("application_key", Genesis, keys::application_key(org, app));
    all.shared("previous_genesis", Genesis, keys::previous_genesis(org, app));
    all.shared("link_settings", Peer, keys::link_settings(org, app));
    all.shared("collection_policies", Peer, keys::collection_policies(org, app));
    all.shared("document_requests", Peer, keys::document_requests(org, app));
    all.shared("document_totals", Peer, keys::document_totals(org, app));
    all.shared("formation_settings", Peer, texts(&[org_id, id, "settings"]).into_bytes());
    all.shared("presence_settings", Peer, keys::presence_settings(org, app));
    all.shared("rotation", Peer, keys::rotation(org, app));
    all.shared("renewal_grace", Peer, keys::renewal_grace(org, app));
    all.shared("uptime", Peer, texts(&[org_id, id, "uptime"]).into_bytes());
    all.shared("deletion", ChangeIndex, keys::deletion(org, app, 1));
}

fn of_device(all: &mut Samples, org_id: &str, id: &str) {
    let org = &org(org_id);
    let app = &app(id);
    let device = &PublicKey([0xfe; 32]);
    let marked = |marker| texts(&[org_id, id, marker]).fixed(&device.0).into_bytes();
    let subject = keys::subject(org, app, device);
    all.own(&[Peer], &keys::peer(org, app, &device.to_string()));
    all.own(&[Certificate, RevokedNode], &texts(&[org_id, id, "node"]).into_bytes());
    all.own(&[CertificateSubject, Revocation, EnrollmentRequest], &subject);
    all.own(&[DelegatedCertificate], &Key::new().fixed(&subject).text("node").into_bytes());
    all.shared("link_report", Peer, keys::link_report(org, app, device));
    all.shared("device_presence", Peer, keys::device_presence(org, app, device));
    all.shared(
        "listed_device",
        Peer,
        keys::listed_device(org, app, &MeshNodeId::from_trusted("node")),
    );
    all.shared("contact_hour", Peer, keys::contact_hour(org, app, device, 200));
    all.shared("purged_key", Peer, keys::purged_key(org, app, device));
    all.shared("former_keys", Peer, marked("predecessors"));
    all.shared("current_key", Peer, marked("successor"));
    all.shared("unconfirmed_key", Peer, marked("unconfirmed"));
}

fn of_document(all: &mut Samples, org_id: &str, id: &str) {
    let org = &org(org_id);
    let app = &app(id);
    let document = &doc("a:b");
    let head = keys::document(org, app, document);
    all.own(&[Document, EventIndex], &head);
    all.own(&[DocumentChange], &keys::document_change(&head, 1));
    all.own(&[DocumentBase, DocumentCheckpoint], &keys::document_base(org, app, document, 0));
    all.own(&[ChangeIndex], &keys::change_index(&head, &hash("change")));
    all.own(&[EventIndex], &keys::document_event(&head, &hash("event")));
    all.own(&[ChangePart], &keys::change_part(org, app, document, &hash("part"), 0));
    all.shared("past_version", DocumentCheckpoint, keys::past_version((org, app), document, 1, 2));
    let erased = texts(&["erased_documents", org_id, id, "a:b"]);
    all.shared("erased_document", Cluster, erased.into_bytes());
}
