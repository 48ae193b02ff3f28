//! `enrollment import`: lists and labels each device in a CSV file, and creates a single-use token or a certificate for it.
//!
//! ```text
//!   list ──► devices ──► plan ──► one request per row ──► results file
//!                         ▲ ▲                                  │
//!    tokens, certificates ┘ └────────── the next run ◄─────────┘
//! ```
//!
//! The gateway returns a token's secret only once. Rows are therefore saved as pending before their requests are sent.
//! If a later run finds an unused token for a pending row, nobody has its secret, and the run replaces it.

mod devices;
mod inventory;
mod labels;
mod plan;
mod results;
mod table;

use std::collections::HashMap;
use std::path::PathBuf;

use clap::Args;
use peat_gateway_api_types::{CertificateBody, CertificateView, DeviceLabels, QuotaUse, TokenBody};
use peat_gateway_client::{Client, Error, requests};
use peat_gateway_config::path_argument;
use peat_gateway_host::clock::unix_ms;
use peat_gateway_state::ids::PublicKey;
use serde_json::{Value, json};

use crate::device_labels::label_text;
use crate::grant::Grant;
use crate::leading::FormationArgument;
use crate::output::{Column, Format};
use crate::{Context, Exit, Failure, amount, durations};
use devices::{Device, Request};
use inventory::Inventory;
use plan::{Action, Planner};
use results::{Credential, Entry, PENDING, Results};

/// Number of requests between saves of the results file. After a crash, at most this many tokens are replaced.
const REQUESTS_PER_SAVE: usize = 100;
/// The status of a row that is invalid, conflicts with the formation's state, or was rejected.
const ERROR: &str = "error";

const COLUMNS: &[Column] =
    &[("LINE", "/line"), ("DEVICE", "/name"), ("STATUS", "/status"), ("DETAIL", "/detail")];
/// Follows the others if any label changes.
const LABELS_COLUMN: Column = ("CHANGED LABELS", "/labels");

#[derive(Args, Debug)]
pub(crate) struct DeviceFile {
    /// CSV file with a `name` column, and optionally `public_key`, `tier`, `permissions` and `valid_for`, which
    /// override the options; `-` reads standard input
    #[arg(value_parser = path_argument())]
    file: PathBuf,
}

/// Arguments of `enrollment import`.
#[derive(Args, Debug)]
pub(crate) struct Arguments {
    #[command(flatten)]
    pub(crate) target: FormationArgument<DeviceFile>,
    /// CSV file that receives each device's secret token and join string; pass the same file to resume. Without it,
    /// the devices are only listed and labeled
    #[arg(long, value_name = "FILE", value_parser = path_argument())]
    results: Option<PathBuf>,
    /// Keep these columns as labels, such as `callsign,team` or `Owning unit=team`; an empty cell removes the label
    #[arg(long = "label", visible_alias = "labels", value_name = "COLUMN", value_delimiter = ',')]
    labels: Vec<String>,
    /// Check the rows and show what would be done, without changing anything
    #[arg(long)]
    dry_run: bool,
    /// Replace unused tokens that aren't in the results file, and tokens and certificates that have other settings;
    /// create join strings for enrolled devices that a rotation has locked out
    #[arg(long)]
    replace: bool,
    /// Token lifetime, such as 7d or 12h; by default, tokens are valid until they are used or revoked
    #[arg(long, value_name = "TIME", value_parser = durations::DAYS)]
    expires_in: Option<u64>,
    #[command(flatten)]
    grant: Grant,
}

