//! Golden bytes of rejection messages, and the frozen texts that clusters before version 8 store.

use std::fs;

use peat_gateway_state::ids::{
    Hash32, MeshNodeId, NameError, NodeId, NodeIdError, PublicKey, ScopedId,
};
use peat_gateway_state::record::{EnrollmentPolicy, GrantError, GuardedAction, Role};
use peat_gateway_state::rejection::{Message, RecordKind, StoredRejection};
use peat_gateway_state::{Rejection, codec};

use super::{Samples, crate_root, variant_name};
use crate::support::make::{app, doc, org, sink_id};

pub(super) fn add(samples: &mut Samples) {
    samples.add_variants(&messages());
    samples.add_variants(&[
        NameError::Length(200),
        NameError::Characters,
        NameError::Reserved("ctl".into()),
        NameError::FirstCharacter,
    ]);
    samples.add_variants(&[NodeIdError::Length(300), NodeIdError::Characters]);
    samples.add_variants(&[
        GrantError::PlatformRoleWithScope(Role::Monitor),
        GrantError::MissingOrganization(Role::OrgAdmin),
        GrantError::ForeignProvider,
        GrantError::InvalidName,
    ]);
    samples.add_variants(&[
        RecordKind::Provider,
        RecordKind::RoleBinding,
        RecordKind::ApiToken,
        RecordKind::Session,
        RecordKind::Approval,
        RecordKind::AdmissionRule,
    ]);
    let rejection = StoredRejection::from(Message::OrganizationExists { org: org("acme") });
    samples.add("message", &rejection);
    samples.add("legacy", &rejection.for_version(7));
}

#[test]
fn every_message_has_a_sample() {
    let names: Vec<String> = messages().iter().map(variant_name).collect();
    assert_eq!(names, Message::NAMES);
}

/// `legacy_rejections.txt` has the texts of the last release with version 7. It must never change.
#[test]
fn version_7_stores_the_released_texts() {
    let mut lines = Vec::new();
    for message in messages() {
        let name = variant_name(&message);
        let stored = codec::encode(&StoredRejection::from(message).for_version(7));
        let released: Rejection = codec::decode_exact(&stored).unwrap();
        if !released.detail.is_empty() {
            assert_eq!(stored, codec::encode(&released), "{name}");
            lines
                .push(format!("{name} {:?} {}: {}", released.kind, released.code, released.detail));
        }
    }
    let golden =
        fs::read_to_string(crate_root().join("tests/golden/legacy_rejections.txt")).unwrap();
    assert_eq!(lines, golden.lines().collect::<Vec<_>>());
}

#[test]
fn version_8_stores_no_text_and_renders_one_for_every_message() {
    for message in messages() {
        let rejection = StoredRejection::from(message).for_version(8);
        let stored: Rejection = codec::decode_exact(&codec::encode(&rejection)).unwrap();
        let rendered = rejection.render();
        assert!(!rendered.detail.is_empty() && !rendered.detail.ends_with('.'), "{rendered:?}");
        assert_eq!(stored, Rejection { detail: String::new(), ..rendered });
    }
}

