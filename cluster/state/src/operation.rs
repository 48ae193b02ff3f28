//! The permission table, which maps operations to roles. Anything not in the table is denied.
//!
//! The platform administrator may perform every operation and is not listed. `open` specifies whether a
//! gateway that allows unauthenticated access permits the operation for any client that can reach its port.

use crate::record::Role;

macro_rules! operations {
    ($($(#[$doc:meta])* $name:ident = $permission:literal, open: $open:literal, [$($role:ident),*];)*) => {
        /// An operation that requires authorization.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        pub enum Operation { $($(#[$doc])* $name,)* }

        impl Operation {
            /// All operations, in table order.
            pub const ALL: &'static [Operation] = &[$(Operation::$name,)*];

            /// Returns the permission's name, as `resource:verb`.
            pub const fn permission(self) -> &'static str {
                match self { $(Operation::$name => $permission,)* }
            }

            /// Returns the roles that have the permission.
            pub const fn roles(self) -> &'static [Role] {
                match self { $(Operation::$name => &[$(Role::$role,)* Role::PlatformAdmin],)* }
            }

            /// Returns whether the operation is permitted if the gateway allows unauthenticated access.
            pub const fn is_open(self) -> bool {
                match self { $(Operation::$name => $open,)* }
            }
        }
    };
}

