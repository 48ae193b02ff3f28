//! Finds the changes that expose data, drop events, or undo what an operator has done outside the files.

use peat_gateway_api_types::query::DryRunQuery;
use peat_gateway_api_types::{SinkUpdatePreview, Status};
use peat_gateway_client::{Client, Error, requests};

use super::plan::{Action, Change};
use super::resource::Spec;
use super::write::sink_patch;
use crate::sink::update::preview;

/// Sets a change's warnings, and whether it needs a backfill. These requests store nothing.
pub(super) async fn add(client: &Client, change: &mut Change<'_>) -> Result<(), Error> {
    let Some(stored) = change.stored().filter(|_| change.conflict.is_none()) else { return Ok(()) };
    let org = stored.resource.org.as_deref().unwrap_or_default();
    match (change.action, &stored.resource.spec, &change.resource().spec) {
        (Action::Delete(_), Spec::Sink(_), _) => {
            let request =
                requests::delete_sink(org, &stored.id).query(&DryRunQuery { dry_run: Some(true) });
            let lost = client
                .call(request)
                .await?
                .map_or(0, |one| one.undelivered_events + one.dead_letters);
            change.warnings.extend((lost > 0).then(|| {
                format!("drops undelivered events ({lost}); if the sink was renamed, set `renamed_from` on the new one")
            }));
        }
        (Action::Update(..), _, Spec::Sink(sink)) => {
            let SinkUpdatePreview { warnings, backfill_reason, .. } =
                preview(client, (org, &stored.id), &sink_patch(change, sink)).await?;
            (change.warnings, change.backfill_reason) = (warnings, backfill_reason);
        }
        (Action::Update(..), Spec::Formation(old), Spec::Formation(new))
            if old.status == Some(Status::Suspended) && new.status == Some(Status::Active) =>
        {
            change.warnings.push("resumes the formation, which an operator suspended".to_owned());
        }
        (Action::Update(..), Spec::Provider(old), Spec::Provider(new))
            if !old.enabled && new.enabled =>
        {
            change.warnings.push("enables the provider, which an operator disabled".to_owned());
        }
        _ => {}
    }
    Ok(())
}
