//! Converts old rows to the records that the cluster imports, and explains every difference.
//!
//! The cluster validates each record. This module checks only what it can't see: the meaning that a value had in the
//! old gateway, and conflicts between records that a dry run sends in different requests.

mod access;
mod audit;
mod formations;

use std::collections::BTreeMap;

use peat_gateway_api_types::{
    ImportBatch, ImportRecord, ImportedOrganization, ImportedSink, QuotasPatch, SinkType,
};
use peat_gateway_state::ids::{DISPLAY_NAME_BYTES_MAX, OrgId};

use crate::keys::OldKeys;
use crate::records::{self, Record};
use crate::report::{Outcome, Report, Subject};
use crate::source::{Row, Store, Table, Tables};
use crate::{Arguments, renames};

/// Maximum size of a resource's row in bytes, so that a batch fits in a request. A larger one is left out.
const ROW_BYTES_MAX: usize = 16 << 10;
/// The old gateway's value for a record from before this quota existed.
const ENROLLMENTS_PER_HOUR_DEFAULT: u32 = 1000;
/// The finding for records whose creation time distinguishes them from deleted predecessors in the cluster.
const NEW_CREATION_TIME: &str =
    "created_at is the time of the import; the audit log has the original";

/// The findings that apply if a record is imported.
type Findings = Vec<(Outcome, String)>;

/// A record to import.
pub(crate) struct Item {
    pub(crate) subject: Subject,
    pub(crate) record: ImportRecord,
    pub(crate) findings: Findings,
    /// For a formation, why its genesis is still encrypted.
    pub(crate) key_problem: Option<String>,
}

/// The records of an organization, in the order in which to import them.
pub(crate) struct Plan {
    /// The organization's batch, without records.
    pub(crate) batch: ImportBatch,
    pub(crate) organization: Item,
    /// Each formation with its tokens.
    pub(crate) formations: Vec<(Item, Vec<Item>)>,
    /// Rules, providers and sinks.
    pub(crate) resources: Vec<Item>,
    pub(crate) audit: Vec<Item>,
}

/// A parsed row.
struct Parsed<T> {
    subject: Subject,
    record: T,
    findings: Findings,
}

/// An organization of the old store, with its other rows.
pub(crate) struct Organization {
    parsed: Parsed<records::Organization>,
    tables: Tables,
}

/// Plans one organization at a time.
pub(crate) struct Planner<'a> {
    arguments: &'a Arguments,
    keys: OldKeys,
    /// The old ID of each planned organization, by its new ID in lowercase.
    organizations: BTreeMap<String, String>,
    /// Each planned formation as `org/app`, by its mesh ID.
    meshes: BTreeMap<String, String>,
}

impl<'a> Planner<'a> {
    /// Creates a planner that decrypts with `keys`.
    pub(crate) fn new(arguments: &'a Arguments, keys: OldKeys) -> Self {
        Self { arguments, keys, organizations: BTreeMap::new(), meshes: BTreeMap::new() }
    }

    /// Returns the store's organizations, oldest first, so that the oldest keeps a contested ID.
    pub(crate) fn organizations(&self, store: Store, report: &mut Report) -> Vec<Organization> {
        let mut found = Vec::new();
        for (org, mut tables) in store.organizations {
            let rows = take(&mut tables, Table::Organizations);
            if rows.is_empty() {
                skip_tables(
                    &org,
                    &tables,
                    Outcome::Obsolete,
                    "the organization no longer exists",
                    report,
                );
            } else if let Some(parsed) = parse_rows(&org, Table::Organizations, &rows, report).pop()
            {
                found.push(Organization { parsed, tables });
            } else {
                skip_tables(
                    &org,
                    &tables,
                    Outcome::LeftOut,
                    "the organization was left out",
                    report,
                );
            }
        }
        found.sort_by_key(|organization| organization.parsed.record.created_at);
        found
    }

