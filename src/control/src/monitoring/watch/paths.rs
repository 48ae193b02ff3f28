//! Maps written rows to the API paths that expose them, and to the permission that each path requires.

use peat_gateway_cluster::Touched;
use peat_gateway_state::codec::take_text;
use peat_gateway_state::{ReadError, Reader, Space, keys};

use super::ChangedPath;
use super::records;
use crate::access::{Operation, Resource};

/// A change, with the permission that a watcher needs to be notified.
pub(super) struct Notice {
    pub(super) change: ChangedPath,
    pub(super) operation: Operation,
    owner: Owner,
    org: String,
    /// The formation or sink ID.
    id: String,
}

impl Notice {
    pub(super) fn resource(&self) -> Resource<'_> {
        match self.owner {
            _ if self.org.is_empty() || self.change.path.starts_with("/cluster") => {
                Resource::Platform
            }
            Owner::Formation => Resource::Formation(&self.org, &self.id),
            _ => Resource::Organization(&self.org),
        }
    }
}

/// The kind of object whose ID prefixes the keys of a key space.
#[derive(Clone, Copy)]
enum Owner {
    Cluster,
    /// An empty ID means the cluster.
    Organization,
    Formation,
    Sink,
}

/// A path pattern and the permission required to read it. `~` is the owner's path, `^` is its organization's
/// path, and a trailing `*` includes all subpaths.
type PathPattern = (&'static str, Operation);

/// Returns the API paths that expose the rows of a key space.
fn paths_of(space: Space) -> Option<(Owner, &'static [PathPattern])> {
    use Operation::*;
    const USAGE: PathPattern = ("^/usage", ReadFormation);
    const HISTORY: PathPattern = ("~/history", ReadOrganization);
    const TOTALS: PathPattern = ("/document-totals", ReadFormation);
    const ROTATION: PathPattern = ("~/rotation", ReadFormation);
    const DEVICES: PathPattern = ("/certificates", ReadCertificate);
    const INBOX: PathPattern = ("/enrollments*", ReadEnrollment);
    const KEYS: PathPattern = ("/cluster/keys*", ReadKeys);
    const DELIVERIES: PathPattern = ("~/deliveries*", ReadSink);
    const COVERAGE: PathPattern = ("~/coverage", ReadSink);
    const STATUS: PathPattern = ("~/status", ReadSink);
    Some(match space {
        Space::Organization => (
            Owner::Organization,
            &[("~", ReadOrganization), ("/orgs", ReadOrganization), USAGE, HISTORY],
        ),
        Space::HistoryUsage => (Owner::Organization, &[HISTORY]),
        Space::IngressQueue | Space::IngressDeadLetter | Space::IngressHealth => {
            (Owner::Organization, &[("~/ingress*", ReadIngress)])
        }
        Space::OrganizationCounters => (Owner::Organization, &[USAGE]),
        Space::Journal => (Owner::Organization, &[("~/journal", ReadJournal)]),
        Space::Audit | Space::Forwarding => (Owner::Organization, &[("~/audit*", ReadAudit)]),
        Space::Job => (Owner::Organization, &[("/jobs*", ReadOrganization)]),
        Space::EnrollmentToken => (Owner::Organization, &[("~/tokens*", ReadToken)]),
        Space::Formation => (
            Owner::Formation,
            &[
                ("~", ReadFormation),
                ("^/formations", ReadFormation),
                ("~/peers", ReadFormation),
                ("~/links", ReadFormation),
                ("~/policies", ReadFormation),
                ("~/gateway", ReadFormation),
                ROTATION,
                TOTALS,
                INBOX,
                USAGE,
            ],
        ),
        Space::Peer => (
            Owner::Formation,
            &[
                ("~/peers", ReadFormation),
                ("~/links*", ReadFormation),
                ("~/presence", ReadFormation),
                ("~/devices*", ReadFormation),
                ROTATION,
                DEVICES,
                USAGE,
                TOTALS,
            ],
        ),
        Space::Certificate => (
            Owner::Formation,
            &[
                ("~/certificates*", ReadCertificate),
                ("~/peers", ReadCertificate),
                ("~/links", ReadCertificate),
                ("~/presence", ReadCertificate),
                ("~/devices*", ReadCertificate),
                ROTATION,
                DEVICES,
            ],
        ),
        Space::Revocation => (Owner::Formation, &[("~/revocations", ReadCertificate)]),
        Space::EnrollmentRequest => (Owner::Formation, &[("~/enrollments", ReadEnrollment), INBOX]),
        Space::EnrollmentCounters => (Owner::Formation, &[USAGE]),
        Space::FormationToken => (Owner::Formation, &[("~/tokens", ReadToken)]),
        Space::Document => {
            (Owner::Formation, &[("~/documents*", ReadDocument), ("~/collections", ReadDocument)])
        }
        // Of this space's rows, only the records of erasures are reported.
        Space::Cluster => (
            Owner::Formation,
            &[("~/documents*", ReadDocument), ("^/journal", ReadJournal), ("^/sinks*", ReadSink)],
        ),
        Space::Sink => (
            Owner::Sink,
            &[
                ("~", ReadSink),
                ("^/sinks", ReadSink),
                ("~/decoding", ReadSink),
                COVERAGE,
                DELIVERIES,
                STATUS,
            ],
        ),
        Space::SinkCredentials => (Owner::Sink, &[("~/credentials", ReadSink), KEYS]),
        Space::Cursor => (Owner::Sink, &[("~/cursor", ReadSink), DELIVERIES, STATUS]),
        Space::DeadLetter => (Owner::Sink, &[("~/dead-letters*", ReadSink), DELIVERIES, STATUS]),
        Space::SinkHistory => {
            (Owner::Sink, &[("~/attempts", ReadSink), COVERAGE, DELIVERIES, STATUS])
        }
        Space::AdmissionRule => (Owner::Organization, &[("~/policy-rules*", ReadRule)]),
        Space::Provider => (Owner::Organization, &[("~/idps*", ReadProvider)]),
        Space::RoleBinding => (Owner::Organization, &[("/access/bindings*", ReadAccess)]),
        Space::ApiToken => (Owner::Organization, &[("/access/tokens*", ReadAccess)]),
        Space::Session => (Owner::Organization, &[("/access/sessions*", ReadAccess)]),
        Space::Account => (Owner::Organization, &[("/access/tokens*", ReadAccess)]),
        Space::Directory => (Owner::Organization, &[("/access/scim*", ReadProvider)]),
        Space::TwoPersonRule => (Owner::Organization, &[("~/two-person-rule", ReadOrganization)]),
        Space::Approval => (
            Owner::Organization,
            &[("~/approvals*", ReadOrganization), ("/approvals", ReadOrganization)],
        ),
        Space::NodeKeys | Space::Genesis => (Owner::Cluster, &[KEYS]),
        _ => return None,
    })
}

/// The paths that may have changed when the cluster's audit chain grows. The cluster's own rows can't serve as
/// the signal, because they include the clock.
const OF_CLUSTER_AUDIT: &[PathPattern] = &[
    ("/cluster/audit*", Operation::ReadClusterAudit),
    ("/jobs*", Operation::ReadCluster),
    ("/cluster/settings*", Operation::ReadSettings),
    ("/cluster/keys*", Operation::ReadKeys),
];

/// Returns how many components of a key space's keys identify the owner.
pub(super) fn key_depth(space: Space) -> Option<usize> {
    paths_of(space).map(|(owner, _)| match owner {
        // A token's key doesn't include its formation, so the token itself is looked up.
        _ if space == Space::EnrollmentToken => 2,
        // A marker precedes the formation.
        _ if space == Space::Cluster => 3,
        Owner::Cluster => 0,
        Owner::Organization => 1,
        Owner::Formation | Owner::Sink => 2,
    })
}

/// Converts the rows written between two views into client notifications.
pub(super) fn notices(
    touched: &Touched,
    before: &dyn Reader,
    now: &dyn Reader,
) -> Result<Vec<Notice>, ReadError> {
    let mut notices = Vec::new();
    for (&space, prefixes) in touched {
        if space == Space::Cluster {
            let erasure = ChangedPath { erased: true, ..ChangedPath::default() };
            for (org, app) in prefixes.iter().filter_map(|key| keys::formation_of_erasure(key)) {
                add(&mut notices, space, org.as_str(), app.as_str(), &erasure);
            }
            continue;
        }
        for key in prefixes {
            let Some(details) = records::compare(space, key, before, now)? else { continue };
            let (org, rest) = take_text(key).unwrap_or_default();
            let (id, _) = take_text(rest).unwrap_or_default();
            add(&mut notices, space, &org, &id, &details);
            if let Some(app) = records::formation_of_token(space, key, now)? {
                add(&mut notices, Space::FormationToken, &org, app.as_str(), &details);
            }
        }
    }
    Ok(notices)
}

fn add(notices: &mut Vec<Notice>, space: Space, org: &str, id: &str, details: &ChangedPath) {
    let Some((owner, mut patterns)) = paths_of(space) else { return };
    if space == Space::IngressHealth && org.is_empty() {
        // The connection's state has no path of its own.
        return;
    }
    if matches!(space, Space::Audit | Space::Forwarding | Space::Job) && org.is_empty() {
        patterns = OF_CLUSTER_AUDIT;
    }
    // The platform's counterparts of an organization's paths, such as providers, are under `/access`.
    let organization = if org.is_empty() { "/access".to_owned() } else { format!("/orgs/{org}") };
    let own = match owner {
        Owner::Cluster | Owner::Organization => organization.clone(),
        Owner::Formation => format!("{organization}/formations/{id}"),
        Owner::Sink => format!("{organization}/sinks/{id}"),
    };
    for &(pattern, operation) in patterns {
        let path = pattern.trim_end_matches('*').replace('~', &own).replace('^', &organization);
        let change = match pattern {
            "~" => ChangedPath { path, ..details.clone() },
            _ => ChangedPath {
                path,
                below: pattern.ends_with('*'),
                erased: details.erased,
                ..ChangedPath::default()
            },
        };
        notices.push(Notice { change, operation, owner, org: org.to_owned(), id: id.to_owned() });
    }
}
