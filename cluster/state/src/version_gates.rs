//! The cluster version that enables each feature. [`crate::command::version`] explains how to add one.

/// The oldest cluster version that stored data can have.
pub const FIRST_VERSION: u16 = 4;
/// The oldest cluster version at which a node serves. Older data is raised to it first, so the versions up to this one
/// matter only to `apply` and to stored forms.
pub const FLOOR_VERSION: u16 = 11;
/// The first cluster version in which a rejected command deletes its staged parts. In earlier
/// versions the parts stay until the next leader's first entry.
pub(crate) const CLEANUP_FROM: u16 = 4;

/// The first cluster version in which a snapshot re-creates a deleted document.
pub(crate) const REVIVED_FROM: u16 = 5;
/// The first cluster version in which formations have slots.
pub(crate) const SLOTS_FROM: u16 = 5;

/// The first cluster version in which organization IDs must be unique regardless of case.
pub(crate) const NAMES_FROM: u16 = 6;
/// The first cluster version in which formations specify which mesh nodes they accept changes from.
pub const ACCESS_FROM: u16 = 6;
/// The first cluster version in which a restored cluster can be released.
pub(crate) const RELEASE_FROM: u16 = 6;
/// The first cluster version in which sinks have dead letters and states, and catch up by content.
pub const DELIVERY_FROM: u16 = 6;

/// The first cluster version with identity providers, roles, API tokens and sessions.
pub const IDENTITY_FROM: u16 = 7;

/// The first cluster version in which documents can be diverged and events name their sender.
pub(crate) const DIVERGENCE_FROM: u16 = 8;
/// The first cluster version with shared keys, records of uncertified devices, and sinks that unwrap
/// peat-node's content.
pub(crate) const PEAT_NODE_FROM: u16 = 8;
/// The first cluster version in which idempotency records store a rejection's message ID and parameters
/// instead of its text.
pub(crate) const MESSAGE_IDS_FROM: u16 = 8;
/// The first cluster version in which events can carry document images, for the `state` payload and redaction.
pub const IMAGES_FROM: u16 = 8;
/// The first cluster version in which sinks have checkpoints and warnings, can be repaired and verified, count
/// their deliveries, and name the event of each attempt.
pub const REPAIR_FROM: u16 = 8;
/// The first cluster version in which formations can use the shared port.
pub(crate) const SHARED_PORT_FROM: u16 = 8;
/// The first cluster version with revalidation of sessions, offboarding and SCIM.
pub(crate) const LIFECYCLE_FROM: u16 = 8;
/// The first cluster version in which documents have checkpoints and organizations have history retention.
pub const CHECKPOINTS_FROM: u16 = 8;
/// The first cluster version that stores what is fetched from a provider's servers.
pub(crate) const FETCHED_FROM: u16 = 8;
/// The first cluster version that can import the store of the single-node gateway.
pub(crate) const IMPORT_FROM: u16 = 8;
/// The first cluster version with the NATS ingress, and with enrollment requests that have no key.
pub(crate) const INGRESS_FROM: u16 = 8;
/// The first cluster version in which formations adopt certificates and allow unsigned enrollment, and in which an
/// upgrade from version 4 leaves the configured port with the formation that uses it.
pub(crate) const ADOPTION_FROM: u16 = 8;
/// The first cluster version in which requests carry the caller's stable identity, and the two-person rule covers
/// deletions of formations and sinks and changes to access.
pub(crate) const ORIGIN_FROM: u16 = 8;

/// The first cluster version that stores the measurements and settings of links to devices.
pub(crate) const LINKS_FROM: u16 = 9;
/// The first cluster version in which the quota counts live documents, deletions have reasons and are forgotten, and
/// formations have collection policies and application keys. It also has erasure and audit retention.
pub const POLICIES_FROM: u16 = 9;
/// The first cluster version with sink options, records of what sinks lack, and bound event IDs.
pub const COVERAGE_FROM: u16 = 9;
/// The first cluster version in which formations rotate their credentials, expired devices can return, a restored
/// cluster relearns from the mesh, and SCIM fails closed.
pub(crate) const RECOVERY_FROM: u16 = 9;
/// The first cluster version with the presence of devices, and notifiers.
pub(crate) const PRESENCE_FROM: u16 = 9;