    /// Plans an organization's import. Returns `None` if the organization is left out.
    pub(crate) async fn plan(
        &mut self,
        organization: Organization,
        report: &mut Report,
    ) -> Option<Plan> {
        let Organization { mut parsed, mut tables } = organization;
        let org = parsed.subject.org.clone();
        let org_id = renames::new_id(&self.arguments.rename, &org, None);
        let conflict =
            match (OrgId::parse(&org_id), self.organizations.get(&org_id.to_ascii_lowercase())) {
                (Err(invalid), _) => Some(invalid.0),
                (_, Some(other)) => Some(format!(
                    "its ID equals that of the older organization {other}, or differs only in case"
                )),
                _ => None,
            };
        if let Some(conflict) = conflict {
            let reason = format!("{conflict}; import it under another ID with --rename {org}=NEW");
            report.skip(&parsed.subject, Outcome::LeftOut, reason);
            skip_tables(&org, &tables, Outcome::LeftOut, "the organization was left out", report);
            return None;
        }
        self.organizations.insert(org_id.to_ascii_lowercase(), org.clone());
        if org_id != org {
            parsed.changed(format!(
                "its ID is now {org_id}; update the URLs of its clients and devices"
            ));
        }
        let cursors = take(&mut tables, Table::Cursors).len();
        let reason = "they marked one change per document; sinks here have their own cursors";
        report.skip_all(&org, Table::Cursors, cursors, Outcome::Obsolete, reason);

        let formations = self.formations(&org, &org_id, &mut tables, report).await;
        // Rules come before providers, so that an interrupted import admits nobody by an incomplete set of rules.
        let mut resources = access::rules(&org, &take(&mut tables, Table::Rules), report);
        let providers =
            access::providers(&org, &org_id, &take(&mut tables, Table::Providers), report);
        let sinks = parse_rows(&org, Table::Sinks, &take(&mut tables, Table::Sinks), report);
        let audit = audit::entries(
            &self.arguments.rename,
            &org,
            &take(&mut tables, Table::Audit),
            &mut parsed.findings,
            report,
        );
        if !providers.is_empty() {
            parsed.changed(
                "default-allow is gone: a device whose credential matches no rule is now denied, instead of admitted \
                 as Endpoint; to admit more devices, add a rule with `peat-gateway rule create`",
            );
        }
        if formations.iter().any(|(_, tokens)| !tokens.is_empty()) {
            parsed.changed("its tokens have new IDs, because the old ID is the secret; devices still send the same `peat_…` text");
        }
        let sink_count = sinks.len();
        let source_created_at = parsed.record.created_at;
        resources.extend(providers);
        resources.extend(sinks.into_iter().map(|parsed| sink(parsed, &org_id)));
        let organization = organization_item(parsed, &org_id, formations.len(), sink_count);
        let batch = ImportBatch {
            org_id,
            source_created_at,
            dry_run: self.arguments.dry_run,
            records: Vec::new(),
        };
        Some(Plan { batch, organization, formations, resources, audit })
    }
}

impl<T> Parsed<T> {
    /// Records a difference from the old gateway.
    fn changed(&mut self, reason: impl Into<String>) {
        self.findings.push((Outcome::Changed, reason.into()));
    }

    /// Converts the record, which has the ID `id` in the report.
    fn into_item(self, convert: impl FnOnce(String, T) -> ImportRecord) -> Item {
        let Self { subject, record, findings } = self;
        let record = convert(subject.id.clone().unwrap_or_default(), record);
        Item { subject, record, findings, key_problem: None }
    }
}

fn organization_item(
    mut parsed: Parsed<records::Organization>,
    org_id: &str,
    formations: usize,
    sinks: usize,
) -> Item {
    if parsed.record.display_name.is_empty() {
        parsed.record.display_name = org_id.to_owned();
        parsed.changed("its display name was empty, and is now its ID");
    } else if shorten(&mut parsed.record.display_name, DISPLAY_NAME_BYTES_MAX) {
        parsed.changed(format!("its display name was shortened to {DISPLAY_NAME_BYTES_MAX} bytes"));
    }
    let quotas = &parsed.record.quotas;
    let mut reasons = vec![
        NEW_CREATION_TIME.to_owned(),
        format!(
            "its quotas of {} devices and {} documents per formation are now enforced; raise them with \
             `peat-gateway org update {org_id}` if a mesh is larger",
            quotas.max_peers_per_formation, quotas.max_documents_per_formation
        ),
    ];
    for (what, count, max) in
        [("formations", formations, quotas.max_formations), ("sinks", sinks, quotas.max_cdc_sinks)]
    {
        if count > max as usize {
            let reason = format!(
                "its {what} exceed the quota of {max}; all are imported, but no more can be created"
            );
            parsed.findings.push((Outcome::Note, reason));
        }
    }
    reasons.extend(
        quotas.unknown().iter().map(|name| format!("the unknown quota `{name}` was dropped")),
    );
    reasons.into_iter().for_each(|reason| parsed.changed(reason));
    parsed.into_item(|_, records::Organization { display_name, quotas, .. }| {
        let quotas = QuotasPatch {
            max_formations: Some(quotas.max_formations),
            max_peers_per_formation: Some(quotas.max_peers_per_formation),
            max_documents_per_formation: Some(quotas.max_documents_per_formation),
            max_cdc_sinks: Some(quotas.max_cdc_sinks),
            max_enrollments_per_hour: quotas
                .max_enrollments_per_hour
                .or(Some(ENROLLMENTS_PER_HOUR_DEFAULT)),
            ..QuotasPatch::default()
        };
        ImportRecord::Organization(ImportedOrganization { display_name, quotas })
    })
}

