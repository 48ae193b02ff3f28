//! The text that callers see for each rejection. It is never stored or hashed, so it can be reworded freely.
//!
//! A text says what went wrong and, if possible, what to do. It starts in lowercase and has no final period.

use super::{Message, RecordKind};
use crate::command::{
    IDEMPOTENCY_KEY_BYTES_MAX, IDEMPOTENCY_RETENTION_MS, PART_BYTES_MAX, PEERS_PER_COMMAND_MAX,
    REJECTIONS_PER_COMMAND_MAX, REWRAP_ROWS_PER_SECOND, STAGED_BYTES_MAX, STAGED_PARTS_MAX,
};
use crate::ids::{
    DISPLAY_NAME_BYTES_MAX, DOCUMENT_KEY_BYTES_MAX, GENERATED_ID_BYTES_MAX, NAME_BYTES_MAX,
};
use crate::query::Scoped;
use crate::record::{
    AdmissionRule, ApiToken, Approval, CERTIFICATE_BYTES_MAX, FILTER_ENTRIES_MAX, GuardedAction,
    HISTORY_AGE_MS_MIN, HISTORY_BYTES_MIN, PEER_ADDRESS_BYTES_MAX, PEER_ADDRESSES_MAX,
    PROVIDER_SETTINGS_BYTES_MAX, Provider, REASON_BYTES_MAX, REQUESTS_PER_FORMATION_MAX,
    REQUESTS_PER_SOURCE_MAX, RULE_CONDITION_BYTES_MAX, RULE_LABEL_BYTES_MAX, RoleBinding,
    SINK_SETTINGS_BYTES_MAX, STATIC_PEERS_MAX, Session, TOKEN_LABEL_BYTES_MAX,
    TOKENS_PER_FORMATION_MAX,
};

