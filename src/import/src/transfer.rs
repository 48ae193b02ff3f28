//! Sends planned records to the cluster in batches, and adds their results to the report.

use peat_gateway_api_types::{ImportBatch, ImportRecord, ImportResult, ImportStatus};
use peat_gateway_cli::progress::ProgressMeter;
use peat_gateway_cli::{Exit, Failure};
use peat_gateway_client::{Client, Error, requests};
use peat_gateway_cluster::backup::Progress;

use crate::plan::{Item, Plan};
use crate::report::{Outcome, Report};
use crate::source::Table;

/// Maximum number of resources per request. Each is a log entry, and all must commit within the request's timeout.
const RESOURCES_MAX: usize = 32;
/// Maximum number of audit entries per request. They share one log entry.
const AUDIT_ENTRIES_MAX: usize = 128;

/// An import in progress.
pub(crate) struct Transfer<'c> {
    client: &'c Client,
    dry_run: bool,
    meter: ProgressMeter,
    progress: Progress,
}

impl<'c> Transfer<'c> {
    /// Prepares to send `records` records.
    pub(crate) fn new(client: &'c Client, dry_run: bool, records: u64) -> Self {
        let meter = ProgressMeter::new(if dry_run { "checking" } else { "importing" });
        Self { client, dry_run, meter, progress: Progress { rows: 0, rows_total: records } }
    }

    /// Fails unless the cluster is reachable, supports imports, and permits this caller's.
    pub(crate) async fn check_cluster(&self) -> Result<(), Failure> {
        let empty = ImportBatch {
            org_id: "any".to_owned(),
            source_created_at: 0,
            dry_run: true,
            records: Vec::new(),
        };
        match self.client.call(requests::import_records(&empty)).await {
            Err(Error::Problem { status: 404 | 405, .. }) => Err(Failure::new(
                Exit::Rejected,
                "the gateway at this URL can't import; point --url to the new cluster, and upgrade it if necessary",
            )),
            result => Ok(result.map(drop)?),
        }
    }

    /// Imports an organization, then what belongs to it.
    pub(crate) async fn organization(
        &mut self,
        plan: Option<Plan>,
        report: &mut Report,
    ) -> Result<(), Failure> {
        let Some(Plan { batch, organization, formations, resources, audit }) = plan else {
            return Ok(());
        };
        let org = organization.subject.org.clone();
        let parent = [&organization.record];
        let status = self.send(&batch, &[], std::slice::from_ref(&organization), report).await?;
        if matches!(status[..], [ImportStatus::Rejected | ImportStatus::Deleted]) {
            let rest =
                formations.iter().flat_map(|(formation, tokens)| tokens.iter().chain([formation]));
            let rest = rest.chain(&resources).chain(&audit);
            for table in Table::ALL {
                let count = rest.clone().filter(|item| item.subject.table == table).count();
                report.skip_all(
                    &org,
                    table,
                    count,
                    Outcome::LeftOut,
                    "the organization was left out",
                );
            }
            return Ok(());
        }
        for (formation, tokens) in &formations {
            let status =
                self.send(&batch, &parent, std::slice::from_ref(formation), report).await?;
            if status == [ImportStatus::Rejected] {
                let reason = format!(
                    "formation {} was left out",
                    formation.subject.id.as_deref().unwrap_or_default()
                );
                report.skip_all(&org, Table::Tokens, tokens.len(), Outcome::LeftOut, &reason);
                continue;
            }
            for tokens in tokens.chunks(RESOURCES_MAX) {
                self.send(&batch, &[&organization.record, &formation.record], tokens, report)
                    .await?;
            }
        }
        for items in resources.chunks(RESOURCES_MAX).chain(audit.chunks(AUDIT_ENTRIES_MAX)) {
            self.send(&batch, &parent, items, report).await?;
        }
        Ok(())
    }

    /// Completes the progress bar, which doesn't advance for records that are never sent.
    pub(crate) fn finish(mut self) {
        if self.progress.rows < self.progress.rows_total {
            self.meter.show(Progress { rows: self.progress.rows_total, ..self.progress });
        }
    }

