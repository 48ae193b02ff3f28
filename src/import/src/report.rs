//! The final report: how many records were imported, and everything that was changed or left out.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::BufReader;
use std::path::Path;

use peat_gateway_cli::{Failure, output};
use serde::Serialize;
use serde_json::{Value, json};

use crate::source::{Store, Table};

/// Rejects a file that a report must not replace, such as the old store or its key.
///
/// # Errors
/// The file has content, and isn't an earlier report.
pub(crate) fn check_destination(path: &Path) -> Result<(), Failure> {
    let has_content = path.metadata().is_ok_and(|found| found.is_file() && found.len() > 0);
    // `/dev/stdout` is a regular file if the output is redirected.
    if !has_content || path.starts_with("/dev/stdout") || path.starts_with("/dev/stderr") {
        return Ok(());
    }
    let content: Option<Value> =
        File::open(path).ok().and_then(|file| serde_json::from_reader(BufReader::new(file)).ok());
    if content.is_some_and(|content| content["findings"].is_array()) {
        return Ok(());
    }
    Err(crate::usage(format!(
        "could not write the report to {}: the file exists, and isn't an earlier report; choose another name",
        path.display()
    )))
}

/// What a finding means for its record, from the least to the most severe.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Outcome {
    /// The record is as it was, but there is something to know or check.
    Note,
    /// The record was imported, but differs from the original or behaves differently.
    Changed,
    /// The record was left out, and had no effect in the old gateway either.
    Obsolete,
    /// The record, or a change to it, was left out.
    LeftOut,
}

/// The record or records that a finding is about.
#[derive(Clone, Debug)]
pub(crate) struct Subject {
    pub(crate) table: Table,
    /// The organization's ID in the old store.
    pub(crate) org: String,
    /// The record's ID, which for a token is its new ID. `None` for several records of the organization.
    pub(crate) id: Option<String>,
}

#[derive(Serialize)]
struct Finding {
    outcome: Outcome,
    kind: &'static str,
    org_id: Option<String>,
    id: Option<String>,
    reason: String,
}

/// How many records of a kind there are, and what happened to them.
#[derive(Clone, Copy, Default, Serialize)]
pub(crate) struct Totals {
    found: u64,
    pub(crate) imported: u64,
    pub(crate) already_imported: u64,
    obsolete: u64,
    left_out: u64,
}

/// The result of an import. It contains no secrets.
pub(crate) struct Report {
    dry_run: bool,
    finished: bool,
    totals: BTreeMap<Table, Totals>,
    findings: Vec<Finding>,
}

impl Report {
    /// Creates the report of an import that hasn't read its store yet.
    pub(crate) fn new(dry_run: bool) -> Self {
        Self { dry_run, finished: false, totals: BTreeMap::new(), findings: Vec::new() }
    }

    /// Records what the store contains.
    pub(crate) fn start(&mut self, store: &Store) {
        for table in Table::ALL.into_iter().filter(|table| *table != Table::Genesis) {
            self.totals(table).found = store.count(table);
        }
        let mut add = |outcome, id: Option<&String>, reason: &str| {
            let id = id.cloned();
            let reason = reason.to_owned();
            self.findings.push(Finding { outcome, kind: "store", org_id: None, id, reason });
        };
        for name in &store.unknown_tables {
            add(
                Outcome::LeftOut,
                Some(name),
                "this table is unknown; a newer gateway may have written it",
            );
        }
        if store.other_sessions > 0 {
            let reason = "the database has other sessions; if the old gateway is still running, stop it and import again";
            add(Outcome::Note, None, reason);
        }
        if store.organizations.is_empty() {
            add(
                Outcome::Note,
                None,
                "the store is empty; check that it is the one that the old gateway used",
            );
        }
    }

    /// Whether the store was read, so that there is something to report.
    pub(crate) fn has_started(&self) -> bool {
        !self.totals.is_empty()
    }

    /// Records whether every record was processed.
    pub(crate) fn set_finished(&mut self, finished: bool) {
        self.finished = finished;
    }

