//! Declares every kind of row. [`Space`] and the key builders document their values.
//!
//! To add a kind, declare it here, build its key from the declaration, and list it in `docs/reference/limits.md`. Kinds
//! that share a key space need layouts that no key has in common.

use super::layout::Part::{self, *};
use super::{Bound, Export, Owner, Removal, RowKind};
use crate::keys::{AUDIT_SECRET, SHARED_PORT_SECRET};
use crate::space::Space;

const PUBLIC_KEY: Part = Bytes(32);
const HASH: Part = Bytes(32);
/// Takes the place of a formation's ID or a document's key, which are never empty.
const NO_ID: Part = Is("");
/// Sorts after every peer's ID, which is hexadecimal.
const LINKS: Part = Is("links");

/// Declares kinds. One without a name has that of its key space.
macro_rules! kinds {
    (@name $space:ident) => { Space::$space.name() };
    (@name $space:ident $name:literal) => { $name };
    ($($kind:ident $(as $name:literal)? in $space:ident $layout:tt:
        $owner:ident, $removal:ident, $bound:ident, $export:ident;)*) => {
        $(pub(crate) const $kind: RowKind = RowKind {
            name: kinds!(@name $space $($name)?),
            space: Space::$space,
            layout: &$layout,
            owner: Owner::$owner,
            removal: Removal::$removal,
            bound: Bound::$bound,
            export: Export::$export,
        };)*

        impl RowKind {
            /// All kinds, in the order of declaration.
            pub const ALL: &'static [Self] = &[$($kind,)*];
        }
    };
}