/// Runs the import, and prints the status of each row.
///
/// # Errors
/// A file is unusable, a row has an error, or a failed request stopped the import.
pub(crate) async fn run(
    context: &Context,
    org: &str,
    formation: &str,
    arguments: Arguments,
) -> Result<(), Failure> {
    let list = devices::read(&arguments.target.operands.file, &arguments.grant, &arguments.labels)?;
    let mut results = Results::open(arguments.results.as_deref(), org, formation)?;
    let inventory = Inventory::fetch(&context.client, org, formation).await?;
    let mut planner = Planner::fetch(&context.client, org, formation, arguments.replace).await?;
    planner.accepts_any_token = list.is_export || arguments.results.is_none();
    let creates_credentials = arguments.results.is_some() || arguments.dry_run;
    let mut steps: Vec<(&Device, Action<'_>)> = Vec::new();
    for device in &list.devices {
        // An exported device that is in the formation needs no credential, and one without a node ID can't get one.
        let is_member =
            inventory.has_key(&device.name) || PublicKey::from_hex(&device.name).is_some();
        let action = if list.is_export && is_member && device.request.is_ok() && !arguments.replace
        {
            Action::Skip("unchanged", String::new())
        } else {
            planner.plan(device, results.get(&device.name))
        };
        let needs_credential =
            matches!(action, Action::CreateToken { .. } | Action::IssueCertificate(_));
        let status = if inventory.has(&device.name) { "unchanged" } else { "listed" };
        let listed = || Action::Skip(status, "pass --results to create its credential".to_owned());
        steps.push((
            device,
            if needs_credential && !creates_credentials { listed() } else { action },
        ));
    }
    let updates: Vec<_> =
        steps.iter().filter_map(|(device, action)| inventory.plan(device, action)).collect();
    let warning = quota_warning(&context.client, org, formation, planner.newcomers()).await;
    list.mapping.lines().for_each(|line| eprintln!("note: {line}"));
    // An invalid row may mean that the columns are misaligned, so the valid rows aren't trusted either.
    if arguments.dry_run || steps.iter().any(|(_, action)| matches!(action, Action::Invalid(_))) {
        let rows = steps.iter().map(|(device, action)| (*device, preview(action)));
        return match report(context, &arguments, rows, &updates, "planned", warning.as_deref())? {
            0 => Ok(()),
            errors => {
                let why =
                    format!("errors in {errors} of {} rows; nothing was changed", steps.len());
                Err(Failure::new(Exit::Rejected, why))
            }
        };
    }
    match inventory::apply(&context.client, org, formation, &updates).await {
        // Whoever may only enroll devices can still resume a list whose tokens predate the inventory.
        Err(Error::Problem { status: 403, .. })
            if creates_credentials && updates.iter().all(|update| update.labels.is_empty()) =>
        {
            eprintln!(
                "warning: {} devices weren't listed, which requires formation:update",
                updates.len()
            );
        }
        applied => applied?,
    }
    let expires_at = arguments.expires_in.map(|lifetime| unix_ms().saturating_add(lifetime));
    let importer = Importer { client: &context.client, org, formation, expires_at };
    let applied = importer.apply(&steps, &mut results).await;
    let rows = list.devices.iter().filter_map(|device| {
        let entry = results.get(&device.name)?;
        Some((device, (entry.status.as_str(), entry.detail.as_str())))
    });
    let errors = report(context, &arguments, rows, &updates, "updated", warning.as_deref())?;
    applied.map_err(|failure| {
        let why = format!("the import stopped: {}; run it again to resume", failure.message());
        Failure::new(failure.exit(), why)
    })?;
    if errors == 0 {
        return Ok(());
    }
    let why = format!("errors in {errors} of {} rows; fix them and import again", steps.len());
    Err(Failure::new(Exit::Failed, why))
}

/// Returns a warning if the formation's device quota has no room for this many more devices. Tokens don't count
/// against the quota, so the problem would otherwise appear only when the devices enroll.
async fn quota_warning(
    client: &Client,
    org: &str,
    formation: &str,
    newcomers: usize,
) -> Option<String> {
    // The import itself doesn't need the usage.
    let usage = client.call(requests::get_usage(org)).await.ok()?;
    let own = usage.by_formation.into_iter().find(|one| one.app_id == formation)?;
    let QuotaUse { used, allowed } = own.certificates;
    let free = allowed.saturating_sub(used);
    let needed = used + newcomers as u64;
    (newcomers as u64 > free).then(|| {
        format!(
            "the quota max_peers_per_formation ({allowed}) has room for only {free} of the {newcomers} imported \
             devices that have yet to enroll; raise it with `peat-gateway org update {org} \
             --max-peers-per-formation {needed}`"
        )
    })
}

/// Returns the status and the detail of a row whose action hasn't been applied.
fn preview<'a>(action: &'a Action<'_>) -> (&'a str, &'a str) {
    match action {
        Action::CreateToken { obsolete, .. } if obsolete.is_empty() => {
            ("planned", "create a token")
        }
        Action::CreateToken { .. } => ("planned", "replace the unused token"),
        Action::IssueCertificate(_) => ("planned", "issue a certificate"),
        Action::KeepCertificate(_) => ("unchanged", ""),
        Action::Skip(status, detail) => (status, detail),
        Action::Conflict(why) | Action::Invalid(why) => (ERROR, why),
    }
}

/// Prints the rows, and repeats their errors on stderr because the table truncates them. Returns the number of errors.
/// `updated` is the status of a row of which only the inventory changes.
fn report<'a>(
    context: &Context,
    arguments: &Arguments,
    rows: impl Iterator<Item = (&'a Device, (&'a str, &'a str))>,
    updates: &[DeviceLabels],
    updated: &str,
    warning: Option<&str>,
) -> Result<usize, Failure> {
    let mut table = Vec::new();
    let mut errors = Vec::new();
    let changes: HashMap<_, _> =
        updates.iter().map(|update| (&update.name, &update.labels)).collect();
    for (Device { line, name, .. }, (status, detail)) in rows {
        let status =
            if status == "unchanged" && changes.contains_key(name) { updated } else { status };
        let mut row = json!({ "line": line, "name": name, "status": status, "detail": detail });
        if let Some(labels) = changes.get(name).filter(|labels| !labels.is_empty()) {
            let texts =
                labels.iter().map(|(label, value)| (label, value.as_deref().unwrap_or_default()));
            row["labels"] = match context.format {
                Format::Json => json!(labels),
                Format::Table => label_text(texts).into(),
            };
        }
        table.push(row);
        if status == ERROR {
            errors.push(format!(
                "{}:{line}: {name:?}: {detail}",
                arguments.target.operands.file.display()
            ));
        }
    }
    if changes.values().all(|labels| labels.is_empty()) {
        context.print_rows(COLUMNS, &table)?;
    } else {
        context.print_rows_in_full(&[COLUMNS, &[LABELS_COLUMN]].concat(), &table)?;
    }
    errors.iter().for_each(|error| eprintln!("{error}"));
    if let Some(warning) = warning {
        eprintln!("warning: {warning}");
    }
    Ok(errors.len())
}

