//! Ends a replacement: rotates the key, saves a backup, and shows that the old secrets are rejected.

use peat_gateway_api_types::RewrapOrder;
use peat_gateway_api_types::invisible_chars::replace_invisible;
use peat_gateway_backup::recovery::RecoveryKey;
use peat_gateway_client::{Client, Error, requests};

use super::checks::{self, Cluster};
use super::steps;
use crate::pki::Purpose;
use crate::prepare::directory::{RECOVERY_FILE, RECOVERY_KEY, lines};
use crate::prepare::rejected;
use crate::{Failure, keys, vitals};

/// Returns the final report. Everything here can be repeated.
pub(super) async fn run(cluster: &Cluster<'_>) -> Result<String, Failure> {
    let mut shown = vec![
        check_admin_tokens(cluster).await?,
        "cluster token: every node has restarted with the new one".to_owned(),
    ];
    if steps::replaces_ca(cluster.directory, Purpose::Api) {
        shown.push(check_api_ca(cluster).await?);
    }
    if steps::replaces_ca(cluster.directory, Purpose::Peer) {
        shown.push("peer CA: no node trusts the old one".to_owned());
    }
    let uses_local_key = cluster.uses_local_key().await?;
    if uses_local_key {
        shown.push(rotate_key(cluster).await?);
    }
    shown.push(back_up(cluster).await?);
    let list = |lines: &[String]| String::from_iter(lines.iter().map(|line| format!("  {line}\n")));
    Ok(format!(
        "The cluster's secrets are replaced:\n{}\nThe former administrator may still hold these:\n{}",
        list(&shown),
        list(&remaining(cluster, uses_local_key).await?)
    ))
}

async fn check_admin_tokens(cluster: &Cluster<'_>) -> Result<String, Failure> {
    for token in lines(steps::old_tokens(cluster.directory)?) {
        for node in cluster.client.clone().with_token(Some(&token)).per_node() {
            match node.send(requests::get_session()).await {
                Err(Error::Problem { status: 401, .. }) => {}
                Err(error) => return Err(error.into()),
                Ok(_) => return Err(still_accepts(&node, "admin token")),
            }
        }
    }
    Ok("admin token: every node rejects the old one".to_owned())
}

async fn check_api_ca(cluster: &Cluster<'_>) -> Result<String, Failure> {
    // The nodes have just responded to a client that trusts both CAs, so only the certificate can make this fail.
    let old = steps::old_cas(cluster.directory, Purpose::Api)?;
    for node in checks::client(cluster.directory, old)?.per_node() {
        if !matches!(node.send(requests::readyz()).await, Err(Error::Unreachable { .. })) {
            return Err(still_accepts(&node, "API CA"));
        }
    }
    Ok("API CA: no node presents a certificate from the old one".to_owned())
}

fn still_accepts(node: &Client, secret: &str) -> Failure {
    rejected(format!(
        "{} still uses the old {secret}; check that its config.toml names the installed files, and run this again",
        node.urls()[0]
    ))
}

async fn rotate_key(cluster: &Cluster<'_>) -> Result<String, Failure> {
    let client = &cluster.client;
    let key = cluster.key_name()?;
    let status = client.call(requests::get_keys()).await?;
    let order = RewrapOrder { rows_per_second: keys::DEFAULT_RATE };
    let started = match status.rewrap.filter(|rewrap| rewrap.key == key && rewrap.failed == 0) {
        Some(earlier) => earlier,
        None if status.sealing == key => client.call(requests::rewrap_keys(&order)).await?,
        None => client.call(requests::rotate_keys(&order)).await?,
    };
    keys::finished(client, &started).await?;
    let in_use = client.call(requests::get_keys_in_use()).await?;
    if let Some((other, count)) = in_use.iter().find(|(name, _)| **name != key) {
        return Err(rejected(format!(
            "{count} secrets are still encrypted with {other}; see `keys status`, run `keys rewrap`, and run this again"
        )));
    }
    Ok(format!("key: no secret is encrypted with the old one; the new one is {key}"))
}

async fn back_up(cluster: &Cluster<'_>) -> Result<String, Failure> {
    let key = lines(&cluster.directory.shared(RECOVERY_KEY)?).next().unwrap_or_default();
    let id = RecoveryKey::parse(&key).map_err(|error| rejected(error.to_string()))?.id();
    let (response, outcome) = vitals::back_up_now(&cluster.client).await?;
    outcome?;
    let saved = Vec::from_iter(response.decode()?.into_iter().filter_map(|node| node.backups));
    if saved.is_empty() || saved.iter().any(|node| node.recovery_file.as_ref() != Some(&id)) {
        return Err(rejected(
            "the nodes have saved no backup for the new recovery file; check backup.dir and backup.recovery_key in \
             their config.toml, and run this again",
        ));
    }
    let file = cluster.directory.path.join(RECOVERY_FILE);
    Ok(format!(
        "recovery file: the nodes have saved a backup that only {} opens; destroy the old file",
        file.display()
    ))
}

/// Lists what the cluster can't replace by itself.
async fn remaining(cluster: &Cluster<'_>, uses_local_key: bool) -> Result<Vec<String>, Failure> {
    let client = &cluster.client;
    let mut remaining = Vec::new();
    for org in client.list(requests::list_organizations()).await?.decode()? {
        let org = org.org_id;
        for formation in client.list(requests::list_formations(&org)).await?.decode()? {
            let name = formation.app_id;
            remaining.push(format!(
                "a formation's secret and authority: peat-gateway formation rotate {name} --org {org} --authority"
            ));
        }
    }
    for token in client.list(requests::list_api_tokens()).await?.decode()? {
        let name = replace_invisible(&token.name);
        remaining.push(format!(
            "the API token {name}: peat-gateway api-token rotate {}",
            token.api_token_id
        ));
    }
    remaining.push(
        "outside credentials: rotate those of sinks, notifiers, identity providers, SCIM, the bucket and the servers".into(),
    );
    if !uses_local_key {
        remaining.push("access to Vault or KMS: revoke it there, and rotate that key".into());
    }
    if [Purpose::Api, Purpose::Peer].iter().any(|one| !steps::replaces_ca(cluster.directory, *one))
    {
        remaining.push(
            "the keys of certificates from your own CA: pass new ones to `prepare --from`, and revoke the old ones".into(),
        );
    }
    if steps::replaces_ca(cluster.directory, Purpose::Api) {
        remaining.push(
            "the old API CA's key: give clients api-ca.pem again, which no longer has that CA"
                .into(),
        );
    }
    remaining.push("older backups: the old key and recovery file still open them; delete those that you don't need".into());
    remaining.push(
        "the audit key, which can't be rotated: forward the audit log, so that a forged copy can be told from it".into(),
    );
    Ok(remaining)
}
