//! FROZEN: the rejection texts of cluster versions 4 to 7. Do not reword or correct them.
//!
//! Before version 8, an idempotency record contains the rejection's text, so the text is part of the state
//! hash. Such a cluster may still have members that run an older release, and every member must write the
//! same bytes for the same log entry (INV-10). For the same reason, limits and names are spelled out here
//! rather than shared with code that may change.
//!
//! This module can be deleted when [`crate::version_gates::FIRST_VERSION`] reaches 8.

use super::{Message, RecordKind};
use crate::ids::{NameError, NodeIdError};
use crate::record::{EnrollmentPolicy, GrantError, GuardedAction};

/// Returns the text that clusters before version 8 store for a message.
///
/// Returns `None` for messages that they never store: temporary rejections, rejected idempotency keys,
/// rejections of leader-only commands, and messages that were added later.
pub(super) fn render(message: &Message) -> Option<String> {
    Some(texts! { message;
        RevisionMismatch { expected, revision } =>
            "the revision is {revision}, not {expected}; read it again";
        RetentionOutOfRange { retention_ms } =>
            "idempotency_retention_ms must be 60000 to 86400000, not {retention_ms}";
        InvalidOrgId { error } => "org_id {}", name_error(error);
        DisplayNameLength { bytes } => "display_name must have 1 to 1024 bytes, not {bytes}";
        OrganizationExists { org } => "the organization '{org}' exists already";
        OrganizationDiffersInCase { other } =>
            "the organization '{other}' exists already; ids that differ in case only would be \
             taken for each other";
        OrganizationNotFound { org } => "there is no organization '{org}'";
        ParentOrganizationNotFound { org } => "there is no organization '{org}'";
        InvalidAppId { error } => "app_id {}", name_error(error);
        InvalidMeshId { length } => "a mesh id must have {length} upper-case hex characters";
        InvalidStaticPeers => "static_peers may have 64 entries of 1 to 512 bytes";
        GenesisVersion { version } => "a new genesis must have record version 1, not {version}";
        FormationExists { org, app } => "the formation '{org}/{app}' exists already";
        MeshIdTaken { mesh_id } => "the mesh id {mesh_id} is taken; make a new genesis";
        FormationQuota { org, max } => "the organization '{org}' may have {max} formations";
        FormationNotFound { org, app } => "there is no formation '{org}/{app}'";
        ParentFormationNotFound { org, app } => "there is no formation '{org}/{app}'";
        FormationSuspended { org, app } => "the formation '{org}/{app}' is suspended";
        InvalidSinkId => "sink_id must have 1 to 64 letters and digits";
        SinkExists { org, sink } => "the sink '{org}/{sink}' exists already";
        SinkQuota { org, max } => "the organization '{org}' may have {max} sinks";
        SinkNotFound { org, sink } => "there is no sink '{org}/{sink}'";
        SinkTypeImmutable => "a sink can't become one of another kind; create a new one";
        SinkNameLength { bytes } => "a sink's name may have 128 bytes, not {bytes}";
        SinkNameTaken { sink, name } =>
            "the sink {sink} is called '{name}' already; choose another name";
        CredentialsVersion { next, version } =>
            "the credentials' next record version is {next}, not {version}";
        InvalidFileSinkName => "a file sink's name must have 1 to 128 letters, digits, '_', '-'";
        InvalidWebhookUrl => "a webhook's url must be an absolute http or https URL";
        InvalidNatsUrl => "a nats url must begin with nats:// or tls://, or be empty";
        InvalidSubjectPrefix => "a subject prefix must be tokens of [A-Za-z0-9_-] joined by dots";
        SinkSettingsSize => "a sink's settings may have 16384 bytes";
        InvalidFilterPrefixes => "a filter may list 256 prefixes of keys, none empty";
        InvalidFilterEntries =>
            "a filter may list 256 formations and as many collections, none empty";
        SeekOutOfRange { sequence, first, last } =>
            "could not seek to {sequence}: the journal allows {first} to {last}; a seek to the \
             snapshot delivers all documents";
        DiscardReasonLength => "the reason must have 1 to 1024 bytes";
        InvalidNodeId { error } => "node_id {}", node_id_error(error);
        CertificateSize => "the certificate must have 1 to 1024 bytes";
        CertificatePermissions => "the certificate has unknown permissions";
        NewCertificateExpired => "the certificate has expired already";
        ReasonLength { bytes } => "a reason may have 1024 bytes, not {bytes}";
        KeyRevoked { key } => "the key {key} was revoked; the device needs a new one";
        KeyTaken { key, node } =>
            "the key {key} has the node id '{node}'; enrol under that, or make a new key";
        NodeIdTaken { node } =>
            "the node id '{node}' belongs to another key; choose another, or have that one \
             revoked";
        CertificateQuota { org, app, max } =>
            "the formation '{org}/{app}' may have {max} valid certificates";
        PolicyForbidsOpen { policy } =>
            "the formation's policy is {}: asking alone doesn't admit", policy_name(*policy);
        PolicyForbidsToken { policy } =>
            "the formation's policy is {}: a token doesn't admit", policy_name(*policy);
        PolicyForbidsProvider { policy } =>
            "the formation's policy is {}: a provider's proof doesn't admit", policy_name(*policy);
        TokenRejected => "the enrollment token is unknown, revoked, used up or out of time";
        IssuerRejected { key } =>
            "the key {key} has no valid certificate that permits to enrol others with these \
             permissions in this tier";
        EnrollmentQuota { org, max } =>
            "the organization '{org}' may have {max} enrollments in an hour";
        OpenEnrollmentQuota { org, open_max, max } =>
            "open formations of the organization '{org}' may have {open_max} of its {max} \
             enrollments in an hour";
        CertificateNotFound { node } => "there is no certificate of '{node}'";
        CertificateForKeyNotFound { node, key } =>
            "there is no certificate of '{node}' for the key {key}";
        CertificateRevoked { node } => "the certificate of '{node}' is revoked";
        CertificateExpired { node } => "the certificate of '{node}' has expired; enrol again";
        RenewalChangesTerms => "a renewal keeps tier and permissions";
        KeyNotFound { key, node } => "there is no key {key} with the node id '{node}'";
        AlreadyRevoked { node } => "the certificate of '{node}' is revoked already";
        AmbiguousEjection { node, key, revoked } =>
            "the node id '{node}' has the key {key} and had the key {revoked}, which is revoked; \
             name the one that is to be ejected";
        PolicyForbidsRequests { policy } =>
            "the formation's policy is {}: nobody approves requests", policy_name(*policy);
        KeyPending { key, node } =>
            "the key {key} waits for approval as '{node}'; ask under that, or make a new key";
        SourceRequestLimit { org, app } =>
            "50 devices from this address wait for approval in '{org}/{app}' already; ask again \
             when an operator has decided";
        FormationRequestLimit { org, app } =>
            "1000 devices wait for approval in '{org}/{app}' already";
        RequestNotFound { key } => "no request of the key {key} is there";
        RequestForNodeNotFound { key } => "no request of the key {key} for this node id is there";
        InvalidTokenId => "token_id must have 1 to 64 letters and digits";
        InvalidTokenLabel => "label must have 1 to 256 bytes and not be blank";
        TokenMaxUsesZero => "max_uses must be at least 1";
        TokenExpiryInPast => "expires_at must be in the future";
        TokenPermissions => "permissions has bits that mean nothing";
        TokenValidityZero => "certificate_validity_ms must be at least 1";
        TokenExists { token } => "the token '{token}' exists already";
        TokenLimit => "a formation may have 1000 tokens; delete old ones";
        TokenNotFound { token } => "there is no enrollment token '{token}'";
        RecordNotFound { kind, id } => "there is no {} '{id}'", record_noun(*kind);
        RecordExists { kind, id } => "the {} '{id}' exists already", record_noun(*kind);
        RecordLimit { kind, max } => "there may be {max} {}s; delete one first", record_noun(*kind);
        InvalidGrant { error } => "{}", grant_error(*error);
        ApiTokenNameTaken { name } =>
            "there is an API token '{name}' already; rotate that token, or choose another name";
        ProviderSettingsSize { bytes } =>
            "a provider's settings may have 524288 bytes, not {bytes}";
        ProviderSecretChanged => "the provider's secret was changed meanwhile; try again";
        EnabledProviderNotFound { id } => "there is no enabled identity provider '{id}'";
        CredentialUsed =>
            "this proof was used before or has ended; get a new one from the identity provider";
        ApprovalRequired { org, action } =>
            "{} takes two people in '{org}': ask for approval (peat-gateway approval request), \
             have another person approve, then do this again", guarded_action(action);
        ApprovalReasonLength => "give the second person a reason of 1 to 1024 bytes";
        OpenApprovalNotFound { id } => "there is no open approval '{id}'";
        SelfApproval => "you asked for this approval, so another person must give it";
        RuleLabelLength => "label may have 256 bytes";
        RuleConditionLength => "a condition may have 16384 bytes; split the rule";
        RulePermissions => "permissions has bits that mean nothing";
        RuleValidityZero =>
            "certificate_validity_ms can't be 0; leave it out to take the formation's";
        TooManyKeys { max, count } => "a node may name {max} keys, not {count}";
        RewrapRateOutOfRange { rate } => "rows_per_second must be 1 to 10000, not {rate}";
        TooManyRejections { count } => "a command may record 256 refusals, not {count}";
        AuditEntryNotFound { number, hash } =>
            "there is no audit entry {number} with the hash {hash}";
        CheckpointKeyExists => "another node has just made the key for checkpoints; try again";
        ForwardingNotFound => "there is no forwarding of this audit chain";
        JobRunning => "such a job is running already; wait for its end";
        JobNotFound { index } => "there is no job that began at log index {index}";
        _ => return None
    })
}

