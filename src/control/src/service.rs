//! The composition root, which gives each resource the state that it needs and nothing else.

use std::ops::Deref;
use std::sync::Arc;

use futures_util::FutureExt;
use peat_gateway_auth::resources::AuthResources;
use peat_gateway_cluster::Handle;
use peat_gateway_host::problems::{ProblemKind, ProblemRegistry};
use peat_gateway_keys::Keyring;

use crate::access::api_tokens::ApiTokens;
use crate::access::roles::Roles;
use crate::access::scim::Scim;
use crate::access::sessions::Sessions;
use crate::access::{Approvals, Authenticator};
use crate::audit::accesses::AccessLog;
use crate::audit::forwarding::AuditForwarding;
use crate::audit::{Audit, Checkpoints};
use crate::backups::restored::Restore;
use crate::backups::snapshot::Snapshots;
use crate::cluster::members::Members;
use crate::cluster::settings::ReplicatedSettings;
use crate::cluster::status::Status;
use crate::cluster::upgrade::Upgrades;
use crate::cluster::vitals::Nodes;
use crate::cpu_pool::CpuPool;
use crate::devices::Devices;
use crate::devices::disconnections::Disconnections;
use crate::devices::links::Links;
use crate::devices::presence::Presence;
use crate::devices::rosters::Rosters;
use crate::documents::Documents;
use crate::documents::completeness::Completeness;
use crate::documents::history_retention::History;
use crate::enrollment::certificates::Certificates;
use crate::enrollment::inbox::Inbox;
use crate::enrollment::requests::EnrollmentRequests;
use crate::enrollment::rules::Rules;
use crate::enrollment::tokens::EnrollmentTokens;
use crate::enrollment::{Authority, Enrollment, GatewayCertificates, RuleSetCache};
use crate::formations::Formations;
use crate::formations::port_range::PortRange;
use crate::jobs::Jobs;
use crate::keys::Keys;
use crate::monitoring::flow::EventFlow;
use crate::monitoring::flow_history::FlowHistory;
use crate::monitoring::notifiers::Notifiers;
use crate::monitoring::watch::Watches;
use crate::organizations::Organizations;
use crate::organizations::import::Imports;
use crate::organizations::ingress::Ingress;
use crate::organizations::journal::Journal;
use crate::organizations::moves::Moves;
use crate::organizations::removal::Deletions;
use crate::organizations::usage::Quotas;
use crate::providers::{Providers, SignIn};
use crate::rejections::RejectionLog;
use crate::requests::limits::Capacity;
use crate::search::ResourceSearch;
use crate::sinks::Sinks;
use crate::sinks::dead_letters::DeadLetters;
use crate::store::Store;
use crate::{Cluster, Settings};

/// The entry point to all of a node's operations: a shared pointer to its [`Resources`], as in
/// `service.organizations.get(&call, "acme")`. Cloning it increments one reference count.
#[derive(Clone)]
pub struct Service(Arc<Resources>);

