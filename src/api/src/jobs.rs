//! Jobs: redrives, rewraps, verifications and backups.

use axum::extract::State;
use peat_gateway_api_types::query::JobsQuery;
use peat_gateway_api_types::{JobBody, JobView};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::Api;
use super::request::{Body, Empty, Ids, ReadRequest, WriteRequest};
use super::response::{ApiResponse, HandlerResult};

pub(super) fn routes() -> OpenApiRouter<Api> {
    OpenApiRouter::new()
        .routes(routes!(list_jobs, start_job))
        .routes(routes!(get_job))
        .routes(routes!(cancel_job))
}

/// Lists the last 50 jobs of an organization or of the cluster, newest first.
#[utoipa::path(get, path = "/jobs", tag = "jobs", params(JobsQuery), responses((status = 200, body = [JobView])))]
async fn list_jobs(
    State(api): State<Api>,
    request: ReadRequest<JobsQuery>,
) -> HandlerResult<Vec<JobView>> {
    Ok(ApiResponse::of(
        api.service.jobs.list(&request.call, request.parameters.org_id.as_deref()).await?,
        |jobs| jobs,
    ))
}

/// Starts the verification of an audit chain, or a backup.
#[utoipa::path(post, path = "/jobs", tag = "jobs", request_body = JobBody, responses((status = 201, body = JobView)))]
async fn start_job(
    State(api): State<Api>,
    request: WriteRequest<Body<JobBody>>,
) -> HandlerResult<JobView> {
    let Body(JobBody { kind, org_id }) = request.body;
    let reply = api.service.jobs.start(&request.call, kind, org_id.as_deref()).await?;
    let location = format!("/jobs/{}", reply.value.job_id);
    Ok(ApiResponse::of(reply, |job| job).created(&location))
}

/// Returns a job and its progress.
#[utoipa::path(get, path = "/jobs/{job_id}", tag = "jobs", responses((status = 200, body = JobView)))]
async fn get_job(
    State(api): State<Api>,
    Ids(id): Ids<String>,
    request: ReadRequest<()>,
) -> HandlerResult<JobView> {
    Ok(ApiResponse::of(api.service.jobs.get(&request.call, &id).await?, |job| job))
}

/// Cancels a redrive or a verification. Dead letters that are already in flight may still be delivered.
#[utoipa::path(post, path = "/jobs/{job_id}/cancel", tag = "jobs", responses((status = 200, body = JobView)))]
async fn cancel_job(
    State(api): State<Api>,
    Ids(id): Ids<String>,
    request: WriteRequest<Empty>,
) -> HandlerResult<JobView> {
    Ok(ApiResponse::of(api.service.jobs.cancel(&request.call, &id).await?, |job| job))
}