/// Returns one sample of each message, in the order of [`Message::NAMES`].
fn messages() -> Vec<Message> {
    use Message::*;
    let login = || ScopedId { org: Some(org("acme")), id: "login".into() };
    vec![
        NotInitialized,
        VersionNotEnabled { needed: 1, version: 2 },
        StaleTerm { proposed: 1, logged: 2 },
        StaleEpoch { proposed: 1, current: 2 },
        IdempotencyKeyLength,
        IdempotencyKeyReused,
        RevisionMismatch { expected: 1, revision: 2 },
        RetentionOutOfRange { retention_ms: 1 },
        NodeRemoved { node: NodeId(7) },
        InvalidOrgId { error: NameError::Length(200) },
        DisplayNameLength { bytes: 1 },
        OrganizationExists { org: org("acme") },
        OrganizationDiffersInCase { other: "x".into() },
        OrganizationNotFound { org: "acme".into() },
        ParentOrganizationNotFound { org: "acme".into() },
        InvalidAppId { error: NameError::Length(200) },
        InvalidMeshId { length: 1 },
        InvalidStaticPeers,
        GenesisVersion { version: 1 },
        FormationExists { org: org("acme"), app: app("alpha") },
        MeshIdTaken { mesh_id: "x".into() },
        FormationQuota { org: org("acme"), max: 2 },
        FormationNotFound { org: "acme".into(), app: "alpha".into() },
        ParentFormationNotFound { org: "acme".into(), app: "alpha".into() },
        FormationSuspended { org: org("acme"), app: app("alpha") },
        InvalidSinkId,
        SinkExists { org: org("acme"), sink: sink_id("S1") },
        SinkQuota { org: org("acme"), max: 2 },
        SinkNotFound { org: "acme".into(), sink: "S1".into() },
        SinkTypeImmutable,
        SinkNameLength { bytes: 1 },
        SinkNameTaken { sink: sink_id("S1"), name: "x".into() },
        CredentialsVersion { next: 1, version: 2 },
        InvalidFileSinkName,
        InvalidWebhookUrl,
        InvalidNatsUrl,
        InvalidSubjectPrefix,
        SinkSettingsSize,
        InvalidFilterPrefixes,
        InvalidFilterEntries,
        SeekOutOfRange { sequence: 1, first: 2, last: 3 },
        DiscardReasonLength,
        DeadLettersFull { org: org("acme"), sink: sink_id("S1"), count: 3 },
        InvalidNodeId { error: NodeIdError::Length(300) },
        CertificateSize,
        CertificatePermissions,
        NewCertificateExpired,
        SignerClockAhead { ahead_ms: 1 },
        ReasonLength { bytes: 1 },
        KeyRevoked { key: PublicKey([1; 32]) },
        KeyTaken { key: PublicKey([1; 32]), node: MeshNodeId::from_trusted("n1") },
        NodeIdTaken { node: "n1".into() },
        CertificateQuota { org: org("acme"), app: app("alpha"), max: 3 },
        PolicyForbidsOpen { policy: EnrollmentPolicy::Strict },
        PolicyForbidsToken { policy: EnrollmentPolicy::Strict },
        PolicyForbidsProvider { policy: EnrollmentPolicy::Strict },
        TokenRejected,
        IssuerRejected { key: PublicKey([1; 32]) },
        EnrollmentQuota { org: org("acme"), max: 2 },
        OpenEnrollmentQuota { org: org("acme"), open_max: 2, max: 3 },
        CertificateNotFound { node: "n1".into() },
        CertificateForKeyNotFound { node: "n1".into(), key: PublicKey([2; 32]) },
        CertificateRevoked { node: MeshNodeId::from_trusted("n1") },
        CertificateExpired { node: MeshNodeId::from_trusted("n1") },
        RenewalChangesTerms,
        KeyNotFound { key: PublicKey([1; 32]), node: "n1".into() },
        AlreadyRevoked { node: MeshNodeId::from_trusted("n1") },
        AmbiguousEjection {
            node: MeshNodeId::from_trusted("n1"),
            key: PublicKey([2; 32]),
            revoked: PublicKey([3; 32]),
        },
        PolicyForbidsRequests { policy: EnrollmentPolicy::Strict },
        KeyPending { key: PublicKey([1; 32]), node: MeshNodeId::from_trusted("n1") },
        SourceRequestLimit { org: org("acme"), app: app("alpha") },
        FormationRequestLimit { org: org("acme"), app: app("alpha") },
        RequestNotFound { key: PublicKey([1; 32]) },
        RequestForNodeNotFound { key: PublicKey([1; 32]) },
        InvalidTokenId,
        InvalidTokenLabel,
        TokenMaxUsesZero,
        TokenExpiryInPast,
        TokenPermissions,
        TokenValidityZero,
        TokenExists { token: "x".into() },
        TokenLimit,
        TokenNotFound { token: "x".into() },
        RecordNotFound { kind: RecordKind::Provider, id: login() },
        RecordExists { kind: RecordKind::Provider, id: login() },
        RecordLimit { kind: RecordKind::Provider, max: 2 },
        InvalidGrant { error: GrantError::PlatformRoleWithScope(Role::Monitor) },
        ApiTokenNameTaken { name: "x".into() },
        ProviderSettingsSize { bytes: 1 },
        ProviderSecretChanged,
        EnabledProviderNotFound { id: login() },
        CredentialUsed,
        ApprovalRequired { org: org("acme"), action: GuardedAction::LiftRule },
        ApprovalReasonLength,
        OpenApprovalNotFound { id: "x".into() },
        SelfApproval,
        DependentApprover,
        ApprovalOutdated,
        RulesChanged,
        RuleLabelLength,
        RuleConditionLength,
        RulePermissions,
        RuleValidityZero,
        TooManyKeys { max: 1, count: 2 },
        RewrapRateOutOfRange { rate: 1 },
        StaleRewrap,
        SpaceNotEncrypted { space: 1 },
        TooManyRejections { count: 1 },
        AuditEntryNotFound { number: 1, hash: Hash32([2; 32]) },
        CheckpointKeyExists,
        ForwardingNotFound,
        JobRunning,
        JobNotFound { index: 1 },
        DocumentKeyLength { bytes: 1 },
        DocumentQuota { app: app("alpha"), max: 2 },
        DocumentNotFound { document: "a".into() },
        DocumentDeleted { document: doc("a") },
        EmptyExtension,
        EmptySavedForm,
        MissingHead { document: doc("a"), snapshot: Hash32([2; 32]), head: Hash32([3; 32]) },
        MissingDependency {
            document: doc("a"),
            change: Hash32([2; 32]),
            dependency: Hash32([3; 32]),
        },
        StaleCompaction { through: 1, base: 2, last: 3 },
        JournalFull { org: org("acme"), used: 2, max: 3, needed: 4 },
        JournalInUse { sink: sink_id("S1"), acknowledged: 2, through: 3 },
        TooManyPeers { count: 1 },
        InvalidPeer { id_length: 1 },
        InvalidPart,
        StagedPartCount { parts: 1 },
        MissingPart { id: Hash32([1; 32]), part: 2, parts: 3 },
        StagedSize { id: Hash32([1; 32]) },
        StagedHashMismatch { id: Hash32([1; 32]) },
        StagedEventMalformed { id: Hash32([1; 32]) },
        StagedEventTooNew { id: Hash32([1; 32]), needed: 2, version: 3 },
        StagedRowMalformed { id: Hash32([1; 32]) },
        HistoryAgeTooShort { age_ms: 1 },
        HistoryBytesTooFew { bytes: 1 },
        HistoryRetentionOff { org: org("acme") },
        StaleHistoryCommand { document: doc("a") },
        AlreadyImported,
        InvalidImport,
        ImportedOrganizationNotFound { org: "acme".into() },
        IngressCommandSettled,
        IngressDeadLetterNotFound { id: 1 },
        PeerNotFound { key: PublicKey([1; 32]) },
        InvalidPolicies,
        DocumentVersionNotFound { document: doc("a") },
        TooManyDocumentRequests,
        AuditAgeTooShort { age_ms: 1 },
        TooManyBackfills,
        NoPendingRepair,
        RotationInProgress,
        RotationNotInProgress,
        RotationOutdated,
        AuthorityReplaced,
        OpenFormationSharesSecret,
        InvalidPresenceSettings,
        NotifierNotFound { name: "ops".into() },
        TooManyNotifiers,
        InventoryFull,
        TooManyLabels { node: MeshNodeId::from_trusted("n1") },
        TooManySelectors,
        TooManyTokens,
        OrganizationMoving { org: org("acme") },
        OrganizationMoved { org: org("acme") },
        MoveNotStopped { org: org("acme") },
        OrganizationHandedOver { org: org("acme") },
        MoveTargetsThisCluster { org: org("acme") },
        MoveLeavesThisCluster { org: org("acme") },
        WrongReceipt,
        WrongReleaseCode,
        MoveSnapshotOutdated { org: org("acme") },
        DeletionInProgress { name: "acme".into() },
        ClockNotAhead,
        ClockWasCorrected,
        NoJumpToUndo,
        DeviceReplacesItself,
        KeyNotLinkedByOperator { key: PublicKey([1; 32]) },
        RecoveryLogMissing,
        RotationReopened { org: org("acme"), app: app("alpha") },
    ]
}
