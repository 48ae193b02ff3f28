//! Identity providers: managing them, and signing in through them.

mod browser;
mod manage;
mod programs;

use utoipa_axum::router::OpenApiRouter;

use super::Api;

pub(super) fn routes() -> OpenApiRouter<Api> {
    manage::routes().merge(browser::routes()).merge(programs::routes())
}
