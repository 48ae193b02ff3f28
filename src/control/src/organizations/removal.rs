//! Previews what a deletion would remove. A preview requires permission to delete, and changes nothing.

use peat_gateway_api_types::DeletionPreview as Removal;
use peat_gateway_state::ids::SinkId;
use peat_gateway_state::outcome::code;
use peat_gateway_state::record::{Formation, Sink};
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
                let (revision, formations, sinks) = match part {
                    Part::Whole => {
                        let found = query::organization(reader, &org)?
                            .ok_or_else(|| Error::not_found("organization", org.as_str()))?;
                        let formations = query::formations(reader, &org, None, usize::MAX)?;
                        (found.revision, formations, query::sinks(reader, &org, None, usize::MAX)?)
                    }
                    Part::Formation(app) => {
                        let found = query::formation(reader, &org, &app_id(&app)?)?
                            .ok_or_else(|| Error::not_found("formation", &app))?;
                        (found.revision, vec![found], Vec::new())
                    }
                    Part::Sink(sink) => {
                        let found = query::sink(reader, &org, &SinkId::from_trusted(&sink))?
                            .ok_or_else(|| Error::not_found("sink", &sink))?;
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
                count(reader, &formations, &sinks)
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
