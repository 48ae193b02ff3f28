//! Previews what a deletion would remove. A preview requires permission to delete, and changes nothing.

use peat_gateway_api_types::derived_names::sink_name;
use peat_gateway_api_types::{DeletionPreview as Removal, Effect, Impact, SinkSettings};
use peat_gateway_state::ids::{OrgId, SinkId};
use peat_gateway_state::outcome::code;
use peat_gateway_state::record::{ApiToken, Formation, Provider, RoleBinding, Sink};
use peat_gateway_state::{Reader, query};

use crate::access::{Operation, Resource, authorize};
use crate::devices::disconnections;
use crate::organizations::usage::EnrollmentCounts;
use crate::store::Store;
use crate::{Call, Error, Kind, Reply, app_id, org_id};

/// The part of an organization that would be deleted.
#[derive(Clone, Debug)]
pub enum Part {
    /// The organization and all of its resources.
    Whole,
    /// The formation with this ID.
    Formation(String),
    /// The sink with this ID.
    Sink(String),
}

/// Previews deletions.
#[derive(Clone)]
pub struct Deletions {
    store: Store,
}

impl Deletions {
    pub(crate) fn new(store: Store) -> Self {
        Self { store }
    }

    /// Counts the resources that a deletion would remove.
    ///
    /// # Errors
    /// `not_found` and `precondition_failed`, in the same cases as the deletion itself.
    pub async fn preview(
        &self,
        call: &Call,
        org: &str,
        part: Part,
        expected_revision: Option<u64>,
    ) -> Result<Reply<Removal>, Error> {
        let (operation, resource) = match &part {
            Part::Whole => (Operation::DeleteOrganization, Resource::Organization(org)),
            Part::Formation(app) => (Operation::DeleteFormation, Resource::Formation(org, app)),
            Part::Sink(_) => (Operation::DeleteSink, Resource::Organization(org)),
        };
        authorize(&call.caller, operation, resource)?;
        let org = org_id(org)?;
        self.store
            .read_blocking(call, move |reader, _| {
                let (revision, formations, sinks) = match &part {
                    Part::Whole => {
                        let found = query::organization(reader, &org)?
                            .ok_or_else(|| Error::not_found("organization", org.as_str()))?;
                        let formations = query::formations(reader, &org, None, usize::MAX)?;
                        (found.revision, formations, query::sinks(reader, &org, None, usize::MAX)?)
                    }
                    Part::Formation(app) => {
                        let found = query::formation(reader, &org, &app_id(app)?)?
                            .ok_or_else(|| Error::not_found("formation", app))?;
                        (found.revision, vec![found], Vec::new())
                    }
                    Part::Sink(sink) => {
                        let found = query::sink(reader, &org, &SinkId::from_trusted(sink))?
                            .ok_or_else(|| Error::not_found("sink", sink))?;
                        (found.revision, Vec::new(), vec![found])
                    }
                };
                if let Some(expected) = expected_revision.filter(|expected| *expected != revision) {
                    let detail =
                        format!("the current revision is {revision}, not {expected}; read the resource again and retry");
                    return Err(Error::new(
                        Kind::PreconditionFailed,
                        code::PRECONDITION_FAILED,
                        detail,
                    ));
                }
                let mut removal = count(reader, &formations, &sinks)?;
                removal.effects = removed(&removal);
                if matches!(part, Part::Whole) {
                    removal.effects.extend(removed_settings(reader, &org)?);
                }
                removal.effects.extend(kept(&part, &removal, &sinks));
                Ok(removal)
            })
            .await
    }
}

fn count(reader: &dyn Reader, formations: &[Formation], sinks: &[Sink]) -> Result<Removal, Error> {
    let mut removal = Removal::default();
    for formation in formations {
        let enrolled = EnrollmentCounts::in_formation(reader, formation)?;
        removal.formations += 1;
        removal.connected_devices.extend(disconnections::connected(reader, formation)?);
        removal.certificates += enrolled.certificates;
        removal.tokens += u64::from(enrolled.tokens);
        removal.waiting_devices += enrolled.waiting;
        removal.documents += u64::from(formation.documents);
    }
    for Sink { org_id, sink_id, .. } in sinks {
        let cursor = query::cursor(reader, org_id, sink_id)?.unwrap_or_default();
        let behind = query::cursor_lag(reader, org_id, &cursor)?;
        removal.sinks += 1;
        removal.dead_letters += cursor.letters.map_or(0, |count| count.letters);
        removal.undelivered_events = removal.undelivered_events.max(behind);
    }
    Ok(removal)
}

fn removed(removal: &Removal) -> Vec<Effect> {
    let connected = removal.connected_devices.len() as u64;
    let counts = [
        (removal.formations, "formations", "Formations, with their roots of trust"),
        (connected, "connections", "Connections of devices to the gateway"),
        (removal.certificates, "certificates", "Valid certificates"),
        (removal.tokens, "tokens", "Enrollment tokens"),
        (removal.waiting_devices, "waiting_devices", "Devices that are pending approval"),
        (removal.documents, "documents", "Documents, with their history"),
        (removal.sinks, "sinks", "Sinks, with their credentials"),
        (removal.dead_letters, "dead_letters", "Dead letters"),
        (removal.undelivered_events, "undelivered_events", "Events that aren't delivered yet"),
    ];
    counts
        .into_iter()
        .filter_map(|(count, code, what)| Impact::Removed.on(count, code, what))
        .collect()
}

/// Counts what an organization owns apart from its formations and sinks.
fn removed_settings(reader: &dyn Reader, org: &OrgId) -> Result<Vec<Effect>, Error> {
    let owner = Some(org);
    let providers = query::owned_by::<Provider>(reader, owner)?;
    let bindings = query::owned_by::<RoleBinding>(reader, owner)?;
    let api_tokens = query::owned_by::<ApiToken>(reader, owner)?;
    let counts = [
        (query::notifiers(reader, owner)?.len(), "notifiers", "Notifiers"),
        (providers.len(), "providers", "Identity providers"),
        (bindings.len(), "role_bindings", "Granted roles"),
        (api_tokens.len(), "api_tokens", "API tokens"),
        (query::rules(reader, org)?.len(), "rules", "Admission rules"),
    ];
    let effects = counts.map(|(count, code, what)| Impact::Removed.on(count as u64, code, what));
    Ok(effects.into_iter().flatten().collect())
}

/// Names the copies that a deletion doesn't reach.
fn kept(part: &Part, removal: &Removal, sinks: &[Sink]) -> Vec<Effect> {
    let mut places = Vec::new();
    for sink in sinks {
        let name = sink_name(sink.name.as_deref(), sink.sink_id.as_str());
        let kind = SinkSettings::kind_of(&sink.sink_type);
        let what =
            format!("Everything that the sink {name} has delivered, at its {kind} destination");
        places.push(("delivered", what));
    }
    if matches!(part, Part::Formation(_)) {
        let what =
            "What sinks have delivered, at their destinations, unless deletions are sent to them";
        places.push(("delivered", what.to_owned()));
    }
    if removal.formations > 0 {
        places.push(("device_copies", "Documents and credentials on the devices".to_owned()));
    }
    if !matches!(part, Part::Sink(_)) {
        places.push(("audit_log", "The audit log, on the gateway".to_owned()));
        places.push(("backups", "The copies in earlier backups".to_owned()));
    }
    places.into_iter().map(|(code, what)| Impact::Kept.uncounted(code, what)).collect()
}
