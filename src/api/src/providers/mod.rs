//! Identity providers: managing them, and signing in through them.

mod browser;
mod crls;
mod manage;
mod path;
mod programs;
mod saml;

use utoipa_axum::router::OpenApiRouter;

use super::Api;

pub(super) fn routes() -> OpenApiRouter<Api> {
    manage::routes().merge(browser::routes()).merge(programs::routes()).merge(saml::routes())
}
