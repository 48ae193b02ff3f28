//! Shows what a dangerous request would do, as the gateway's dry run reports it.

use clap::Args;
use peat_gateway_api_types::query::DryRunQuery;
use peat_gateway_api_types::{DeletionPreview, Effect};
use peat_gateway_client::Request;
use serde_json::Value;

use super::confirm::{self, Confirm};
use super::fields::{columns, field};
use super::output::{self, Column, Format};
use super::{Context, Exit, Failure, exit_of};

const DRY_RUN: DryRunQuery = DryRunQuery { dry_run: Some(true) };

const COLUMNS: &[Column] = columns! { Effect:
    ("EFFECT", impact),
    ("COUNT", count),
    ("WHAT", description),
};

/// The `--dry-run` option.
#[derive(Args, Debug)]
pub struct DryRun {
    /// Show what this would do, without changing anything
    #[arg(long)]
    dry_run: bool,
}

impl DryRun {
    pub(super) fn is_set(&self) -> bool {
        self.dry_run
    }

    /// Sends a delete request after [`confirm_effects`], or only prints its effects. Returns what was removed, if that
    /// is known.
    pub(super) async fn delete(
        &self,
        context: &Context,
        request: Request<Option<DeletionPreview>>,
        confirm: &Confirm,
    ) -> Result<Option<DeletionPreview>, Failure> {
        if self.dry_run {
            return print(context, request).await.map(|()| None);
        }
        let preview = confirm_effects(context, request.clone(), confirm).await?;
        context.client.send(request).await?;
        Ok(preview.and_then(|preview| serde_json::from_value(preview).ok()))
    }
}

/// Prints a request's dry run on stdout.
pub(super) async fn print<T>(context: &Context, request: Request<T>) -> Result<(), Failure> {
    let preview = context.client.send(request.query(&DRY_RUN)).await?.into_json();
    let text = match context.format {
        Format::Json => output::json(&preview),
        Format::Table if effects(&preview).is_empty() => {
            "Nothing that is stored is affected.\n".to_owned()
        }
        Format::Table => output::table_in_full(COLUMNS, effects(&preview)),
    };
    Ok(output::write(&text)?)
}

/// Like [`show_effects`], and then asks whether to continue, unless the request is known to have none.
pub(super) async fn confirm_effects<T>(
    context: &Context,
    request: Request<T>,
    confirm: &Confirm,
) -> Result<Option<Value>, Failure> {
    let preview = match show_effects(context, request).await? {
        Preview::Known(preview) => preview,
        Preview::Rejected => return Ok(None),
        Preview::Failed => return confirm::ask(confirm.yes).map(|_| None),
    };
    let devices = field!(DeletionPreview: connected_devices).items(&preview);
    if !devices.is_empty() {
        confirm.devices(devices)?;
    } else if !effects(&preview).is_empty() {
        confirm::ask(confirm.yes)?;
    }
    Ok(Some(preview))
}

/// The result of a dry run that precedes its request.
pub(super) enum Preview {
    Known(Value),
    /// The request will be rejected too, or the node isn't upgraded yet and has no dry run for it.
    Rejected,
    Failed,
}

/// Prints the effects of a request on stderr. A dry run that fails doesn't prevent the request.
pub(super) async fn show_effects<T>(
    context: &Context,
    request: Request<T>,
) -> Result<Preview, Failure> {
    let preview = match context.client.send(request.query(&DRY_RUN)).await {
        Ok(response) => response.into_json(),
        Err(error) => {
            return match exit_of(&error) {
                Exit::NotFound | Exit::Forbidden => Err(error.into()),
                Exit::Rejected => Ok(Preview::Rejected),
                _ => {
                    eprintln!("warning: could not preview the effects: {error}");
                    Ok(Preview::Failed)
                }
            };
        }
    };
    if !effects(&preview).is_empty() {
        eprint!("{}", output::table_in_full(COLUMNS, effects(&preview)));
    }
    Ok(Preview::Known(preview))
}

/// Every dry run's response has this field.
fn effects(preview: &Value) -> &[Value] {
    field!(DeletionPreview: effects).items(preview)
}
