//! Imports records of the single-node gateway, which `peat-gateway import` reads from its store (ADR 0056).
//!
//! ```text
//!   record ──► imported before? ──no──► the ordinary create command, wrapped ──► propose, or apply to an overlay
//! ```
//!
//! Every resource is a log entry of its own, so one that is rejected doesn't affect the others. The two-person
//! rule applies as to any other creation.

mod commands;

use peat_gateway_api_types::{
    IMPORT_RECORDS_MAX, ImportBatch, ImportRecord, ImportResult, ImportStatus,
};
use peat_gateway_host::clock::unix_ms;
use peat_gateway_state::apply::Overlay;
use peat_gateway_state::command::ImportAudit;
use peat_gateway_state::ids::{OrgId, ScopedId, SinkId, TokenId};
use peat_gateway_state::outcome::code;
use peat_gateway_state::record::{AdmissionRule, ImportKey, ImportSource, Provider};
use peat_gateway_state::{Command, EntryPosition, Envelope, Outcome, Reader, apply, codec, query};

use crate::access::{Operation, Resource, authorize};
use crate::formations::Formations;
use crate::providers::Providers;
use crate::sinks::Sinks;
use crate::store::Store;
use crate::{Call, Error, Kind, Reply};

/// Imports records of the single-node gateway.
#[derive(Clone)]
pub struct Imports {
    store: Store,
    formations: Formations,
    providers: Providers,
    sinks: Sinks,
}

/// A command, and the positions of the results that it decides.
struct Step {
    command: Command,
    positions: Vec<usize>,
}

impl Imports {
    pub(crate) fn new(
        store: Store,
        formations: Formations,
        providers: Providers,
        sinks: Sinks,
    ) -> Self {
        Self { store, formations, providers, sinks }
    }

    /// Imports a batch, and returns one result per record.
    ///
    /// # Errors
    /// `invalid_org_id`, `invalid_import`, `version_not_enabled`. After a temporary error, such as
    /// `key_provider_unavailable`, some records may have been imported, and the batch can be sent again.
    pub async fn import(
        &self,
        call: &Call,
        batch: ImportBatch,
    ) -> Result<Reply<Vec<ImportResult>>, Error> {
        authorize(&call.caller, Operation::Import, Resource::Platform)?;
        let ImportBatch { org_id, source_created_at, dry_run, records } = batch;
        let org_id = OrgId::parse(&org_id)
            .map_err(|invalid| Error::field("invalid_org_id", "/org_id", invalid.to_string()))?;
        if records.len() > IMPORT_RECORDS_MAX {
            let detail = format!("a batch can have at most {IMPORT_RECORDS_MAX} records; split it");
            return Err(Error::field(code::INVALID_IMPORT, "/records", detail));
        }
        // The marks make retries safe, and one idempotency key can't cover several commands.
        let call = &Call { idempotency: None, ..call.clone() };
        let source = ImportSource { org_id, created_at: source_created_at };
        let (known, mut index) = {
            let snapshot = self.store.read_linearizable(call.consistency.min_index).await?;
            let known = records.iter().map(|record| status(snapshot.reader(), &source, record));
            (known.collect::<Result<Vec<_>, _>>()?, snapshot.index())
        };
        let mut results: Vec<_> = known.into_iter().map(result).collect();
        let steps = Box::pin(self.prepare(call, &source, records, &mut results)).await?;
        if dry_run {
            self.simulate(call, steps, &mut results).await?;
            return Ok(Reply { value: results, index });
        }
        for Step { command, positions } in steps {
            match Box::pin(self.store.propose(call, command)).await {
                Ok(reply) => index = reply.index,
                Err(error) => settle(&mut results, &positions, error)?,
            }
        }
        Ok(Reply { value: results, index })
    }

    /// Builds the commands for the records that need one. All audit entries share the last command.
    async fn prepare(
        &self,
        call: &Call,
        source: &ImportSource,
        records: Vec<ImportRecord>,
        results: &mut [ImportResult],
    ) -> Result<Vec<Step>, Error> {
        let mut steps = Vec::new();
        let mut entries = Vec::new();
        let mut positions = Vec::new();
        for (at, record) in records.into_iter().enumerate() {
            let is_new = results[at].status == ImportStatus::Imported;
            if !is_new && results[at].status != ImportStatus::Updated {
                continue;
            }
            let prepared = match record {
                ImportRecord::AuditEntry(entry) => commands::audit_entry(entry).map(|entry| {
                    entries.push(entry);
                    positions.push(at);
                }),
                // `apply` would reject it too, and add an audit entry with every run.
                ImportRecord::Token(token)
                    if is_new && token.expires_at.is_some_and(|end| end <= unix_ms()) =>
                {
                    Err(Error::new(Kind::Invalid, "token_expired", "the token has expired"))
                }
                record => self.resource(call, source, record).await.map(|resource| {
                    steps.push(Step {
                        command: Command::ImportResource(resource),
                        positions: vec![at],
                    });
                }),
            };
            prepared.or_else(|error| settle(results, &[at], error))?;
        }
        if !entries.is_empty() {
            let command = Command::ImportAudit(ImportAudit { source: source.clone(), entries });
            steps.push(Step { command, positions });
        }
        Ok(steps)
    }