fn name_error(error: &NameError) -> String {
    match error {
        NameError::Length(bytes) => format!("must have 1 to 128 bytes, not {bytes}"),
        NameError::Characters => "may hold only letters, digits, '_' and '-'".to_owned(),
        NameError::Reserved(name) => format!("'{name}' is reserved by the gateway"),
        NameError::FirstCharacter => "must begin with a letter or digit".to_owned(),
    }
}

fn node_id_error(error: &NodeIdError) -> String {
    match error {
        NodeIdError::Length(bytes) => format!("must have 1 to 255 bytes, not {bytes}"),
        NodeIdError::Characters => {
            "may hold no control characters, and no space at either end".to_owned()
        }
    }
}

fn grant_error(error: GrantError) -> String {
    match error {
        GrantError::PlatformRoleWithScope(role) => format!(
            "{} is a role of the whole platform: name no organization and no formation",
            role.name()
        ),
        GrantError::MissingOrganization(role) => {
            format!("{} is a role within an organization: name the organization", role.name())
        }
        GrantError::ForeignProvider => {
            "people of an organization's provider can have roles in that organization only"
                .to_owned()
        }
        GrantError::InvalidName => {
            "the name must have 1 to 512 bytes and no control characters".to_owned()
        }
    }
}

fn policy_name(policy: EnrollmentPolicy) -> &'static str {
    match policy {
        EnrollmentPolicy::Open => "Open",
        EnrollmentPolicy::Controlled => "Controlled",
        EnrollmentPolicy::Strict => "Strict",
    }
}

fn record_noun(kind: RecordKind) -> &'static str {
    match kind {
        RecordKind::Provider => "identity provider",
        RecordKind::RoleBinding => "role binding",
        RecordKind::ApiToken => "API token",
        RecordKind::Session => "session",
        RecordKind::Approval => "approval",
        RecordKind::Person => "person",
        RecordKind::Directory => "SCIM directory",
        RecordKind::DirectoryEntry => "SCIM resource",
        RecordKind::AdmissionRule => "admission rule",
    }
}

fn guarded_action(action: &GuardedAction) -> String {
    match action {
        GuardedAction::DeleteOrganization => "deleting the organization".to_owned(),
        GuardedAction::ExportCredentials(app) => format!("showing the mesh credentials of {app}"),
        GuardedAction::EjectNode { app_id, node_id } => format!("ejecting {node_id} from {app_id}"),
        GuardedAction::LiftRule => "switching the two-person rule off".to_owned(),
        // Texts are no longer stored in the version that has the other actions.
        _ => action.to_string(),
    }
}