operations! {
    /// Reads the list of nodes and the current leader.
    ReadCluster = "cluster:read", open: true, [PlatformAuditor, Monitor, BackupOperator, KeyOfficer, NodeOperator];
    /// Reads the metrics that are labeled with organizations.
    ReadMetrics = "metrics:read", open: true, [PlatformAuditor, Monitor, NodeOperator];
    /// Reads every node's redacted configuration, metrics, and latest logged warnings and errors.
    ReadDiagnostics = "diagnostics:read", open: false, [PlatformAuditor, NodeOperator];
    /// Adds, promotes and removes nodes, transfers leadership, and bootstraps and joins clusters.
    ChangeMembers = "cluster-members:change", open: false, [NodeOperator];
    /// Reads the cluster's settings.
    ReadSettings = "settings:read", open: true, [PlatformAuditor, NodeOperator];
    /// Changes the cluster's settings.
    UpdateSettings = "settings:update", open: true, [];
    /// Reads the status of encryption keys and the progress of a re-wrap.
    ReadKeys = "keys:read", open: true, [PlatformAuditor, KeyOfficer];
    /// Rotates the encryption key and re-wraps all secrets.
    RotateKeys = "keys:rotate", open: false, [KeyOfficer];
    /// Raises the cluster's version.
    FinishUpgrade = "cluster:upgrade", open: true, [NodeOperator];
    /// Allows a restored cluster to deliver events and observe meshes.
    ReleaseCluster = "cluster:release", open: false, [NodeOperator];
    /// Imports the store of the single-node gateway.
    Import = "cluster:import", open: false, [];
    /// Saves the full state of all organizations, with secrets encrypted.
    SaveSnapshot = "cluster:save-snapshot", open: false, [BackupOperator];
    /// Reads the cluster's audit chain.
    ReadClusterAudit = "cluster-audit:read", open: true, [PlatformAuditor];
    /// Reads an organization and its quotas.
    ReadOrganization = "organization:read", open: true, [PlatformAuditor, OrgAdmin, OrgOperator, Integrator, EnrollmentOfficer, OrgAuditor, DocumentReader, OrgViewer];
    /// Creates an organization.
    CreateOrganization = "organization:create", open: true, [];
    /// Renames an organization.
    UpdateOrganization = "organization:update", open: true, [OrgAdmin];
    /// Changes an organization's quotas.
    ChangeQuotas = "organization:change-quotas", open: true, [];
    /// Sets or removes an organization's history retention, which deletes old document history.
    ChangeRetention = "organization:change-retention", open: true, [OrgAdmin];
    /// Deletes an organization and all of its resources.
    DeleteOrganization = "organization:delete", open: true, [OrgAdmin];
    /// Reads role bindings, API tokens and sessions.
    ReadAccess = "access:read", open: true, [PlatformAuditor, OrgAdmin, OrgAuditor];
    /// Grants and revokes roles, creates API tokens, revokes sessions and sets the two-person rule.
    ChangeAccess = "access:change", open: false, [OrgAdmin];
    /// Reads identity providers, without their secrets.
    ReadProvider = "idp:read", open: true, [PlatformAuditor, OrgAdmin, OrgAuditor];
    /// Adds, checks, changes and deletes identity providers.
    ChangeProvider = "idp:change", open: false, [OrgAdmin];
    /// Reads and simulates admission rules.
    ReadRule = "policy-rule:read", open: true, [PlatformAuditor, OrgAdmin, OrgOperator, EnrollmentOfficer, OrgAuditor];
    /// Changes admission rules.
    ChangeRule = "policy-rule:change", open: false, [OrgAdmin];
    /// Reads formations and their peers.
    ReadFormation = "formation:read", open: true, [PlatformAuditor, OrgAdmin, OrgOperator, Integrator, EnrollmentOfficer, OrgAuditor, DocumentReader, OrgViewer];
    /// Creates a formation.
    CreateFormation = "formation:create", open: true, [OrgAdmin, OrgOperator];
    /// Changes, suspends or resumes a formation.
    UpdateFormation = "formation:update", open: true, [OrgAdmin, OrgOperator];
    /// Changes which devices are admitted to a mesh, and what they receive.
    ChangeAdmission = "formation:change-admission", open: false, [OrgAdmin, OrgOperator];
    /// Deletes a formation with its documents.
    DeleteFormation = "formation:delete", open: true, [OrgAdmin];
    /// Exports the secret that grants a device access to a mesh.
    ExportCredentials = "formation:export-credentials", open: false, [OrgAdmin];
    /// Reads certificates and revocations.
    ReadCertificate = "certificate:read", open: true, [PlatformAuditor, OrgAdmin, OrgOperator, EnrollmentOfficer, OrgAuditor, OrgViewer];
    /// Issues a certificate for a device's key.
    IssueCertificate = "certificate:issue", open: false, [OrgAdmin, OrgOperator, EnrollmentOfficer];
    /// Revokes a certificate, or ejects a device along with all certificates that it signed.
    RevokeCertificate = "certificate:revoke", open: true, [OrgAdmin, OrgOperator, EnrollmentOfficer];
    /// Reads enrollment tokens, without their secrets.
    ReadToken = "token:read", open: true, [PlatformAuditor, OrgAdmin, OrgOperator, EnrollmentOfficer, OrgAuditor, OrgViewer];
    /// Creates an enrollment token, which admits its holder to a mesh.
    CreateToken = "token:create", open: false, [OrgAdmin, OrgOperator, EnrollmentOfficer];
    /// Revokes an enrollment token.
    RevokeToken = "token:revoke", open: true, [OrgAdmin, OrgOperator, EnrollmentOfficer];
    /// Deletes an enrollment token.
    DeleteToken = "token:delete", open: true, [OrgAdmin, OrgOperator, EnrollmentOfficer];
    /// Lists the devices that are pending approval.
    ReadEnrollment = "enrollment:read", open: true, [PlatformAuditor, OrgAdmin, OrgOperator, EnrollmentOfficer, OrgAuditor, OrgViewer];
    /// Approves or denies a pending device.
    DecideEnrollment = "enrollment:decide", open: false, [OrgAdmin, OrgOperator, EnrollmentOfficer];
    /// Reads documents with their content.
    ReadDocument = "document:read", open: true, [OrgAdmin, OrgOperator, Integrator, DocumentReader];
    /// Reads events with their content.
    ReadJournal = "journal:read", open: true, [OrgAdmin, OrgOperator, Integrator, DocumentReader];
    /// Reads sinks and their delivery progress.
    ReadSink = "sink:read", open: true, [PlatformAuditor, OrgAdmin, OrgOperator, Integrator, OrgAuditor, OrgViewer];
    /// Creates a sink.
    CreateSink = "sink:create", open: true, [OrgAdmin, OrgOperator, Integrator];
    /// Updates, pauses, resumes or tests a sink, and manages its dead letters.
    UpdateSink = "sink:update", open: true, [OrgAdmin, OrgOperator, Integrator];
    /// Deletes a sink.
    DeleteSink = "sink:delete", open: true, [OrgAdmin, OrgOperator, Integrator];
    /// Points a sink at a broker, a database or a file, which may be in the gateway's own network.
    ReachInside = "sink:reach-inside", open: true, [Integrator];
    /// Reads the state and the dead letters of the NATS ingress.
    ReadIngress = "ingress:read", open: true, [PlatformAuditor, OrgAdmin, OrgOperator, OrgAuditor];
    /// Replays or discards dead letters of the NATS ingress.
    ChangeIngress = "ingress:change", open: false, [OrgAdmin];
    /// Reads an organization's audit chain.
    ReadAudit = "audit:read", open: true, [PlatformAuditor, OrgAdmin, OrgAuditor];
    /// Configures or stops the forwarding of an audit chain.
    ForwardAudit = "audit:forward", open: false, [OrgAdmin];
}

impl Operation {
    /// Returns all operations that a role allows.
    pub fn of(role: Role) -> impl Iterator<Item = Operation> {
        Self::ALL.iter().copied().filter(move |operation| operation.roles().contains(&role))
    }
}
