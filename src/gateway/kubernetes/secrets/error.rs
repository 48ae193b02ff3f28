//! Why `init-secrets` can't create or update the Secrets.

use peat_gateway_cli::pki;
use thiserror::Error;

use super::super::error::{Cause, Remedy, RequestError};

/// Why an attempt failed.
#[derive(Debug, Error)]
pub(super) enum AttemptError {
    /// A request failed, or lost a race. The next attempt may succeed.
    #[error(transparent)]
    Request(#[from] RequestError),
    /// An operator has to act.
    #[error(transparent)]
    Plan(#[from] PlanError),
}

/// Why there is nothing that can safely be written to a Secret.
#[derive(Debug, Error)]
pub(super) enum PlanError {
    #[error("the Secret {secret} exists, but has no value for the key {key}")]
    NoValue { secret: String, key: &'static str, is_kek: bool },
    #[error(
        "the Secret {secret} is missing, but the claim {claim} may hold data that was encrypted with its key"
    )]
    LostKek { secret: String, claim: String },
    #[error(
        "the Secret {secret} is missing, but the claim {claim} belongs to an existing cluster, and whoever \
         trusts its CA would reject a new one"
    )]
    LostCa { secret: String, claim: String },
    #[error("could not reissue the certificate in the Secret {secret}")]
    Reissue { secret: String, source: Cause },
    #[error("could not generate the Secret {secret}")]
    Generate { secret: String, source: Cause },
    #[error(transparent)]
    Random(pki::Error),
}

impl Remedy for PlanError {
    fn remedy(&self) -> Option<String> {
        let remedy = match self {
            Self::NoValue { is_kek: true, .. } => {
                "add it, and keep the other values, which may include the only copy of the key"
            }
            Self::NoValue { is_kek: false, .. } => "add it, or delete the Secret",
            Self::LostKek { .. } => {
                "restore the Secret from your backup. To start over with no data, uninstall the release and \
                 delete its claims first"
            }
            Self::LostCa { .. } => {
                "restore the Secret, or set secretsJob.allowNewCA (--allow-new-ca) once and distribute the new \
                 ca.crt"
            }
            Self::Reissue { .. } => {
                "restore the Secret, or delete it and set secretsJob.allowNewCA (--allow-new-ca)"
            }
            Self::Generate { .. } | Self::Random(_) => return None,
        };
        Some(remedy.to_owned())
    }
}