    /// Sends one batch, and returns each item's status. A dry run stores nothing, so it must send the items' `parents`
    /// again.
    async fn send(
        &mut self,
        batch: &ImportBatch,
        parents: &[&ImportRecord],
        items: &[Item],
        report: &mut Report,
    ) -> Result<Vec<ImportStatus>, Failure> {
        let parents = if self.dry_run { parents } else { &[] };
        let records =
            parents.iter().copied().chain(items.iter().map(|item| &item.record)).cloned().collect();
        let batch = ImportBatch { records, ..batch.clone() };
        let results = self.client.call(requests::import_records(&batch)).await?;
        if results.len() != batch.records.len() {
            return Err(Failure::new(
                Exit::Failed,
                "the cluster didn't return one result per record",
            ));
        }
        let results = items.iter().zip(results.into_iter().skip(parents.len()));
        let statuses = results.map(|(item, result)| record_result(item, result, report)).collect();
        self.progress.rows = report.processed();
        self.meter.show(self.progress);
        Ok(statuses)
    }
}

fn record_result(item: &Item, result: ImportResult, report: &mut Report) -> ImportStatus {
    let subject = &item.subject;
    let status = result.status;
    match status {
        ImportStatus::Rejected => {
            let (outcome, reason) = rejection(item, result);
            report.skip(subject, outcome, reason);
        }
        // The operator may have deleted it to start over, and must not conclude that its keys are here.
        ImportStatus::Deleted if subject.table == Table::Organizations => {
            let reason = "it was imported earlier and then deleted here; to import it again, give it another ID with --rename";
            report.skip(subject, Outcome::LeftOut, reason);
        }
        ImportStatus::Deleted => {
            report.totals(subject.table).already_imported += 1;
            report.add(
                subject,
                Outcome::Note,
                "it was imported earlier and then deleted here, so it stays deleted",
            );
        }
        ImportStatus::Imported => report.totals(subject.table).imported += 1,
        ImportStatus::AlreadyImported => report.totals(subject.table).already_imported += 1,
        ImportStatus::Updated => {
            report.totals(subject.table).already_imported += 1;
            let reason = "the old gateway used or revoked it after an earlier import, which now counts here too";
            report.add(subject, Outcome::Changed, reason);
        }
        ImportStatus::Outdated => {
            report.totals(subject.table).already_imported += 1;
            let reason =
                "it changed in the old store after an earlier import; make the same change here";
            report.add(subject, Outcome::LeftOut, reason);
        }
    }
    // A repeated run reports these again, because the first run's report may have been lost with its pod.
    if !matches!(status, ImportStatus::Rejected | ImportStatus::Deleted) {
        for (outcome, reason) in &item.findings {
            report.add(subject, *outcome, reason);
        }
    }
    status
}

/// Explains why the cluster rejected a record, and what to do about it.
fn rejection(item: &Item, result: ImportResult) -> (Outcome, String) {
    let code = result.code.unwrap_or_default();
    let detail = result.detail.unwrap_or_default();
    let remedy = match (code.as_str(), item.subject.table, &item.key_problem) {
        ("token_expired", ..) => return (Outcome::Obsolete, detail),
        ("invalid_genesis", _, Some(problem)) => {
            let reason = format!(
                "its genesis is encrypted; set the old gateway's PEAT_KEK, PEAT_KMS_KEY_ARN or PEAT_VAULT_* variables \
                 (this command: {problem}; the cluster: {detail})"
            );
            return (Outcome::LeftOut, reason);
        }
        ("already_exists", Table::Organizations, _) => {
            "; import it under another ID with --rename OLD=NEW"
        }
        ("already_exists", Table::Formations, _) => {
            "; import it under another ID with --rename ORG/OLD=NEW"
        }
        _ => "",
    };
    (Outcome::LeftOut, format!("{detail} ({code}){remedy}"))
}
