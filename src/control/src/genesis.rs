//! Decrypts a formation's genesis, which holds its shared key and its authority.

use peat_gateway_keys::{Keyring, SecretKind};
use peat_gateway_mesh::genesis::Genesis;
use peat_gateway_state::ids::{AppId, OrgId};
use peat_gateway_state::record::Formation;
use peat_gateway_state::{keys, query};

use crate::store::Store;
use crate::{Error, Reply, Snapshot, binding, seal_domain};

/// Returns a formation with its current genesis.
pub(crate) async fn decrypt_genesis(
    keyring: &Keyring,
    snapshot: Snapshot,
    org: &OrgId,
    app: &AppId,
) -> Result<Reply<(Formation, Genesis)>, Error> {
    let formation = query::formation(snapshot.reader(), org, app)?;
    let sealed = query::genesis(snapshot.reader(), org, app)?;
    let (formation, sealed) =
        formation.zip(sealed).ok_or_else(|| Error::not_found("formation", app.as_str()))?;
    let domain = seal_domain(&snapshot)?;
    let index = snapshot.index();
    // The key provider may be slow, and a snapshot keeps old rows from being deleted.
    drop(snapshot);
    let bound = binding(domain, org, SecretKind::Genesis, app.as_str(), sealed.record_version);
    let genesis = keyring.open_genesis(&bound, &sealed.envelope, &formation.mesh_id).await?;
    Ok(Reply { value: (formation, genesis), index })
}

/// Returns the genesis with the secret that a formation had before its current one, if it had another.
pub(crate) async fn previous_genesis(
    store: &Store,
    keyring: &Keyring,
    org: &OrgId,
    app: &AppId,
) -> Result<Option<Genesis>, Error> {
    let snapshot = store.read_local().await?;
    let formation = query::formation(snapshot.reader(), org, app)?;
    let Some((formation, sealed)) =
        formation.zip(query::previous_genesis(snapshot.reader(), org, app)?)
    else {
        return Ok(None);
    };
    let domain = seal_domain(&snapshot)?;
    let record = keys::previous_genesis_record(app);
    drop(snapshot);
    let bound = binding(domain, org, SecretKind::Genesis, &record, sealed.record_version);
    Ok(Some(keyring.open_genesis(&bound, &sealed.envelope, &formation.mesh_id).await?))
}
