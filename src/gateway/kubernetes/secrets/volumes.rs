//! Determines whether a StatefulSet's volumes hold data, without mounting them.
//!
//! The existence of a claim proves nothing: `kubectl apply` creates the StatefulSet, and with it the claims, before
//! the first Secret exists.

use clap::ValueEnum as _;
use serde_json::Value;

use super::super::bootstrap::KEY as CLUSTER_ID;
use super::super::client::{CLAIM, CONFIG_MAP, Client, POD, SECRET, STATEFUL_SET};
use super::super::error::RequestError;
use super::super::pods::REPLICAS_MAX;
use super::{Arguments, Purpose, Random, tls_suffix};

/// What the Kubernetes API reveals about the volumes.
#[derive(Default)]
pub(super) struct Volumes {
    /// The name of one of the claims, if there are any.
    claim: Option<String>,
    /// Whether a gateway has run on the claims, or they are left from an earlier installation.
    were_used: bool,
    /// Whether one of the Secrets exists that are generated after the key.
    has_later_secret: bool,
    /// The specs of the pods and of the pod template.
    pod_specs: Vec<Value>,
}

impl Volumes {
    pub(super) async fn read(client: &Client, arguments: &Arguments) -> Result<Self, RequestError> {
        let name = &arguments.stateful_set;
        let mut volumes = Self::default();
        let mut created = Vec::new();
        for ordinal in 0..REPLICAS_MAX {
            let claim_name = format!("data-{name}-{ordinal}");
            let Some(claim) = client.find(CLAIM, &claim_name).await? else { continue };
            volumes.claim.get_or_insert(claim_name);
            created.push(claim["metadata"]["creationTimestamp"].clone());
            let pod = client.find(POD, &format!("{name}-{ordinal}")).await?;
            volumes.pod_specs.extend(pod.map(|pod| pod["spec"].clone()));
        }
        if volumes.claim.is_none() {
            return Ok(volumes);
        }

        let record = client.find(CONFIG_MAP, &format!("{name}-cluster")).await?;
        volumes.were_used = record.is_some_and(|record| record["data"][CLUSTER_ID].is_string());
        match client.find(STATEFUL_SET, name).await? {
            Some(set) => {
                // These timestamps are in UTC and have a fixed width, so they compare as text.
                let set_created = set["metadata"]["creationTimestamp"].as_str();
                volumes.were_used |= created.iter().any(|claim| claim.as_str() < set_created)
                    || set["status"]["readyReplicas"].as_u64().is_some_and(|ready| ready > 0);
                volumes.pod_specs.push(set["spec"]["template"]["spec"].clone());
            }
            None => volumes.were_used = true,
        }

        let tokens = Random::value_variants().iter().filter(|random| **random != Random::Kek);
        let certificates = [Purpose::Peer, Purpose::Api].map(tls_suffix);
        for suffix in tokens.map(|token| token.key()).chain(certificates) {
            let secret = client.find(SECRET, &arguments.secret_name(suffix)).await?;
            // A Secret without the labels was supplied by the operator, possibly before the first installation.
            volumes.has_later_secret |=
                secret.is_some_and(|secret| arguments.has_generated(&secret));
        }
        Ok(volumes)
    }

    /// Returns a claim whose data a new key might not decrypt.
    pub(super) fn claim_that_may_need_key(&self) -> Option<&str> {
        self.claim.as_deref().filter(|_| self.were_used || self.has_later_secret)
    }

    /// Returns a claim of a cluster that has used the Secret. If a pod doesn't mount the Secret, the release is
    /// only now switching to it, so nothing was lost.
    pub(super) fn claim_used_with(&self, secret: &str) -> Option<&str> {
        let is_mounted = self.pod_specs.iter().all(|spec| mounts(spec, secret));
        self.claim.as_deref().filter(|_| self.were_used && is_mounted)
    }
}

fn mounts(pod_spec: &Value, secret: &str) -> bool {
    let volumes = pod_spec["volumes"].as_array().into_iter().flatten();
    let mut sources =
        volumes.filter_map(|volume| volume["projected"]["sources"].as_array()).flatten();
    sources.any(|source| source["secret"]["name"] == secret)
}
