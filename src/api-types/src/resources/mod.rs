//! The requests and responses of each resource, and their conversions to and from the replicated state's types.
//!
//! A request omits the fields that aren't set, because a server rejects fields that it doesn't know, and a client
//! may be newer than the server. For the same reason, a field that was added to a response has a default.
//! Conversions that need the server's other crates are in the `convert` module of `peat_gateway_api`.

mod api_tokens;
mod applicant;
mod approvals;
mod audit;
mod certificates;
mod cluster;
mod content;
mod coverage;
mod dead_letters;
mod delivery;
mod devices;
mod enrollment;
mod formation_settings;
mod formations;
mod grants;
mod health;
mod history;
mod import;
mod inbox;
mod ingress;
mod inventory;
mod jobs;
mod journal;
mod keys;
mod lifecycle;
mod links;
mod members;
mod moves;
mod notifiers;
mod organizations;
mod payload;
mod presence;
mod problem;
mod providers;
mod roles;
mod rotation;
mod rules;
mod schemas;
mod secrets;
mod security_settings;
mod sessions;
mod sign_in;
mod simulation;
mod sinks;
#[cfg(test)]
mod tests;
mod token_exchange;
mod tokens;
mod upgrade;
mod validation;
mod vitals;
mod watch;

pub use api_tokens::*;
pub use applicant::*;
pub use approvals::*;
pub use audit::*;
pub use certificates::*;
pub use cluster::*;
pub use content::*;
pub use coverage::*;
pub use dead_letters::*;
pub use delivery::*;
pub use devices::*;
pub use enrollment::*;
pub use formation_settings::*;
pub use formations::*;
pub use grants::*;
pub use health::*;
pub use history::*;
pub use import::*;
pub use inbox::*;
pub use ingress::*;
pub use inventory::*;
pub use jobs::*;
pub use journal::*;
pub use keys::*;
pub use lifecycle::*;
pub use links::*;
pub use members::*;
pub use moves::*;
pub use notifiers::*;
pub use organizations::*;
pub use payload::*;
pub use presence::*;
pub use problem::*;
pub use providers::*;
pub use roles::*;
pub use rotation::*;
pub use rules::*;
pub use schemas::*;
pub use secrets::*;
pub use security_settings::*;
pub use sessions::*;
pub use sign_in::*;
pub use simulation::*;
pub use sinks::*;
pub use token_exchange::*;
pub use tokens::*;
pub use upgrade::*;
pub use validation::*;
pub use vitals::*;
pub use watch::*;

pub use crate::identity::certificate::{
    CrlStatus, NameFrom as CertificateNameFrom, Revocation as CertificateRevocation,
    Settings as CertificateSettings,
};
pub use crate::identity::oidc::Settings as OidcSettings;
pub use crate::identity::rules::RuleCondition;
pub use crate::identity::saml::Settings as SamlSettings;
pub use crate::identity::{Claims, DeviceCode, Finding};

pub use crate::audit::entry::{
    ActorView, AuditDecision, AuditDecisionApproved, AuditDecisionDenied, AuditDetailView,
    AuditEntryView,
};
pub use crate::audit::export::ExportFormat;

/// Returns whether a request can omit a field because it has its default value.
fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}