/// A node's use cases, grouped by resource.
#[non_exhaustive]
pub struct Resources {
    /// Creates, reads, updates and deletes organizations.
    pub organizations: Organizations,
    /// Reports the size of document history, and sets its retention.
    pub history: History,
    /// Imports records of the single-node gateway.
    pub imports: Imports,
    /// Reports how much of its quotas an organization uses.
    pub quotas: Quotas,
    /// Previews deletions.
    pub deletions: Deletions,
    /// Finds resources of any kind by ID, name or key.
    pub search: ResourceSearch,
    /// Manages formations and exports their mesh credentials.
    pub formations: Formations,
    /// Lists peers and devices with their connection status.
    pub presence: Presence,
    /// Reports on the links to devices, and changes how the gateway uses them.
    pub links: Links,
    /// Reports which devices are in contact, and changes what is expected of them.
    pub devices: Devices,
    /// Lists problems, and manages the webhooks that are told about them.
    pub notifiers: Notifiers,
    /// Previews which devices an action would disconnect.
    pub disconnections: Disconnections,
    /// Reports whether the gateway has all of each formation's data.
    pub completeness: Completeness,
    /// Finds formations whose UDP port devices can't reach.
    pub port_range: PortRange,
    /// Reads documents and their history.
    pub documents: Documents,
    /// Reads and follows journals.
    pub journal: Journal,
    /// Manages and tests sinks, and reports their progress.
    pub sinks: Sinks,
    /// Lists, redrives and discards dead letters.
    pub dead_letters: DeadLetters,
    /// Samples and reports the event flow.
    pub flow: EventFlow,
    /// Records and reports throughput, lag and errors over time.
    pub flow_history: FlowHistory,
    /// Starts watches, which stream changes to clients.
    pub watches: Watches,
    /// Handles the requests of devices: enrollment and renewal.
    pub enrollment: Enrollment,
    /// Lists, approves and denies a formation's pending devices.
    pub enrollment_requests: EnrollmentRequests,
    /// Lists and counts enrollment requests across formations.
    pub inbox: Inbox,
    /// Manages enrollment tokens.
    pub enrollment_tokens: EnrollmentTokens,
    /// Manages and simulates admission rules.
    pub rules: Rules,
    /// Lists, issues and revokes device certificates on behalf of operators.
    pub certificates: Certificates,
    /// Maintains the gateway's own certificate in each mesh.
    pub gateway_certificates: GatewayCertificates,
    /// Resolves credentials to callers, and records their use.
    pub authenticator: Authenticator,
    /// Creates, lists and revokes sessions.
    pub sessions: Sessions,
    /// Manages API tokens.
    pub api_tokens: ApiTokens,
    /// Manages and serves the SCIM endpoints of identity providers.
    pub scim: Scim,
    /// Manages role bindings and checks access.
    pub roles: Roles,
    /// Manages the two-person rule and its approvals.
    pub approvals: Approvals,
    /// Manages identity providers and verifies their credentials.
    pub providers: Providers,
    /// Signs people in through identity providers.
    pub sign_in: SignIn,
    /// Reads, searches, exports and verifies audit chains.
    pub audit: Audit,
    /// Signs audit chains.
    pub checkpoints: Checkpoints,
    /// Configures and runs the forwarding of audit chains.
    pub audit_forwarding: AuditForwarding,
    /// Records reads in the audit log.
    pub access_log: AccessLog,
    /// Records rejected requests in the audit log.
    pub rejections: RejectionLog,
    /// Reports the status of the cluster and of this node.
    pub status: Status,
    /// Queries every member for its vitals and backups.
    pub nodes: Nodes,
    /// Changes the cluster membership.
    pub members: Members,
    /// Raises the cluster version.
    pub upgrades: Upgrades,
    /// Reads and updates the cluster settings.
    pub settings: ReplicatedSettings,
    /// Reports on and rotates encryption keys.
    pub keys: Keys,
    /// Exports snapshots of the whole state.
    pub snapshots: Snapshots,
    /// Moves organizations to new clusters.
    pub moves: Moves,
    /// Inspects and releases a restored cluster.
    pub restore: Restore,
    /// Reports on the NATS ingress, and manages its dead letters.
    pub ingress: Ingress,
    /// Starts, lists, cancels and runs jobs.
    pub jobs: Jobs,
    /// This node's concurrency limits for requests and streams.
    pub capacity: Capacity,
}

impl Service {
    /// Creates the service for a running node.
    pub fn new(handle: Handle, keyring: Keyring, settings: Settings) -> Self {
        Self::over(Arc::new(handle), keyring, settings)
    }

    /// Creates the service on top of any implementation of the cluster interface.
    pub fn over(cluster: Arc<dyn Cluster>, keyring: Keyring, settings: Settings) -> Self {
        Self(Arc::new(Resources::new(cluster, keyring, settings)))
    }

    /// Adds the node's alarms, key provider outages and uses of the admin token to `problems`.
    pub fn register_problems(&self, problems: &ProblemRegistry) {
        let status = self.status.clone();
        problems.set_source(ProblemKind::ALARM, move || status.alarm_problems());
        let keys = self.keys.clone();
        problems.set_source(ProblemKind::KEY_PROVIDER, move || keys.outages());
        let authenticator = self.authenticator.clone();
        problems.set_source(ProblemKind::ADMIN_TOKEN_USED, move || {
            // The check reads only the local state, which never waits.
            Vec::from_iter(authenticator.admin_token_problem().now_or_never().flatten())
        });
    }
}

impl Deref for Service {
    type Target = Resources;

    fn deref(&self) -> &Resources {
        &self.0
    }
}

