//! Failures of requests to the Kubernetes API and of the reconciliation tasks.

use std::path::{Path, PathBuf};

use peat_gateway_cluster::membership::MembershipError;
use peat_gateway_host::causes::chain;
use peat_gateway_host::pem;
use peat_gateway_host::problems::Diagnosis;
use reqwest::StatusCode;
use serde_json::Value;
use thiserror::Error;

/// An error of any type that caused one of these.
pub(super) type Cause = Box<dyn std::error::Error + Send + Sync>;

/// An error that an operator may be able to fix. Its `Display` has no advice.
pub(crate) trait Remedy: std::error::Error + Sized {
    /// Returns what the operator should do, if that is known.
    fn remedy(&self) -> Option<String>;

    /// Returns the error with all its causes, and the remedy.
    fn diagnosis(&self) -> Diagnosis {
        Diagnosis { cause: chain(self), remedy: self.remedy() }
    }

    /// Returns the diagnosis as one message.
    fn describe(&self) -> String {
        self.diagnosis().to_string()
    }
}

/// Why the client can't be built, or why a request failed.
#[derive(Debug, Error)]
pub(crate) enum ClientError {
    #[error("could not read {}", file.display())]
    AccountFile { file: PathBuf, source: Cause },
    #[error(transparent)]
    CaFile(#[from] pem::FileError),
    #[error(transparent)]
    Http(#[from] reqwest::Error),
    #[error("the Kubernetes API returned {status}: {message}")]
    Status { status: StatusCode, message: String },
    #[error("the namespace {namespace} doesn't exist")]
    NoNamespace { namespace: String },
}

impl ClientError {
    pub(super) fn account_file(file: &Path, source: impl Into<Cause>) -> Self {
        Self::AccountFile { file: file.to_owned(), source: source.into() }
    }

    /// Returns advice about the part of Kubernetes that made a request fail.
    ///
    /// Admission has no status code of its own, so only the API server's wording tells it from authorization.
    fn component_to_check(&self) -> &'static str {
        let Self::Status { status, message } = self else {
            return "check that the API server is up, and that the network policies let this pod reach it";
        };
        if message.contains("failed calling webhook") {
            "an admission webhook is unavailable: bring back the pods that serve it"
        } else if message.contains("admission webhook") || message.contains("AdmissionPolicy") {
            "an admission policy denies the request: exempt the gateway's service account from it"
        } else if [StatusCode::UNAUTHORIZED, StatusCode::FORBIDDEN].contains(status) {
            "check the pod's service account and its Role"
        } else {
            "check the Kubernetes API server"
        }
    }
}

impl Remedy for ClientError {
    fn remedy(&self) -> Option<String> {
        matches!(self, Self::AccountFile { .. })
            .then(|| "mount the pod's service account there".to_owned())
    }
}

/// Why an object, such as `pods/gateway-0`, could not be read or changed.
#[derive(Debug, Error)]
pub(super) enum RequestError {
    #[error("could not {verb} {object}")]
    Failed { verb: &'static str, object: String, source: ClientError },
    #[error("the namespace {namespace} has no {object}")]
    NotFound { namespace: String, object: String },
}

impl Remedy for RequestError {
    fn remedy(&self) -> Option<String> {
        match self {
            Self::Failed { source, .. } => source.remedy(),
            Self::NotFound { .. } => None,
        }
    }
}

/// Why this node can't track its StatefulSet.
#[derive(Debug, Error)]
pub(crate) enum SetupError {
    #[error("this node is named {node}, but the pods are named {set}-0, {set}-1 and so on")]
    NotAPod { node: String, set: String },
    #[error(transparent)]
    Client(#[from] ClientError),
}

impl Remedy for SetupError {
    fn remedy(&self) -> Option<String> {
        match self {
            Self::NotAPod { .. } => Some("set PEAT_NODE_NAME to the pod's name".to_owned()),
            Self::Client(error) => error.remedy(),
        }
    }
}

/// Why one pass of a reconciliation task failed.
#[derive(Debug, Error)]
pub(super) enum ReconcileError {
    #[error(transparent)]
    Request(#[from] RequestError),
    #[error("the StatefulSet has {replicas} replicas")]
    UnsupportedReplicas { replicas: Value, max: u64 },
    #[error(transparent)]
    Membership(#[from] MembershipError),
}

impl Remedy for ReconcileError {
    fn remedy(&self) -> Option<String> {
        match self {
            Self::Request(RequestError::Failed { source, .. }) => {
                source.remedy().or_else(|| Some(source.component_to_check().to_owned()))
            }
            Self::Request(RequestError::NotFound { .. }) => {
                Some("deploy the chart again to create it".to_owned())
            }
            Self::UnsupportedReplicas { max, .. } => Some(format!("scale it to {max} at most")),
            Self::Membership(_) => {
                Some("check the members with `peat-gateway cluster status`".to_owned())
            }
        }
    }
}

/// Why a rollout makes no progress.
#[derive(Debug, Error)]
pub(super) enum RolloutWait {
    #[error("the rollout is waiting: {pod} is failing with the new template")]
    PodFailing { pod: String },
    #[error("the rollout is waiting: {reason}")]
    Paused { reason: String },
}

impl Remedy for RolloutWait {
    fn remedy(&self) -> Option<String> {
        let remedy = match self {
            Self::PodFailing { .. } => "check its log and events, then fix the cause or roll back",
            Self::Paused { .. } => "it continues once that is fixed",
        };
        Some(remedy.to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn failed_get(source: ClientError) -> ReconcileError {
        RequestError::Failed { verb: "get", object: "pods/a-0".to_owned(), source }.into()
    }

    #[test]
    fn remedy_of_a_cause_follows_the_whole_chain() {
        let error = failed_get(ClientError::account_file(Path::new("token"), "no such file"));
        assert_eq!(
            error.describe(),
            "could not get pods/a-0: could not read token: no such file; mount the pod's service account there"
        );
    }

    #[test]
    fn remedy_names_the_component_that_failed_the_request() {
        let webhook =
            r#"Internal error occurred: failed calling webhook "agent-pod.zarf.dev": no endpoints"#;
        let responses = [
            (500, webhook, "admission webhook is unavailable"),
            (
                403,
                r#"admission webhook "policy.example" denied the request"#,
                "admission policy denies",
            ),
            (
                422,
                "ValidatingAdmissionPolicy 'labels' with binding 'all' denied request",
                "admission policy denies",
            ),
            (403, r#"pods "a-0" is forbidden; ask someone"#, "check the pod's service account"),
            (401, "Unauthorized", "check the pod's service account"),
            (503, "etcdserver: leader changed", "check the Kubernetes API server"),
        ];
        for (status, message, expected) in responses {
            let status = StatusCode::from_u16(status).unwrap();
            let error = failed_get(ClientError::Status { status, message: message.to_owned() });
            let Diagnosis { cause, remedy } = error.diagnosis();
            assert!(cause.ends_with(message), "{cause}");
            let remedy = remedy.unwrap();
            assert!(remedy.contains(expected) && !remedy.contains("ask someone"), "{remedy}");
        }
    }
}
