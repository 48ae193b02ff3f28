//! `idp crl`: imports and lists the revocation lists of a certificate provider.

use std::path::PathBuf;

use clap::Subcommand;
use peat_gateway_api_types::invisible_chars::replace_invisible;
use peat_gateway_api_types::{CrlReport, CrlStatus};
use peat_gateway_client::requests;
use peat_gateway_config::path_argument;
use serde_json::json;

use super::output::{self, Format};
use super::{Context, Exit, Failure};

#[derive(Subcommand, Debug)]
pub(super) enum Verb {
    /// Import CRL files, DER or PEM, and report which nodes have them
    Import {
        /// Provider ID or display name
        id: String,
        /// Files with CRLs of the provider's CAs
        #[arg(required = true, value_name = "FILE", value_parser = path_argument())]
        files: Vec<PathBuf>,
    },
    /// Show the state of each CRL on each node
    List {
        /// Provider ID or display name
        id: String,
    },
    /// Delete an imported CRL
    Delete {
        /// Provider ID or display name
        id: String,
        /// The CRL's ID, as `idp crl list` shows it
        crl_id: String,
    },
}

/// Runs the subcommand.
pub(super) async fn run(context: &Context, org: Option<&str>, verb: Verb) -> Result<(), Failure> {
    let (Verb::Import { id, .. } | Verb::List { id } | Verb::Delete { id, .. }) = &verb;
    let id = &context.provider_id(org, id).await?;
    let list = match org {
        Some(org) => requests::list_crls(org, id),
        None => requests::list_crls_of_platform(id),
    };
    match verb {
        Verb::List { .. } => print(context.format, &context.client.call(list).await?),
        Verb::Delete { crl_id, .. } => {
            let request = match org {
                Some(org) => requests::delete_crl(org, id, crl_id),
                None => requests::delete_crl_of_platform(id, crl_id),
            };
            context.execute(request).await
        }
        Verb::Import { files, .. } => {
            if let Some(file) = files.iter().find(|file| !file.is_file()) {
                let why = format!("could not read {}: it isn't a file", file.display());
                return Err(Failure::new(Exit::Usage, why));
            }
            // A wrong ID or token is reported before a large upload starts.
            let mut report = context.client.call(list).await?;
            for (position, file) in files.iter().enumerate() {
                let request = match org {
                    Some(org) => requests::import_crls(org, id),
                    None => requests::import_crls_of_platform(id),
                };
                let imported = context.client.call(request.file(file)).await.inspect_err(|_| {
                    eprintln!(
                        "stopped at {}; {position} earlier files were imported",
                        file.display()
                    );
                })?;
                report = if position == 0 { imported } else { combined(report, imported) };
            }
            print(context.format, &report)
        }
    }
}

fn combined(mut all: CrlReport, next: CrlReport) -> CrlReport {
    all.ok &= next.ok;
    for node in next.nodes {
        match all.nodes.iter_mut().find(|known| known.node == node.node) {
            Some(known) => {
                known.crls.extend(node.crls);
                known.problem = node.problem.or_else(|| known.problem.take());
            }
            None => all.nodes.push(node),
        }
    }
    all
}

/// Prints each CRL on its own line, because a table would truncate them.
fn print(format: Format, report: &CrlReport) -> Result<(), Failure> {
    if matches!(format, Format::Json) {
        return Ok(output::write(&output::json(&json!(report)))?);
    }
    let describe = |crl: &CrlStatus| {
        let entries = crl.entries.map(|count| format!("; {count} entries")).unwrap_or_default();
        let id = crl.crl_id.as_ref().map(|id| format!("; ID {id}")).unwrap_or_default();
        (crl.ok, format!("{}{entries}{id}", crl.text()))
    };
    for node in &report.nodes {
        let unknown = |problem| (false, format!("may lack revocation lists: {problem}"));
        let mut lines: Vec<_> = node.problem.iter().map(unknown).collect();
        lines.extend(node.crls.iter().map(describe));
        if lines.is_empty() {
            lines.push((true, "has no revocation lists".to_owned()));
        }
        for (ok, text) in lines {
            let verdict = if ok { "ok   " } else { "ERROR" };
            let text = format!("{}: {text}", node.node);
            output::write(&format!("{verdict}  {}\n", replace_invisible(&text)))?;
        }
    }
    Ok(())
}
