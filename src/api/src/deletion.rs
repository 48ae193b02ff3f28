//! Deletions that can be previewed with `dry_run=true`.

use axum::http::HeaderMap;
use peat_gateway_control::Error;
use peat_gateway_control::removal::{Part, Removal};
use utoipa::IntoParams;

use super::Api;
use super::request::{Empty, Parameters, QueryPairs, WriteRequestWithQuery, invalid_parameter};
use super::response::{ApiResponse, HandlerResult};

/// Whether a deletion is a dry run.
#[derive(IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct DryRun {
    /// Returns 200 with what would be removed, without deleting anything.
    #[param(default = false)]
    dry_run: bool,
}

impl Parameters for DryRun {
    fn take(pairs: &mut QueryPairs, _: &HeaderMap) -> Result<Self, Error> {
        let dry_run = pairs.take("dry_run").map_or(Ok(false), |text| text.parse());
        Ok(Self {
            dry_run: dry_run
                .map_err(|_| invalid_parameter("dry_run", "must be 'true' or 'false'"))?,
        })
    }
}

/// A delete request.
pub(super) type Deletion = WriteRequestWithQuery<Empty, DryRun>;

/// Deletes a part of an organization, or counts what that would remove.
pub(super) async fn delete(
    api: &Api,
    org: &str,
    part: Part,
    deletion: Deletion,
) -> HandlerResult<Removal> {
    let WriteRequestWithQuery(order, DryRun { dry_run }) = deletion;
    let (service, call, revision) = (&api.service, &order.call, order.expected_revision);
    if dry_run {
        return Ok(ApiResponse::of(service.removal(call, org, part, revision).await?, |removal| {
            removal
        }));
    }
    Ok(ApiResponse::nothing(match part {
        Part::Whole => service.delete_organization(call, org, revision).await?,
        Part::Formation(app) => service.delete_formation(call, org, &app, revision).await?,
        Part::Sink(sink) => service.delete_sink(call, org, &sink, revision).await?,
    }))
}
