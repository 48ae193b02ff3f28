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

/// Returns a genesis for each secret that the formation's latest new secret has replaced, newest first. There are two
/// after an emergency during a rotation.
pub(crate) async fn former_geneses(
    store: &Store,
    keyring: &Keyring,
    org: &OrgId,
    app: &AppId,
) -> Result<Vec<Genesis>, Error> {
    let snapshot = store.read_local().await?;
    let formation = query::formation(snapshot.reader(), org, app)?;
    let Some((formation, sealed)) =
        formation.zip(query::previous_genesis(snapshot.reader(), org, app)?)
    else {
        return Ok(Vec::new());
    };
    let domain = seal_domain(&snapshot)?;
    let record = keys::previous_genesis_record(app);
    drop(snapshot);
    let bound = binding(domain, org, SecretKind::Genesis, &record, sealed.record_version);
    let previous = keyring.open_genesis(&bound, &sealed.envelope, &formation.mesh_id).await?;
    let earlier = previous.earlier();
    Ok([previous].into_iter().chain(earlier).collect())
}