/// The cluster version since which a sink can have the option `deletion_reasons`.
pub const DELETION_REASONS_FROM: u16 = 10;
/// The cluster version since which `apply` derives its guards from the commands' descriptions: a moving organization
/// accepts revocations, audit entries have true names, and an erasure removes the responses that may quote the document.
pub(crate) const DESCRIPTIONS_FROM: u16 = 10;
/// The cluster version since which a formation has settings that are stored by name.
pub(crate) const FORMATION_SETTINGS_FROM: u16 = 10;
/// The cluster version since which a notified problem has a link, and says how it ended.
pub(crate) const PROBLEM_ENDINGS_FROM: u16 = 10;
/// The cluster version since which a large deletion frees its rows in steps.
pub const DELETION_STEPS_FROM: u16 = 10;
/// The cluster version since which a jump of the clock is recorded, and can be undone.
pub(crate) const CLOCK_JUMPS_FROM: u16 = 10;
/// The cluster version since which a device's keys are linked, and its link and its versions are recorded in more detail.
pub(crate) const DEVICE_KEYS_FROM: u16 = 10;
/// The cluster version since which an erasure is applied at once, and leaves a permanent record.
pub(crate) const ERASURE_RECORDS_FROM: u16 = 10;
/// The cluster version since which nodes keep a recovery log, and a restore reuses no sequence of a lost organization or
/// document, withholds rotated secrets, and can block its release.
pub(crate) const RECOVERY_LOG_FROM: u16 = 10;
/// The cluster version since which the leader stores when it has observed a formation.
pub(crate) const UPTIME_FROM: u16 = 10;
/// The cluster version since which a size limit can cover kept versions, a trim can pass the gap that a restore leaves in
/// a document's sequences, and a deleted organization's audit chain has a retention.
pub(crate) const RETENTION_FROM: u16 = 10;
/// The cluster version since which a new sink uses the node's proxy, a change of its format needs a backfill or a
/// dismissal, and it can have the options for routes, partitions, server-side encryption and OAuth extensions.
pub const SINK_ROUTES_FROM: u16 = 10;
/// The cluster version since which a collection policy can name the fields of a position.
pub(crate) const POSITION_FIELDS_FROM: u16 = 10;

/// The cluster version since which the gaps of the cluster's clock are recorded, and a reset revives only what a forward
/// jump has expired.
pub(crate) const CLOCK_GAPS_FROM: u16 = 11;
/// The cluster version since which a cluster records its predecessors and its release, any cluster can finish a replay, a
/// rotation has an order, and a forced release is audited in each organization.
pub(crate) const LINEAGE_FROM: u16 = 11;
/// The cluster version since which only the choice of a withheld version ends the withholding, and has its own audit name.
pub(crate) const PUBLISHING_FROM: u16 = 11;
/// The cluster version since which an audit entry names the devices whose keys it has.
pub(crate) const DEVICE_NAMES_FROM: u16 = 11;
/// The cluster version since which a sink's coverage records where it has delivered, what it has withheld and what
/// a verification has found, and an erasure records its position in the journal.
pub(crate) const DELIVERY_PERIODS_FROM: u16 = 11;
/// The cluster version since which the cluster has security settings: idle timeouts, a sign-in notice and a banner.
pub(crate) const SECURITY_SETTINGS_FROM: u16 = 11;

/// The cluster version since which a revocation and an offboarding end enrollment tokens, a trim keeps the deletions that a
/// sink has missed, a deleted formation's content is withheld, and the recovery log covers roles and people.
pub const SAFE_DEFAULTS_FROM: u16 = 12;
/// The cluster version since which a sink can publish to MQTT.
pub const MQTT_FROM: u16 = 12;
/// The cluster version since which the late report of an earlier connection doesn't end a device's retirement.
pub(crate) const LASTING_RETIREMENT_FROM: u16 = 12;