    /// Applies the commands to an overlay of the current state, which is then dropped.
    async fn simulate(
        &self,
        call: &Call,
        steps: Vec<Step>,
        results: &mut [ImportResult],
    ) -> Result<(), Error> {
        let snapshot = self.store.read_linearizable(call.consistency.min_index).await?;
        let actor = call.actor();
        let index = snapshot.index() + 1;
        let simulate = move |reader: &dyn Reader| {
            let mut rows = Overlay::new(reader);
            let mut rejected = Vec::new();
            let position = EntryPosition { index, term: 0, time_ms: unix_ms() };
            for Step { command, positions } in steps {
                let envelope = codec::encode(&Envelope::new(actor.clone(), command));
                let applied = apply(&mut rows, &position, &envelope).map_err(Error::internal)?;
                if let Outcome::Rejected(rejection) = applied.outcome {
                    rejected.push((positions, rejection));
                }
            }
            Ok(rejected)
        };
        for (positions, rejection) in snapshot.read_long(simulate).await?.value {
            settle(results, &positions, rejection.into())?;
        }
        Ok(())
    }
}

fn result(status: ImportStatus) -> ImportResult {
    ImportResult { status, code: None, detail: None }
}

/// Records a rejection as the result of some records. Returns an error that a retry could resolve instead.
fn settle(results: &mut [ImportResult], positions: &[usize], error: Error) -> Result<(), Error> {
    if error.retry_after_seconds().is_some()
        || matches!(error.kind, Kind::UnknownOutcome | Kind::Internal)
    {
        return Err(error);
    }
    let settled = if error.code == code::ALREADY_IMPORTED {
        // A concurrent import was faster.
        result(ImportStatus::AlreadyImported)
    } else {
        ImportResult {
            status: ImportStatus::Rejected,
            code: Some(error.code.into_owned()),
            detail: Some(error.detail),
        }
    };
    positions.iter().for_each(|at| results[*at] = settled.clone());
    Ok(())
}

/// Returns the status that a record gets unless it is rejected.
fn status(
    reader: &dyn Reader,
    source: &ImportSource,
    record: &ImportRecord,
) -> Result<ImportStatus, Error> {
    let key = commands::key(record)?;
    let Some(mark) = query::import_mark(reader, source, &key)? else {
        return Ok(ImportStatus::Imported);
    };

    Ok(if !exists(reader, source, &key)? {
        ImportStatus::Deleted
    } else if commands::usage(record)
        .zip(mark.usage)
        .is_some_and(|(now, then)| now.is_ahead_of(then))
    {
        ImportStatus::Updated
    } else if commands::digest(record) != mark.digest {
        ImportStatus::Outdated
    } else {
        ImportStatus::AlreadyImported
    })
}

/// Whether a record that was imported still exists.
fn exists(reader: &dyn Reader, source: &ImportSource, key: &ImportKey) -> Result<bool, Error> {
    let org = &source.org_id;
    let scoped = |id: &String| ScopedId { org: Some(org.clone()), id: id.clone() };
    Ok(match key {
        ImportKey::Organization => query::is_imported_organization(reader, source)?,
        ImportKey::Formation(mesh_id) => {
            query::mesh_id_owner(reader, mesh_id)?.is_some_and(|owner| owner.org_id == *org)
        }
        ImportKey::Token(id) => query::token(reader, org, &TokenId::from_trusted(id))?.is_some(),
        ImportKey::Provider(id) => query::scoped::<Provider>(reader, &scoped(id))?.is_some(),
        ImportKey::Rule(id) => query::scoped::<AdmissionRule>(reader, &scoped(id))?.is_some(),
        ImportKey::Sink(id) => query::sink(reader, org, &SinkId::from_trusted(id))?.is_some(),
        ImportKey::AuditEntry(_) => true,
    })
}