/// Returns the current text of a message.
pub(super) fn render(message: &Message) -> String {
    texts! { message;
        // General
        NotInitialized => "the cluster is not initialized yet; try again";
        VersionNotEnabled { needed, version } =>
            "this operation needs cluster version {needed}, but the cluster is at version \
             {version}; finalize the upgrade first";
        StaleTerm { proposed, logged } =>
            "the command was proposed in term {proposed} but appended to the log in term {logged}";
        StaleEpoch { proposed, current } =>
            "the command was proposed in epoch {proposed}, but the current epoch is {current}";
        IdempotencyKeyLength =>
            "an idempotency key must be 1 to {IDEMPOTENCY_KEY_BYTES_MAX} bytes long";
        IdempotencyKeyReused =>
            "the idempotency key was already used for a different request; use a new key";
        RevisionMismatch { expected, revision } =>
            "the current revision is {revision}, not {expected}; read the resource again and \
             retry";
        RetentionOutOfRange { retention_ms } =>
            "idempotency_retention_ms must be between {} and {}, not {retention_ms}",
            IDEMPOTENCY_RETENTION_MS.start(), IDEMPOTENCY_RETENTION_MS.end();
        NodeRemoved { node } =>
            "node {node} was removed and can't rejoin with the same ID; move its data directory \
             aside and join it as a new node: peat-gateway cluster join";

        // Organizations
        InvalidOrgId { error } => "org_id {error}";
        DisplayNameLength { bytes } =>
            "display_name must be 1 to {DISPLAY_NAME_BYTES_MAX} bytes long, not {bytes}";
        OrganizationExists { org } => "organization '{org}' already exists";
        OrganizationDiffersInCase { other } =>
            "organization '{other}' already exists; choose an ID that differs by more than case";
        OrganizationNotFound { org } => "there is no organization '{org}'";
        ParentOrganizationNotFound { org } => "there is no organization '{org}'";

        // Formations
        InvalidAppId { error } => "app_id {error}";
        InvalidMeshId { length } => "a mesh ID must be {length} uppercase hexadecimal characters";
        InvalidStaticPeers =>
            "static_peers must have at most {STATIC_PEERS_MAX} entries, each 1 to \
             {PEER_ADDRESS_BYTES_MAX} bytes long";
        GenesisVersion { version } => "a new genesis must have record version 1, not {version}";
        FormationExists { org, app } => "formation '{org}/{app}' already exists";
        MeshIdTaken { mesh_id } => "mesh ID {mesh_id} is already in use; generate a new genesis";
        FormationQuota { org, max } =>
            "organization '{org}' has reached its quota of {max} formations; delete one or raise \
             the quota";
        FormationNotFound { org, app } => "there is no formation '{org}/{app}'";
        ParentFormationNotFound { org, app } => "there is no formation '{org}/{app}'";
        FormationSuspended { org, app } => "formation '{org}/{app}' is suspended";

        // Sinks
        InvalidSinkId => "sink_id must be 1 to {GENERATED_ID_BYTES_MAX} letters and digits";
        SinkExists { org, sink } => "sink '{org}/{sink}' already exists";
        SinkQuota { org, max } =>
            "organization '{org}' has reached its quota of {max} sinks; delete one or raise the \
             quota";
        SinkNotFound { org, sink } => "there is no sink '{org}/{sink}'";
        SinkTypeImmutable => "a sink's type can't be changed; create a new sink instead";
        SinkNameLength { bytes } =>
            "a sink's name must be at most {NAME_BYTES_MAX} bytes long, not {bytes}";
        SinkNameTaken { sink, name } =>
            "sink {sink} is already named '{name}'; choose another name";
        CredentialsVersion { next, version } =>
            "the sink's credentials were changed concurrently: the next record version is {next}, \
             not {version}; try again";
        InvalidFileSinkName =>
            "a file sink's name must be 1 to {NAME_BYTES_MAX} letters, digits, '_' and '-'";
        InvalidWebhookUrl => "a webhook's url must be an absolute http or https URL";
        InvalidNatsUrl => "a NATS URL must begin with nats:// or tls://, or be empty";
        InvalidSubjectPrefix =>
            "a subject prefix must be dot-separated tokens of letters, digits, '_' and '-'";
        SinkSettingsSize => "a sink's settings must not exceed {SINK_SETTINGS_BYTES_MAX} bytes";
        InvalidFilterPrefixes =>
            "a filter can list at most {FILTER_ENTRIES_MAX} key prefixes, and none can be empty \
             or too long";
        InvalidFilterEntries =>
            "a filter can list at most {FILTER_ENTRIES_MAX} formations and {FILTER_ENTRIES_MAX} \
             collections, and none can be empty or too long";
        SeekOutOfRange { sequence, first, last } =>
            "could not seek to {sequence}: the journal allows {first} to {last}; seek to the \
             snapshot to deliver all documents";
        DiscardReasonLength => "the reason must be 1 to {REASON_BYTES_MAX} bytes long";
        DeadLettersFull { org, sink, count } =>
            "sink '{org}/{sink}' has {count} dead letters and can't store more; redrive or \
             discard some";

        // Certificates
        InvalidNodeId { error } => "node_id {error}";
        CertificateSize => "the certificate must be 1 to {CERTIFICATE_BYTES_MAX} bytes long";
        CertificatePermissions => "the certificate has unknown permissions";
        NewCertificateExpired => "the certificate has already expired";
        SignerClockAhead { ahead_ms } =>
            "the certificate signer's clock is {ahead_ms} ms ahead of the cluster's; synchronize \
             the clocks";
        ReasonLength { bytes } =>
            "the reason must be at most {REASON_BYTES_MAX} bytes long, not {bytes}";
        KeyRevoked { key } => "key {key} was revoked; generate a new key on the device";
        KeyTaken { key, node } =>
            "key {key} belongs to node ID '{node}'; enroll with that ID, or generate a new key";
        NodeIdTaken { node } =>
            "node ID '{node}' belongs to another key; choose another ID, or have an operator \
             revoke that key";
        CertificateQuota { org, app, max } =>
            "formation '{org}/{app}' has reached its quota of {max} valid certificates; revoke \
             one or raise the quota";
        PolicyForbidsOpen { policy } =>
            "the formation's policy is {policy:?}, which doesn't allow enrollment without a \
             credential";
        PolicyForbidsToken { policy } =>
            "the formation's policy is {policy:?}, which doesn't allow enrollment with a token";
        PolicyForbidsProvider { policy } =>
            "the formation's policy is {policy:?}, which doesn't allow enrollment through an \
             identity provider";
        TokenRejected =>
            "the enrollment token is unknown, revoked, used up or expired; request a new one";
        IssuerRejected { key } =>
            "key {key} has no valid certificate that allows it to enroll devices with this tier \
             and these permissions";
        EnrollmentQuota { org, max } =>
            "organization '{org}' has reached its quota of {max} enrollments per hour; try again \
             later";
        OpenEnrollmentQuota { org, open_max, max } =>
            "open enrollment in organization '{org}' is limited to {open_max} of its {max} \
             enrollments per hour; use a token or try again later";
        CertificateNotFound { node } => "there is no certificate for '{node}'";
        CertificateForKeyNotFound { node, key } =>
            "there is no certificate for '{node}' with key {key}";
        CertificateRevoked { node } => "the certificate for '{node}' is revoked";
        CertificateExpired { node } => "the certificate for '{node}' has expired; enroll again";
        RenewalChangesTerms => "a renewal can't change the certificate's tier or permissions";
        KeyNotFound { key, node } => "there is no key {key} with node ID '{node}'";
        AlreadyRevoked { node } => "the certificate for '{node}' is already revoked";
        AmbiguousEjection { node, key, revoked } =>
            "node ID '{node}' now has key {key} and previously had the revoked key {revoked}; \
             specify which key to eject";

        // Enrollment requests
        PolicyForbidsRequests { policy } =>
            "the formation's policy is {policy:?}, which doesn't accept requests for approval";
        KeyPending { key, node } =>
            "key {key} is pending approval as '{node}'; use that node ID, or generate a new key";
        SourceRequestLimit { org, app } =>
            "{REQUESTS_PER_SOURCE_MAX} devices from this address are already pending approval in \
             '{org}/{app}'; try again after an operator has reviewed them";
        FormationRequestLimit { org, app } =>
            "{REQUESTS_PER_FORMATION_MAX} devices are already pending approval in '{org}/{app}'; \
             try again after an operator has reviewed them";
        RequestNotFound { key } => "there is no enrollment request for key {key}";
        RequestForNodeNotFound { key } =>
            "there is no enrollment request for key {key} with this node ID";

        // Enrollment tokens
        InvalidTokenId => "token_id must be 1 to {GENERATED_ID_BYTES_MAX} letters and digits";
        InvalidTokenLabel =>
            "label must be 1 to {TOKEN_LABEL_BYTES_MAX} bytes long and must not be blank";
        TokenMaxUsesZero => "max_uses must be at least 1";
        TokenExpiryInPast => "expires_at must be in the future";
        TokenPermissions => "permissions contains unknown bits";
        TokenValidityZero => "certificate_validity_ms must be at least 1";
        TokenExists { token } => "enrollment token '{token}' already exists";
        TokenLimit =>
            "the formation has reached its limit of 1000 tokens; delete unused tokens, or finalize the upgrade";
        TooManyTokens =>
            "the formation has reached its limit of {TOKENS_PER_FORMATION_MAX} tokens; delete \
             unused tokens";
        TokenNotFound { token } => "there is no enrollment token '{token}'";

        // Access control
        RecordNotFound { kind, id } => "there is no {} '{id}'", noun(*kind);
        RecordExists { kind, id } => "{} '{id}' already exists", noun(*kind);
        RecordLimit { kind, max } =>
            "the limit of {max} {}s has been reached; delete one first", noun(*kind);
        InvalidGrant { error } => "{error}";
        ApiTokenNameTaken { name } =>
            "an API token named '{name}' already exists; rotate that token, or choose another \
             name";
        ProviderSettingsSize { bytes } =>
            "a provider's settings must be at most {PROVIDER_SETTINGS_BYTES_MAX} bytes long, not \
             {bytes}";
        ProviderSecretChanged => "the provider's secret was changed concurrently; try again";
        EnabledProviderNotFound { id } => "there is no enabled identity provider '{id}'";
        CredentialUsed =>
            "this credential has already been used or has expired; get a new one from the \
             identity provider";
        ApprovalRequired { org, action } =>
            "{} requires a second person's approval in '{org}'; request it (peat-gateway approval \
             request{}), have another person approve it, then try again", guarded_action(action),
            if matches!(action, GuardedAction::Change(_)) { " change --description" } else { "" };
        ApprovalReasonLength =>
            "an approval request needs a reason of 1 to {REASON_BYTES_MAX} bytes";
        OpenApprovalNotFound { id } => "there is no open approval '{id}'";
        SelfApproval => "you can't approve your own request; another person must approve it";
        DependentApprover =>
            "you can't approve this request: since the two-person rule was enabled, one of you \
             changed the other's platform role or provider, or one person granted both roles; \
             another person must approve it";
        ApprovalOutdated =>
            "the request can't be approved, because an identity provider was changed or the \
             cluster was upgraded after it was made; withdraw it and request approval again";
        RulesChanged =>
            "the provider or the admission rules changed while the credential was being verified; \
             try again";
        RuleLabelLength => "label must be at most {RULE_LABEL_BYTES_MAX} bytes long";
        RuleConditionLength =>
            "a condition must be at most {RULE_CONDITION_BYTES_MAX} bytes long; split the rule";
        RulePermissions => "permissions contains unknown bits";
        RuleValidityZero =>
            "certificate_validity_ms can't be 0; omit it to use the formation's setting";

        // Encryption keys
        TooManyKeys { max, count } => "a node can report at most {max} keys, not {count}";
        RewrapRateOutOfRange { rate } =>
            "rows_per_second must be between {} and {}, not {rate}",
            REWRAP_ROWS_PER_SECOND.start(), REWRAP_ROWS_PER_SECOND.end();
        StaleRewrap => "this rewrap has finished or was superseded by a newer one";
        SpaceNotEncrypted { space } => "key space {space} contains no encrypted secrets";

        // Audit log and jobs
        TooManyRejections { count } =>
            "a command can record at most {REJECTIONS_PER_COMMAND_MAX} rejections, not {count}";
        AuditEntryNotFound { number, hash } => "there is no audit entry {number} with hash {hash}";
        CheckpointKeyExists =>
            "another node has just created the checkpoint signing key; try again";
        ForwardingNotFound => "forwarding is not configured for this audit chain";
        JobRunning => "a job of this type is already running; wait for it to finish";
        JobNotFound { index } => "there is no job that started at log index {index}";

        // Documents and the journal
        DocumentKeyLength { bytes } =>
            "document key must be 1 to {DOCUMENT_KEY_BYTES_MAX} bytes long, not {bytes}";
        DocumentQuota { app, max } => "formation '{app}' has reached its quota of {max} documents";
        DocumentNotFound { document } => "there is no document '{document}'";
        DocumentDeleted { document } => "document '{document}' has been deleted";
        EmptyExtension => "a document extension can't be empty";
        EmptySavedForm => "a document's saved form can't be empty";
        MissingHead { document, snapshot, head } =>
            "snapshot {snapshot} of document '{document}' doesn't include the committed change \
             {head}";
        MissingDependency { document, change, dependency } =>
            "change {change} of document '{document}' depends on {dependency}, which isn't \
             committed";
        StaleCompaction { through, base, last } =>
            "the saved form ends at sequence {through}, but must end after {base} and no later \
             than {last}";
        HistoryAgeTooShort { age_ms } =>
            "history must be kept for at least {HISTORY_AGE_MS_MIN} ms, not {age_ms}; omit the \
             age to keep history of any age";
        HistoryBytesTooFew { bytes } =>
            "the size limit for history must be at least {HISTORY_BYTES_MIN} bytes, not {bytes}; \
             omit it to keep history of any size";
        HistoryRetentionOff { org } =>
            "history can't be trimmed, because organization '{org}' has no retention setting";
        StaleHistoryCommand { document } =>
            "the checkpoint or trim doesn't match the stored history of document '{document}'; \
             read the document again";
        JournalFull { org, used, max, needed } =>
            "the journal of '{org}' is full: {used} of {max} bytes are in use, and {needed} more \
             are needed";
        JournalInUse { sink, acknowledged, through } =>
            "could not trim the journal through {through}: sink '{sink}' has only acknowledged up \
             to {acknowledged}";
        TooManyPeers { count } =>
            "a command can record at most {PEERS_PER_COMMAND_MAX} peers, not {count}";
        InvalidPeer { id_length } =>
            "a peer must have an ID of {id_length} lowercase hexadecimal characters and at most \
             {PEER_ADDRESSES_MAX} addresses, each 1 to {PEER_ADDRESS_BYTES_MAX} bytes long";

        // Staged payloads
        InvalidPart =>
            "a part must be 1 to {PART_BYTES_MAX} bytes long, and its number must be less than \
             {STAGED_PARTS_MAX}";
        StagedPartCount { parts } =>
            "a staged payload must have 1 to {STAGED_PARTS_MAX} parts, not {parts}";
        MissingPart { id, part, parts } =>
            "part {part} of {parts} of payload {id} isn't staged; stage it again";
        StagedSize { id } => "staged payload {id} has more than {STAGED_BYTES_MAX} bytes";
        StagedHashMismatch { id } => "staged payload {id} doesn't match its SHA-256 hash";
        StagedEventMalformed { id } => "could not decode staged payload {id} as an event";
        StagedEventTooNew { id, needed, version } =>
            "staged event {id} needs cluster version {needed}, but the cluster is at version \
             {version}";
        AlreadyImported => "this record was already imported";
        InvalidImport => "an import can only create resources in its own organization";
        ImportedOrganizationNotFound { org } =>
            "organization '{org}' was not imported from this store, or has been deleted since";
        IngressCommandSettled => "this ingress command has already taken effect or failed";
        IngressDeadLetterNotFound { id } =>
            "there is no ingress dead letter {id}; it may have been replayed or discarded";
        PeerNotFound { key } =>
            "no device with endpoint ID {key} has connected; `device list --links` lists those that have";
        InvalidPolicies =>
            "a formation has at most {} collection policies, and each must be valid", crate::record::POLICIES_MAX;
        DocumentVersionNotFound { document } =>
            "{document} has no version with these heads; `document get` lists its versions";
        TooManyDocumentRequests =>
            "{} erasures or resolutions are already pending; retry when they have finished",
            crate::record::DOCUMENT_REQUESTS_MAX;
        TooManyBackfills =>
            "the sink already has {} unfinished backfills; retry when they have finished",
            crate::record::BACKFILLS_MAX;
        NoPendingRepair => "no repair of this sink is waiting for a decision; see `sink status`";
        RotationInProgress =>
            "a rotation of this formation is in progress; finish it first, or rotate in an emergency";
        RotationNotInProgress => "no rotation of this formation is in progress";
        RotationOutdated =>
            "the formation's credentials or certificates changed while the rotation was prepared; \
             try again";
        AuthorityReplaced =>
            "the formation's authority was replaced while the certificate was signed; try again";
        OpenFormationSharesSecret =>
            "the formation gives its secret to any device that enrolls, so a new one would lock \
             nobody out; change its policy from open first";
        DeviceReplacesItself =>
            "a device can't replace itself or its own successor; name the old device and the new one";
        KeyNotLinkedByOperator { key } =>
            "no operator has linked the key {key} to this device; `device get` lists its keys";
        InventoryFull =>
            "the formation has reached its limit of {} listed devices; remove retired or revoked ones with \
             `device remove`", crate::record::LISTED_DEVICES_MAX;
        TooManyLabels { node } =>
            "the device '{node}' can have at most {} labels, with {} bytes in all; remove or shorten some",
            crate::record::LABELS_MAX, crate::record::LABELS_BYTES_MAX;
        TooManySelectors =>
            "a formation can have intervals and muting for at most {} selectors; remove one",
            crate::record::SELECTORS_MAX;
        InvalidPresenceSettings =>
            "a contact interval must be at least {} ms; only a device can be retired; and only a formation has a \
             heartbeat collection, whose name has no `:`", crate::record::CONTACT_INTERVAL_MS_MIN;
        NotifierNotFound { name } => "there is no notifier named {name}; `notifier list` shows the names";
        TooManyNotifiers =>
            "an organization or the platform has at most {} notifiers; delete one first", crate::record::NOTIFIERS_MAX;
        OrganizationMoving { org } =>
            "the organization '{org}' is being moved to another cluster, and accepts no changes; try again after the move";
        OrganizationMoved { org } => "the organization '{org}' has moved to another cluster; send the request there";
        MoveNotStopped { org } => "the organization '{org}' hasn't stopped for a move; run `org move start` first";
        OrganizationHandedOver { org } =>
            "the organization '{org}' has been handed over, so another cluster may be running it; finish the move there";
        MoveTargetsThisCluster { org } =>
            "this cluster is the target of the move of '{org}', and can only accept it; send the request to the source";
        MoveLeavesThisCluster { org } =>
            "this cluster is the source of the move of '{org}'; accept the organization on the target";
        WrongReceipt =>
            "the receipt is mistyped, or is for the snapshot of another move; `org move status` on the target shows it";
        MoveSnapshotOutdated { org } =>
            "access to '{org}' was revoked during the move, and this receipt isn't for a snapshot that has the \
             revocation; discard the target, run `org move start` again, and restore the new snapshot";
        WrongReleaseCode =>
            "the release code is mistyped, or is for another move or cluster; `org move hand-over` on the source shows it";
        AuditAgeTooShort { age_ms } =>
            "audit entries must be kept for at least {} ms, not {age_ms}", crate::command::AUDIT_AGE_MS_MIN;
        RecoveryLogMissing => "the recovery log hasn't been replayed, so this cluster may have lost revocations, rotations \
             and erasures; `problems` says why. If the log is gone, repeat those changes, and release with --force";
        RotationReopened { org, app } => "the backup has a rotation of {org}/{app} in progress, so its old credentials work \
             again; finish it with `formation rotate --finish`, or release with --force if it was never finished";
        DeletionInProgress { name } => "the previous '{name}' is still being deleted; try again in a moment";
        ClockNotAhead => "the cluster's clock isn't ahead of the leader's; correct the time on the nodes first";
        NoJumpToUndo => "the cluster's clock wasn't reset, because no forward jump explains why it is ahead; the nodes' \
             clocks are probably behind, so correct them, or use --force if they are right";
        ClockWasCorrected =>
            "the cluster's clock is ahead of the leader's, so one of them is wrong; if the leader's is right, run \
             `peat-gateway cluster clock reset`";
        StagedRowMalformed { id } => "could not decode staged payload {id} as a journal row";
    }
}

fn noun(kind: RecordKind) -> &'static str {
    match kind {
        RecordKind::Provider => Provider::NOUN,
        RecordKind::RoleBinding => RoleBinding::NOUN,
        RecordKind::ApiToken => ApiToken::NOUN,
        RecordKind::Session => Session::NOUN,
        RecordKind::Approval => Approval::NOUN,
        RecordKind::Person => "person",
        RecordKind::Directory => "SCIM directory",
        RecordKind::DirectoryEntry => "SCIM resource",
        RecordKind::AdmissionRule => AdmissionRule::NOUN,
    }
}

/// Describes an action. Its `Display` text is stored in audit entries, so any rewording is done here.
fn guarded_action(action: &GuardedAction) -> String {
    match action {
        GuardedAction::DeleteOrganization => "deleting the organization".to_owned(),
        GuardedAction::ExportCredentials(app) => format!("exporting the mesh credentials of {app}"),
        GuardedAction::EjectNode { app_id, node_id } => format!("ejecting {node_id} from {app_id}"),
        GuardedAction::LiftRule => "disabling the two-person rule".to_owned(),
        GuardedAction::LimitHistory(retention) => {
            format!("limiting document history to {retention}")
        }
        _ => action.to_string(),
    }
}
