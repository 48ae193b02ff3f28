//! Which role may do what: one table, and nothing is allowed that isn't in the table.
//!
//! The platform's administrator may do everything, and is not listed. `open` says whether a gateway that serves everybody
//! allows the operation to whoever can reach its port.

use peat_gateway_state::record::Role;

macro_rules! operations {
    ($($(#[$doc:meta])* $name:ident = $permission:literal, open: $open:literal, [$($role:ident),*];)*) => {
        /// What a use case does.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        pub enum Operation { $($(#[$doc])* $name,)* }

        impl Operation {
            /// All operations, in the table's order.
            pub const ALL: &'static [Operation] = &[$(Operation::$name,)*];

            /// Returns the permission's name, as `resource:verb`.
            pub const fn permission(self) -> &'static str {
                match self { $(Operation::$name => $permission,)* }
            }

            /// Returns the roles that have the permission.
            pub const fn roles(self) -> &'static [Role] {
                match self { $(Operation::$name => &[$(Role::$role,)* Role::PlatformAdmin],)* }
            }

            /// Whether a gateway that serves everybody allows the operation.
            pub const fn is_open(self) -> bool {
                match self { $(Operation::$name => $open,)* }
            }
        }
    };
}

operations! {
    /// Sees the nodes and which node leads.
    ReadCluster = "cluster:read", open: true, [PlatformAuditor, Monitor, BackupOperator, KeyOfficer, NodeOperator];
    /// Reads the metrics that name organisations.
    ReadMetrics = "metrics:read", open: true, [PlatformAuditor, Monitor, NodeOperator];
    /// Adds, promotes and removes nodes, hands leadership on, founds and joins clusters.
    ChangeMembers = "cluster-members:change", open: false, [NodeOperator];
    /// Reads the cluster's settings.
    ReadSettings = "settings:read", open: true, [PlatformAuditor, NodeOperator];
    /// Changes the cluster's settings.
    UpdateSettings = "settings:update", open: true, [];
    /// Sees which keys seal secrets, and how far a re-wrap is.
    ReadKeys = "keys:read", open: true, [PlatformAuditor, KeyOfficer];
    /// Seals with another key and re-wraps all secrets.
    RotateKeys = "keys:rotate", open: false, [KeyOfficer];
    /// Raises the cluster's version.
    FinishUpgrade = "cluster:upgrade", open: true, [NodeOperator];
    /// Lets a restored cluster deliver and observe meshes.
    ReleaseCluster = "cluster:release", open: false, [NodeOperator];
    /// Saves the whole state of all organisations, with secrets sealed.
    SaveSnapshot = "cluster:save-snapshot", open: false, [BackupOperator];
    /// Reads the cluster's audit chain.
    ReadClusterAudit = "cluster-audit:read", open: true, [PlatformAuditor];
    /// Sees an organisation and its quotas.
    ReadOrganization = "organization:read", open: true, [PlatformAuditor, OrgAdmin, OrgOperator, Integrator, EnrollmentOfficer, OrgAuditor, DocumentReader, OrgViewer];
    /// Creates an organisation.
    CreateOrganization = "organization:create", open: true, [];
    /// Renames an organisation.
    UpdateOrganization = "organization:update", open: true, [OrgAdmin];
    /// Changes what an organisation may hold.
    ChangeQuotas = "organization:change-quotas", open: true, [];
    /// Deletes an organisation with all that it holds.
    DeleteOrganization = "organization:delete", open: true, [OrgAdmin];
    /// Sees role bindings, API tokens and sessions.
    ReadAccess = "access:read", open: true, [PlatformAuditor, OrgAdmin, OrgAuditor];
    /// Gives and withdraws roles, makes API tokens, ends sessions, sets the two-person rule.
    ChangeAccess = "access:change", open: false, [OrgAdmin];
    /// Sees identity providers, without their secrets.
    ReadProvider = "idp:read", open: true, [PlatformAuditor, OrgAdmin, OrgAuditor];
    /// Adds, checks, changes and deletes identity providers.
    ChangeProvider = "idp:change", open: false, [OrgAdmin];
    /// Reads and simulates admission rules.
    ReadRule = "policy-rule:read", open: true, [PlatformAuditor, OrgAdmin, OrgOperator, EnrollmentOfficer, OrgAuditor];
    /// Changes the rules by which devices are admitted.
    ChangeRule = "policy-rule:change", open: false, [OrgAdmin];
    /// Sees formations and their peers.
    ReadFormation = "formation:read", open: true, [PlatformAuditor, OrgAdmin, OrgOperator, Integrator, EnrollmentOfficer, OrgAuditor, DocumentReader, OrgViewer];
    /// Creates a formation.
    CreateFormation = "formation:create", open: true, [OrgAdmin, OrgOperator];
    /// Changes, suspends or resumes a formation.
    UpdateFormation = "formation:update", open: true, [OrgAdmin, OrgOperator];
    /// Changes which devices are let into a mesh, and what they are given.
    ChangeAdmission = "formation:change-admission", open: false, [OrgAdmin, OrgOperator];
    /// Deletes a formation with its documents.
    DeleteFormation = "formation:delete", open: true, [OrgAdmin];
    /// Shows the secret that admits a node to a mesh.
    ExportCredentials = "formation:export-credentials", open: false, [OrgAdmin];
    /// Sees certificates and revocations.
    ReadCertificate = "certificate:read", open: true, [PlatformAuditor, OrgAdmin, OrgOperator, EnrollmentOfficer, OrgAuditor, OrgViewer];
    /// Certifies a device's key.
    IssueCertificate = "certificate:issue", open: false, [OrgAdmin, OrgOperator, EnrollmentOfficer];
    /// Revokes a certificate, or ejects a mesh node with all that the node signed.
    RevokeCertificate = "certificate:revoke", open: true, [OrgAdmin, OrgOperator, EnrollmentOfficer];
    /// Sees enrolment tokens, without their secrets.
    ReadToken = "token:read", open: true, [PlatformAuditor, OrgAdmin, OrgOperator, EnrollmentOfficer, OrgAuditor, OrgViewer];
    /// Makes an enrolment token, which lets its holder into a mesh.
    CreateToken = "token:create", open: false, [OrgAdmin, OrgOperator, EnrollmentOfficer];
    /// Ends an enrolment token.
    RevokeToken = "token:revoke", open: true, [OrgAdmin, OrgOperator, EnrollmentOfficer];
    /// Deletes an enrolment token.
    DeleteToken = "token:delete", open: true, [OrgAdmin, OrgOperator, EnrollmentOfficer];
    /// Sees the devices that wait for approval.
    ReadEnrollment = "enrollment:read", open: true, [PlatformAuditor, OrgAdmin, OrgOperator, EnrollmentOfficer, OrgAuditor, OrgViewer];
    /// Approves or denies a device that waits.
    DecideEnrollment = "enrollment:decide", open: false, [OrgAdmin, OrgOperator, EnrollmentOfficer];
    /// Reads documents with their content.
    ReadDocument = "document:read", open: true, [OrgAdmin, OrgOperator, Integrator, DocumentReader];
    /// Reads events with their content.
    ReadJournal = "journal:read", open: true, [OrgAdmin, OrgOperator, Integrator, DocumentReader];
    /// Sees sinks and how far they have delivered.
    ReadSink = "sink:read", open: true, [PlatformAuditor, OrgAdmin, OrgOperator, Integrator, OrgAuditor, OrgViewer];
    /// Creates a sink.
    CreateSink = "sink:create", open: true, [OrgAdmin, OrgOperator, Integrator];
    /// Changes, pauses, resumes or tests a sink, and handles its dead letters.
    UpdateSink = "sink:update", open: true, [OrgAdmin, OrgOperator, Integrator];
    /// Deletes a sink.
    DeleteSink = "sink:delete", open: true, [OrgAdmin, OrgOperator, Integrator];
    /// Points a sink at a broker, a database or a file, which may be in the gateway's own network.
    ReachInside = "sink:reach-inside", open: true, [Integrator];
    /// Reads an organisation's audit chain.
    ReadAudit = "audit:read", open: true, [PlatformAuditor, OrgAdmin, OrgAuditor];
    /// Sets or ends the forwarding of an audit chain.
    ForwardAudit = "audit:forward", open: false, [OrgAdmin];
}

impl Operation {
    /// Returns all that a role may do.
    pub fn of(role: Role) -> impl Iterator<Item = Operation> {
        Self::ALL.iter().copied().filter(move |operation| operation.roles().contains(&role))
    }
}