impl Resources {
    fn new(cluster: Arc<dyn Cluster>, keyring: Keyring, settings: Settings) -> Self {
        let store = Store::new(cluster.clone());
        let cpu_pool = CpuPool::default();
        let rule_sets = Arc::<RuleSetCache>::default();
        let public_url = settings.providers.public_url.clone();
        let mesh_node_name = Arc::<str>::from(settings.mesh_node_name);
        let mesh_addresses = Arc::new(settings.mesh);
        let sink_settings = Arc::new(settings.sinks);

        // The resources that other resources depend on.
        let flow = EventFlow::new(store.clone());
        let authority = Authority::new(keyring.clone(), cpu_pool.clone());
        let AuthResources {
            authenticator,
            sessions,
            api_tokens,
            scim,
            roles,
            approvals,
            providers,
            sign_in,
            rejections,
            ..
        } = AuthResources::new(&store, &keyring, settings.providers, &cpu_pool);
        let access_log = AccessLog::new(store.clone());
        let status = Status::new(store.clone(), cluster.clone());
        let nodes = Nodes::new(store.clone(), cluster.clone(), rejections.clone());
        let port_range = PortRange::new(mesh_addresses.clone());
        let upgrades = Upgrades::new(cluster.clone());
        let keys = Keys::new(store.clone(), keyring.clone());
        let checkpoints = Checkpoints::new(store.clone(), keyring.clone());
        let restore = Restore::new(checkpoints.clone(), upgrades.clone());
        let formations = Formations::new(
            store.clone(),
            keyring.clone(),
            mesh_node_name.clone(),
            mesh_addresses,
            nodes.clone(),
            sink_settings.outbound.clone(),
        );
        let rosters = Rosters::new(store.clone(), mesh_node_name.clone(), formations.names.clone());
        let sinks =
            Sinks::new(store.clone(), keyring.clone(), sink_settings.clone(), access_log.clone());
        let imports =
            Imports::new(store.clone(), formations.clone(), providers.clone(), sinks.clone());

        Self {
            imports,
            organizations: Organizations::new(store.clone()),
            history: History::new(store.clone()),
            ingress: Ingress::new(store.clone()),
            quotas: Quotas::new(store.clone()),
            deletions: Deletions::new(store.clone()),
            search: ResourceSearch::new(store.clone()),
            formations,
            presence: Presence::new(store.clone()),
            links: Links::new(store.clone(), rosters.clone()),
            devices: Devices::new(store.clone(), rosters.clone()),
            notifiers: Notifiers::new(
                store.clone(),
                keyring.clone(),
                nodes.clone(),
                sink_settings.clone(),
                access_log.clone(),
                public_url,
            ),
            disconnections: Disconnections::new(store.clone()),
            completeness: Completeness::new(store.clone(), nodes.clone(), port_range.clone()),
            port_range,
            documents: Documents::new(
                store.clone(),
                authenticator.clone(),
                access_log.clone(),
                keyring.clone(),
                rosters,
            ),
            journal: Journal::new(store.clone(), authenticator.clone(), access_log.clone()),
            sinks,
            dead_letters: DeadLetters::new(store.clone(), access_log.clone()),
            flow_history: FlowHistory::new(store.clone(), status.clone(), flow.clone()),
            watches: Watches::new(
                store.clone(),
                authenticator.clone(),
                flow.clone(),
                status.clone(),
                restore.clone(),
            ),
            enrollment: Enrollment::new(
                store.clone(),
                authority.clone(),
                providers.clone(),
                rule_sets.clone(),
                cpu_pool.clone(),
            ),
            enrollment_requests: EnrollmentRequests::new(store.clone(), authority.clone()),
            inbox: Inbox::new(store.clone()),
            enrollment_tokens: EnrollmentTokens::new(store.clone()),
            rules: Rules::new(store.clone(), providers.clone(), rule_sets, cpu_pool),
            certificates: Certificates::new(store.clone(), authority.clone()),
            gateway_certificates: GatewayCertificates::new(
                store.clone(),
                authority,
                mesh_node_name,
            ),
            audit: Audit::new(store.clone(), authenticator.clone(), access_log.clone()),
            checkpoints,
            audit_forwarding: AuditForwarding::new(store.clone(), keyring, sink_settings),
            members: Members::new(store.clone(), cluster.clone()),
            settings: ReplicatedSettings::new(store.clone(), cluster.clone(), keys.clone()),
            keys,
            moves: Moves::new(store.clone(), cluster.clone(), rejections.clone()),
            snapshots: Snapshots::new(cluster, rejections.clone()),
            jobs: Jobs::new(store, nodes.clone()),
            flow,
            authenticator,
            sessions,
            api_tokens,
            scim,
            roles,
            approvals,
            providers,
            sign_in,
            access_log,
            rejections,
            status,
            nodes,
            upgrades,
            restore,
            capacity: Capacity::default(),
        }
    }
}