/// Sends the requests of a plan.
struct Importer<'a> {
    client: &'a Client,
    org: &'a str,
    formation: &'a str,
    /// Unix time in ms at which new tokens expire.
    expires_at: Option<u64>,
}

impl Importer<'_> {
    /// Applies the actions in order, and stops at the first failure that isn't specific to its row.
    async fn apply(
        &self,
        steps: &[(&Device, Action<'_>)],
        results: &mut Results,
    ) -> Result<(), Failure> {
        let mut writes = Vec::new();
        for (device, action) in steps {
            let entry = results.entry(&device.name);
            let (status, detail) = preview(action);
            entry.status = status.to_owned();
            entry.detail = detail.to_owned();
            match action {
                Action::CreateToken { request, obsolete, expires_at } => {
                    entry.status = PENDING.to_owned();
                    writes.push((
                        *device,
                        *request,
                        obsolete.as_slice(),
                        self.expires_at.or(*expires_at),
                    ));
                }
                Action::IssueCertificate(request) => {
                    entry.status = PENDING.to_owned();
                    writes.push((*device, *request, &[], None));
                }
                Action::KeepCertificate(certificate) => set_certificate(entry, certificate),
                Action::Skip(..) | Action::Conflict(_) | Action::Invalid(_) => {}
            }
        }
        results.save()?;
        for batch in writes.chunks(REQUESTS_PER_SAVE) {
            for (device, request, obsolete, expires_at) in batch {
                let entry = results.entry(&device.name);
                let written = match request.public_key {
                    Some(_) => self.issue_certificate(device, request, entry).await,
                    None => self.create_token(device, request, obsolete, *expires_at, entry).await,
                };
                match written {
                    Ok(()) => entry.status = "created".to_owned(),
                    Err(failure) if failure.exit() == Exit::Rejected => {
                        entry.status = ERROR.to_owned();
                        entry.detail = failure.message().to_owned();
                    }
                    Err(failure) => return results.save().and(Err(failure)),
                }
            }
            results.save()?;
        }
        Ok(())
    }

    async fn issue_certificate(
        &self,
        device: &Device,
        request: &Request,
        entry: &mut Entry,
    ) -> Result<(), Failure> {
        let body = CertificateBody {
            node_id: device.name.clone(),
            public_key: request.public_key.clone(),
            derive_key: false,
            tier: request.rights.tier,
            permissions: request.rights.permissions,
            certificate_validity_ms: request.certificate_validity_ms,
        };
        let issue = requests::issue_certificate(self.org, self.formation, &body);
        set_certificate(entry, &self.client.call(issue).await?);
        entry.detail.clear();
        Ok(())
    }

    async fn create_token(
        &self,
        device: &Device,
        request: &Request,
        obsolete: &[String],
        expires_at: Option<u64>,
        entry: &mut Entry,
    ) -> Result<(), Failure> {
        for token_id in obsolete {
            match self.client.send(requests::delete_token(self.org, token_id)).await {
                Ok(_) | Err(Error::Problem { status: 404, .. }) => {}
                Err(error) => return Err(error.into()),
            }
        }
        entry.credential = Credential::default();
        let body = TokenBody {
            app_id: self.formation.to_owned(),
            label: device.label(),
            node_id: Some(device.name.clone()),
            max_uses: Some(1),
            // Devices may be switched on long after their list was imported.
            expires_at: Some(expires_at.unwrap_or(0)),
            tier: request.rights.tier,
            permissions: request.rights.permissions,
            certificate_validity_ms: request.certificate_validity_ms,
        };
        let created = self.client.send(requests::create_token(self.org, &body)).await?.into_json();
        let text =
            |field| created.get(field).and_then(Value::as_str).unwrap_or_default().to_owned();
        // The response to a retry doesn't include the secret.
        if text("token").is_empty() {
            let why = format!("the response with the token of {:?} was lost", device.name);
            return Err(Failure::new(Exit::UnknownOutcome, why));
        }
        entry.detail = if text("join").is_empty() {
            "the gateway returned no join string; enroll with the token".to_owned()
        } else {
            String::new()
        };
        entry.credential = Credential {
            join: text("join").into(),
            token: text("token").into(),
            token_id: text("token_id"),
            certificate: String::new(),
            expires: expires_at.map(amount::format_timestamp).unwrap_or_default(),
        };
        Ok(())
    }
}

fn set_certificate(entry: &mut Entry, view: &CertificateView) {
    entry.credential.certificate.clone_from(&view.certificate);
    entry.credential.expires = view.valid_until.map(amount::format_timestamp).unwrap_or_default();
}