// KIND as "name" in key space [layout of the key]:
//     owner, removal with the owner, bound, rows that a move carries;
kinds! {
    // The cluster.
    CLUSTER in Cluster [Bytes(1)]:
        Cluster, Never, PerCluster, All;
    CLOCK_JUMP as "clock_jump" in Cluster [Is("clock_jump"), Scope]:
        Cluster, Never, PerCluster, All;
    CLOCK_GAPS as "clock_gaps" in Cluster [Is("clock_gaps"), Scope]:
        Cluster, Never, PerCluster, Nothing;
    SECURITY_SETTINGS as "security_settings" in Cluster [Is("security_settings"), Scope]:
        Cluster, Never, PerCluster, All;
    KEYS_BEFORE_FIPS as "keys_before_fips" in Cluster [Is("keys_before_fips"), Scope]:
        Cluster, Never, PerCluster, All;
    PURGED_CREDENTIALS as "purged_credentials" in Cluster [Is("purged_credentials"), Scope]:
        Cluster, Never, PerCluster, All;
    RESTORE_STATE as "restore_state" in Cluster [Is("restore_state"), Scope]:
        Cluster, Never, PerCluster, All;
    RECOVERY_DESTINATIONS as "recovery_destinations" in Cluster [Is("recovery_destinations"), Scope]:
        Cluster, Never, PerCluster, Nothing;
    BOUND_IDS_FROM as "bound_ids_from" in Cluster [Is("bound_ids_from")]:
        Cluster, Never, PerCluster, All;
    PROXIED_SINKS_FROM as "proxied_sinks_from" in Cluster [Is("proxied_sinks_from")]:
        Cluster, Never, PerCluster, All;
    REMOVED_NODE in RemovedNode [Hex]:
        Cluster, Never, Unbounded, Nothing;
    NODE_KEYS in NodeKeys [Hex]:
        Cluster, Never, PerCluster, Nothing;
    SHARED_PORT_KEY in SharedPortKey [Is(""), Is(SHARED_PORT_SECRET)]:
        Cluster, Never, PerCluster, All;
    AUDIT_KEY in AuditKey [Is(""), Is(AUDIT_SECRET)]:
        Cluster, Never, PerCluster, All;
    USED_PROOF in UsedProof [Bytes(64)]:
        Cluster, Never, Expiration, All;
    EXPIRY in Expiry [Rest]:
        Cluster, Never, Expiration, All;
    SPONSORS in Sponsors [Scope, Id, Bytes(1)]:
        Cluster, Never, Access, WithPlatform;
    // Stored responses belong to callers, and may describe other organizations.
    IDEMPOTENCY in Idempotency [Text, Text]:
        Cluster, Never, Expiration, Nothing;
    IDEMPOTENCY_EXPIRY in IdempotencyExpiry [Bytes(8), Text, Text]:
        Cluster, Never, Expiration, Nothing;

    // Organizations.
    ORGANIZATION in Organization [Org]:
        Organization, Immediate, PerOrganization, Own;
    ORGANIZATION_NAME in OrganizationName [Id]:
        Organization, ByCommand, PerOrganization, All;
    ORGANIZATION_COUNTERS in OrganizationCounters [Org]:
        Organization, Never, Unbounded, Own;
    ERASURES as "erasures" in Cluster [Is("erasures"), Org]:
        Organization, Immediate, PerOrganization, Own;
    DELETED_CONTENT as "deleted_content" in Cluster [Is("deleted_content"), Org]:
        Organization, Immediate, PerOrganization, Own;
    VERSION_LIMIT as "version_limit" in Cluster [Is("version_limit"), Org]:
        Organization, Immediate, PerOrganization, Own;
    RESTORED_HEAD as "restored_head" in Cluster [Is("restored_head"), Org]:
        Organization, Immediate, PerOrganization, Own;
    SUCCESSORS as "successors" in Cluster [Is("successors"), Org]:
        Organization, Immediate, PerOrganization, Own;
    MOVE as "move" in Cluster [Is("relocation"), Org]:
        Organization, Never, Unbounded, Own;
    PENDING_DELETIONS as "pending_deletions" in Cluster [Is("deletions"), Org]:
        Organization, ByCommand, PerOrganization, Own;
    NOTIFIER as "notifier" in Cluster [Is("notifiers"), Scope, Text]:
        Organization, Immediate, PerOrganization, Own;
    NOTIFIER_SECRET as "notifier_secret" in ForwardingCredentials [Scope, Prefixed("notifier/")]:
        Organization, Immediate, PerOrganization, Own;
    JOB in Job [Scope, Bytes(8)]:
        Organization, Immediate, PerOrganization, Own;
    HISTORY_USAGE in HistoryUsage [Org]:
        Organization, Immediate, PerOrganization, Own;
    IMPORTED in Imported [Org, Rest]:
        Organization, Never, Unbounded, Own;
    INGRESS_CURSOR in IngressCursor [Org]:
        Organization, Never, Unbounded, Own;
    INGRESS_QUEUE in IngressQueue [Org, Bytes(8)]:
        Organization, Immediate, Queues, Own;
    INGRESS_DEAD_LETTER in IngressDeadLetter [Org, Bytes(8)]:
        Organization, Immediate, Queues, Own;
    INGRESS_HEALTH in IngressHealth [Scope]:
        Organization, Immediate, PerOrganization, Own;

    // The audit log.
    AUDIT in Audit [Scope, Bytes(8)]:
        Organization, Never, AuditRetention, Own;
    AUDIT_HEAD in AuditHead [Scope]:
        Organization, Never, Unbounded, Own;
    AUDIT_FLOOR as "audit_floor" in Cluster [Is("audit_floor"), Scope]:
        Organization, Never, Unbounded, Own;
    AUDIT_RETENTION as "audit_retention" in Cluster [Is("audit_retention"), Scope]:
        Organization, Never, Unbounded, Own;
    AUDIT_MARK in AuditMark [Scope, Rest]:
        Organization, Immediate, Unbounded, Own;
    FORWARDING in Forwarding [Scope]:
        Organization, Immediate, PerOrganization, Own;
    FORWARDING_CREDENTIALS in ForwardingCredentials [Scope, Is(AUDIT_SECRET)]:
        Organization, Immediate, PerOrganization, Own;

    // Access. Deleting a formation or a provider also looks up the roles, tokens and other records that refer to it.
    ROLE_BINDING in RoleBinding [Scope, Id]:
        Organization, ByCommand, Access, WithPlatform;
    GRANTEE_ROLE in GranteeRole [Scope, Id, Bytes(1), Text, Text]:
        Provider, ByCommand, Access, WithPlatform;
    ACCESS_DECISION as "access_decision" in Cluster [Is("access_decisions"), Scope, Id, Bytes(1), Text]:
        Organization, Never, Unbounded, WithPlatform;
    API_TOKEN in ApiToken [Scope, Id]:
        Organization, ByCommand, Access, WithPlatform;
    APPROVAL in Approval [Scope, Id]:
        Organization, ByCommand, Access, Nothing;
    SESSION in Session [Scope, Id]:
        Organization, Immediate, Access, Nothing;
    SESSION_SECRET in SessionSecret [Scope, Id]:
        Organization, Immediate, Access, Nothing;
    TWO_PERSON_RULE in TwoPersonRule [Org]:
        Organization, Immediate, PerOrganization, Own;
    PROVIDER in Provider [Scope, Id]:
        Provider, Immediate, Access, WithPlatform;
    PROVIDER_SECRET in ProviderSecret [Scope, Id]:
        Provider, Immediate, Access, WithPlatform;
    ACCOUNT in Account [Scope, Id, Text]:
        Provider, Immediate, Access, WithPlatform;
    DIRECTORY in Directory [Scope, Id]:
        Provider, Immediate, Access, WithPlatform;
    DIRECTORY_ENTRY in DirectoryEntry [Scope, Id, Bytes(1), Text]:
        Provider, Immediate, Access, WithPlatform;
    DIRECTORY_INDEX in DirectoryIndex [Scope, Id, ByteBelow(7), Text, Text]:
        Provider, Immediate, Access, WithPlatform;
    DIRECTORY_TRUST as "directory_trust" in DirectoryIndex [Scope, Id, Byte(7)]:
        Provider, Immediate, Access, WithPlatform;
    FORMER_GROUP as "former_group" in DirectoryIndex [Scope, Id, Byte(8), Text]:
        Provider, Immediate, Access, WithPlatform;
    DEACTIVATION as "deactivation" in DirectoryIndex [Scope, Id, Byte(9), Text]:
        Provider, Immediate, Access, WithPlatform;

    // Formations. In `Peer`, a marker must sort after `LINKS`, where the range of the peers ends.
    FORMATION in Formation [Org, App]:
        Formation, Immediate, PerResource, Own;
    MESH_ID in MeshId [Bytes(8)]:
        Formation, ByCommand, PerResource, All;
    MESH_SLOT in MeshSlot [Bytes(2)]:
        Formation, ByCommand, PerResource, All;
    GENESIS in Genesis [Org, App]:
        Formation, Immediate, PerResource, Own;
    PREVIOUS_GENESIS as "previous_genesis" in Genesis [Org, Suffixed("/previous-genesis")]:
        Formation, Immediate, PerResource, Own;
    APPLICATION_KEY as "application_key" in Genesis [Org, Suffixed("/application-key")]:
        Formation, Immediate, PerResource, Own;
    LINK_SETTINGS as "link_settings" in Peer [Org, App, LINKS]:
        Formation, Immediate, PerResource, Own;
    COLLECTION_POLICIES as "collection_policies" in Peer [Org, App, Is("policies")]:
        Formation, Immediate, PerResource, Own;
    DOCUMENT_REQUESTS as "document_requests" in Peer [Org, App, Is("requests")]:
        Formation, Immediate, PerResource, Own;
    DOCUMENT_TOTALS as "document_totals" in Peer [Org, App, Is("totals")]:
        Formation, Immediate, PerResource, Own;
    FORMATION_SETTINGS as "formation_settings" in Peer [Org, App, Is("settings")]:
        Formation, Immediate, PerResource, Own;
    PRESENCE_SETTINGS as "presence_settings" in Peer [Org, App, Is("presence-settings")]:
        Formation, Immediate, PerResource, Own;
    ROTATION as "rotation" in Peer [Org, App, Is("rotation")]:
        Formation, Immediate, PerResource, Own;
    RENEWAL_GRACE as "renewal_grace" in Peer [Org, App, Is("renewal-grace")]:
        Formation, Immediate, PerResource, Own;
    UPTIME as "uptime" in Peer [Org, App, Is("uptime")]:
        Formation, Immediate, PerResource, Own;

    // Enrollment. Deleting a formation also looks up its tokens and admission rules.
    ENROLLMENT_TOKEN in EnrollmentToken [Org, Id]:
        Organization, Immediate, Enrollment, Own;
    ENROLLMENT_WINDOW in EnrollmentWindow [Org]:
        Organization, Immediate, PerOrganization, Own;
    ADMISSION_RULE in AdmissionRule [Org, Id]:
        Organization, Immediate, Enrollment, Own;
    RULES_REVISION in RulesRevision [Org]:
        Organization, Immediate, PerOrganization, Own;
    FORMATION_TOKEN in FormationToken [Org, App, Id]:
        Formation, Immediate, Enrollment, Own;
    ENROLLMENT_COUNTERS in EnrollmentCounters [Org, App]:
        Formation, Immediate, PerResource, Own;
    ENROLLMENT_SOURCE in EnrollmentSource [Org, App, Text]:
        Formation, Immediate, Enrollment, Own;
    ENROLLMENT_DUE in EnrollmentDue [Org, App, Bytes(4), Bytes(8), Text]:
        Formation, Immediate, Enrollment, Own;

    // Devices.
    ENROLLMENT_REQUEST in EnrollmentRequest [Org, App, PUBLIC_KEY]:
        Device, Immediate, Enrollment, Own;
    CERTIFICATE in Certificate [Org, App, Id]:
        Device, Immediate, Enrollment, Own;
    CERTIFICATE_SUBJECT in CertificateSubject [Org, App, PUBLIC_KEY]:
        Device, Immediate, Unbounded, Own;
    DELEGATED_CERTIFICATE in DelegatedCertificate [Org, App, PUBLIC_KEY, Id]:
        Device, Immediate, Enrollment, Own;
    REVOCATION in Revocation [Org, App, PUBLIC_KEY]:
        Device, Immediate, Unbounded, Own;
    REVOKED_NODE in RevokedNode [Org, App, Id]:
        Device, Immediate, Unbounded, Own;
    PEER in Peer [Org, App, Hex]:
        Device, Immediate, Enrollment, Own;
    LISTED_DEVICE as "listed_device" in Peer [Org, App, Is("listed"), Id]:
        Device, Immediate, Enrollment, Own;
    LINK_REPORT as "link_report" in Peer [Org, App, LINKS, PUBLIC_KEY]:
        Device, Immediate, Enrollment, Own;
    DEVICE_PRESENCE as "device_presence" in Peer [Org, App, Is("presence"), PUBLIC_KEY]:
        Device, Immediate, Enrollment, Own;
    CONTACT_HOUR as "contact_hour" in Peer [Org, App, Is("presence-hours"), PUBLIC_KEY, Bytes(1)]:
        Device, Immediate, Enrollment, Own;
    FORMER_KEYS as "former_keys" in Peer [Org, App, Is("predecessors"), PUBLIC_KEY]:
        Device, Immediate, Enrollment, Own;
    CURRENT_KEY as "current_key" in Peer [Org, App, Is("successor"), PUBLIC_KEY]:
        Device, Immediate, Enrollment, Own;
    PURGED_KEY as "purged_key" in Peer [Org, App, Is("purged"), PUBLIC_KEY]:
        Device, Immediate, Unbounded, Own;
    UNCONFIRMED_KEY as "unconfirmed_key" in Peer [Org, App, Is("unconfirmed"), PUBLIC_KEY]:
        Device, Immediate, Unbounded, Own;

    // Documents. The steps of a deletion follow the order of the `InSteps` kinds from here on, so it must not change.
    // The heads come first, so that a document whose head remains is whole.
    DOCUMENT in Document [Org, App, Id]:
        Document, InSteps, Quotas, Own;
    DOCUMENT_CHANGE in DocumentChange [Org, App, Id, Bytes(8)]:
        Document, InSteps, HistoryRetention, Own;
    DOCUMENT_BASE in DocumentBase [Org, App, Id, Bytes(4)]:
        Document, InSteps, HistoryRetention, Own;
    DOCUMENT_CHECKPOINT in DocumentCheckpoint [Org, App, Id, Bytes(4)]:
        Document, InSteps, HistoryRetention, Own;
    PAST_VERSION as "past_version" in DocumentCheckpoint [Org, App, NO_ID, Id, Bytes(8), Bytes(8)]:
        Document, InSteps, HistoryRetention, Own;
    CHANGE_INDEX in ChangeIndex [Org, App, Id, HASH]:
        Document, InSteps, HistoryRetention, Own;
    DELETION as "deletion" in ChangeIndex [Org, App, NO_ID, Bytes(8)]:
        Formation, InSteps, Quotas, Own;
    EVENT_INDEX in EventIndex [Org, App, Rest]:
        Document, InSteps, HistoryRetention, Own;
    CHANGE_PART in ChangePart [Org, App, Id, HASH, Bytes(4)]:
        Document, InSteps, Expiration, Own;
    ERASED_DOCUMENT as "erased_document" in Cluster [Is("erased_documents"), Org, App, Id]:
        Document, Never, Unbounded, Own;

    // What an organization remembers of its deleted formations and sinks.
    DELETED_FORMATION as "deleted_formation" in EventIndex [Org, NO_ID, Is("formations"), App]:
        Organization, InSteps, Unbounded, Own;
    LEFTOVER_DOCUMENT as "leftover_document" in EventIndex [Org, NO_ID, Is("leftovers"), App, Id]:
        Organization, InSteps, Unbounded, Own;
    MISSED_DELETION as "missed_deletion" in EventIndex [Org, NO_ID, Is("missed"), Bytes(8)]:
        Organization, InSteps, Unbounded, Own;
    DELETED_SINK as "deleted_sink" in EventIndex [Org, NO_ID, Is("sinks"), Bytes(4)]:
        Organization, InSteps, Unbounded, Own;

    // Sinks, and the journal that they read.
    SINK in Sink [Org, Id]:
        Sink, Immediate, PerResource, Own;
    SINK_CREDENTIALS in SinkCredentials [Org, Id]:
        Sink, Immediate, PerResource, Own;
    CURSOR in Cursor [Org, Id]:
        Sink, Immediate, PerResource, Own;
    SINK_HISTORY in SinkHistory [Org, Id]:
        Sink, Immediate, PerResource, Own;
    SINK_DECODING as "sink_decoding" in SinkHistory [Org, Id, Is("decoding")]:
        Sink, Immediate, PerResource, Own;
    SINK_COVERAGE as "sink_coverage" in SinkHistory [Org, Id, Is("coverage")]:
        Sink, Immediate, PerResource, Own;
    DISCARDED_EVENT as "discarded_event" in SinkHistory [Org, Id, Is("discarded"), App, Id]:
        Sink, Immediate, Unbounded, Own;
    DEAD_LETTER in DeadLetter [Org, Id, Bytes(8)]:
        Sink, Immediate, Queues, Own;
    DEAD_LETTER_EVENT in DeadLetterEvent [Org, Id, Bytes(8)]:
        Sink, InSteps, Queues, Own;
    JOURNAL in Journal [Org, Bytes(8)]:
        Organization, InSteps, Quotas, Own;
}