fn sink(mut parsed: Parsed<records::Sink>, org_id: &str) -> Item {
    if parsed.record.enabled {
        let id = parsed.subject.id.clone().unwrap_or_default();
        parsed.changed(format!(
            "it is paused, because the old gateway never delivered events; start it with \
             `peat-gateway sink resume {id} --org {org_id}`"
        ));
    }
    match &parsed.record.sink_type {
        SinkType::Webhook(webhook) => {
            let has_login =
                webhook.url.split('/').nth(2).is_some_and(|authority| authority.contains('@'));
            parsed.changed("its requests are signed with a generated secret; to verify them, set your own with `peat-gateway sink update`");
            if has_login {
                parsed
                    .changed("the user and password in its URL moved to its encrypted credentials");
            }
        }
        SinkType::Kafka(kafka) if kafka.topic.trim() != kafka.topic => {
            parsed.changed("the spaces around its topic were removed");
        }
        SinkType::Nats(_) => {
            let reason =
                "it publishes to the cluster's PEAT_CDC_NATS_URL; set that before you resume it";
            parsed.findings.push((Outcome::Note, reason.to_owned()));
        }
        _ => {}
    }
    parsed.into_item(|sink_id, records::Sink { sink_type, created_at, .. }| {
        ImportRecord::Sink(ImportedSink { sink_id, sink_type, created_at })
    })
}

fn take(tables: &mut Tables, table: Table) -> Vec<Row> {
    tables.remove(&table).unwrap_or_default()
}

/// Parses rows whose IDs aren't secret, and orders them by ID as the old gateway did.
fn parse_rows<T: Record>(
    org: &str,
    table: Table,
    rows: &[Row],
    report: &mut Report,
) -> Vec<Parsed<T>> {
    let subject = |row: &Row| Subject { table, org: org.to_owned(), id: Some(row.id.clone()) };
    let mut parsed: Vec<Parsed<T>> =
        rows.iter().filter_map(|row| parse(subject(row), row, report)).collect();
    parsed.sort_by(|a, b| a.subject.id.cmp(&b.subject.id));
    parsed
}

/// Parses a row, or reports that it is left out.
fn parse<T: Record>(subject: Subject, row: &Row, report: &mut Report) -> Option<Parsed<T>> {
    // The long texts of the other records are shortened.
    let is_limited =
        matches!(subject.table, Table::Formations | Table::Rules | Table::Providers | Table::Sinks);
    let parsed = if is_limited && row.value.len() > ROW_BYTES_MAX {
        Err(format!("the record is larger than {ROW_BYTES_MAX} bytes; create it through the API"))
    } else {
        records::parse::<T>(&row.value)
    };
    match parsed {
        Ok(record) => {
            let dropped =
                |name| (Outcome::Changed, format!("the unknown field `{name}` was dropped"));
            let findings = record.unknown().into_iter().map(dropped).collect();
            Some(Parsed { subject, record, findings })
        }
        Err(reason) => {
            report.skip(&subject, Outcome::LeftOut, reason);
            None
        }
    }
}

/// Leaves out the items beyond a limit of the cluster.
fn limit(items: &mut Vec<Item>, max: usize, owner: &str, report: &mut Report) {
    for Item { subject, .. } in items.split_off(max.min(items.len())) {
        report.skip(
            &subject,
            Outcome::LeftOut,
            format!("{owner} can have at most {max} {}s", subject.table.kind()),
        );
    }
}

fn skip_tables(org: &str, tables: &Tables, outcome: Outcome, reason: &str, report: &mut Report) {
    for (table, rows) in tables {
        report.skip_all(org, *table, rows.len(), outcome, reason);
    }
}

/// Truncates a text, and returns whether it was too long.
fn shorten(text: &mut String, bytes_max: usize) -> bool {
    let is_long = text.len() > bytes_max;
    text.truncate(text.floor_char_boundary(bytes_max));
    is_long
}
