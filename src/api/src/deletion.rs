//! Deletions that can be previewed with `dry_run=true`.

use peat_gateway_api_types::DeletionPreview;
use peat_gateway_api_types::query::DryRunQuery;
use peat_gateway_control::organizations::removal::Part;

use super::Api;
use super::request::{Empty, WriteRequestWithQuery};
use super::response::{ApiResponse, HandlerResult};

/// A delete request.
pub(super) type Deletion = WriteRequestWithQuery<Empty, DryRunQuery>;

/// Deletes a part of an organization, or counts what that would remove.
pub(super) async fn delete(
    api: &Api,
    org: &str,
    part: Part,
    deletion: Deletion,
) -> HandlerResult<DeletionPreview> {
    let WriteRequestWithQuery(request, DryRunQuery { dry_run }) = deletion;
    let service = &api.service;
    let call = &request.call;
    let revision = request.expected_revision;
    if dry_run == Some(true) {
        return Ok(ApiResponse::of(
            service.deletions.preview(call, org, part, revision).await?,
            |removal| removal,
        ));
    }
    Ok(ApiResponse::no_content(match part {
        Part::Whole => service.organizations.delete(call, org, revision).await?,
        Part::Formation(app) => service.formations.delete(call, org, &app, revision).await?,
        Part::Sink(sink) => service.sinks.delete(call, org, &sink, revision).await?,
    }))
}