    /// Returns a table's totals.
    pub(crate) fn totals(&mut self, table: Table) -> &mut Totals {
        self.totals.entry(table).or_default()
    }

    /// Returns the number of records whose outcome is known.
    pub(crate) fn processed(&self) -> u64 {
        self.totals
            .values()
            .map(|one| one.imported + one.already_imported + one.obsolete + one.left_out)
            .sum()
    }

    /// Adds a finding without counting a record.
    pub(crate) fn add(&mut self, subject: &Subject, outcome: Outcome, reason: impl Into<String>) {
        let Subject { table, org, id } = subject.clone();
        self.findings.push(Finding {
            outcome,
            kind: table.kind(),
            org_id: Some(org),
            id,
            reason: reason.into(),
        });
    }

    /// Records that one record is obsolete or left out.
    pub(crate) fn skip(&mut self, subject: &Subject, outcome: Outcome, reason: impl Into<String>) {
        self.count_skipped(subject.table, outcome, 1);
        self.add(subject, outcome, reason);
    }

    /// Records that `count` records of an organization are obsolete or left out for the same reason.
    pub(crate) fn skip_all(
        &mut self,
        org: &str,
        table: Table,
        count: usize,
        outcome: Outcome,
        reason: &str,
    ) {
        if count > 0 {
            self.count_skipped(table, outcome, count as u64);
            let noun = if count == 1 { "record" } else { "records" };
            self.add(
                &Subject { table, org: org.to_owned(), id: None },
                outcome,
                format!("{count} {noun}: {reason}"),
            );
        }
    }

    fn count_skipped(&mut self, table: Table, outcome: Outcome, count: u64) {
        match (self.totals.get_mut(&table), outcome) {
            (Some(totals), Outcome::Obsolete) => totals.obsolete += count,
            (Some(totals), _) => totals.left_out += count,
            (None, _) => {}
        }
    }

    /// Whether any finding has this outcome.
    pub(crate) fn has(&self, outcome: Outcome) -> bool {
        self.findings.iter().any(|finding| finding.outcome == outcome)
    }

    /// Renders the report as JSON.
    pub(crate) fn json(&self) -> String {
        let totals: BTreeMap<_, _> =
            self.totals.iter().map(|(table, totals)| (table.kind(), totals)).collect();
        let report = json!({
            "dry_run": self.dry_run,
            "finished": self.finished,
            "totals": totals,
            "findings": self.sorted_findings(),
        });
        format!("{report:#}\n")
    }

    /// Renders the report for a terminal. The most important parts come last, where they stay visible.
    pub(crate) fn tables(&self) -> String {
        let mut text = String::new();
        if !self.findings.is_empty() {
            let columns = [
                ("OUTCOME", "/outcome"),
                ("KIND", "/kind"),
                ("ORG", "/org_id"),
                ("ID", "/id"),
                ("REASON", "/reason"),
            ];
            text = output::table_in_full(&columns, &self.sorted_findings()) + "\n";
        }
        let rows = self
            .totals
            .iter()
            .map(|(table, totals)| json!({"kind": table.kind(), "totals": totals}));
        let columns = [
            ("KIND", "/kind"),
            ("FOUND", "/totals/found"),
            (if self.dry_run { "TO IMPORT" } else { "IMPORTED" }, "/totals/imported"),
            ("ALREADY IMPORTED", "/totals/already_imported"),
            ("OBSOLETE", "/totals/obsolete"),
            ("LEFT OUT", "/totals/left_out"),
        ];
        text += &output::table_in_full(&columns, &rows.collect::<Vec<_>>());
        if self.dry_run {
            text += "\nThis was a dry run: nothing was changed.\n";
        }
        text
    }

    fn sorted_findings(&self) -> Vec<Value> {
        let mut findings: Vec<_> = self.findings.iter().collect();
        findings.sort_by_key(|finding| finding.outcome);
        findings.into_iter().map(|finding| json!(finding)).collect()
    }
}
