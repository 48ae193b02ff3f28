//! Decrypts a formation's root of trust.

use peat_gateway_mesh::genesis::Genesis;

use super::{Binding, KeyError, Keyring};

impl Keyring {
    /// Decrypts a formation's genesis and verifies that it belongs to the formation's mesh.
    ///
    /// A formation that is deleted and recreated with the same name has the same binding, including the
    /// record version. Without this check, the old genesis could be substituted for the new one.
    ///
    /// # Errors
    /// See [`KeyError`]. Also `Rejected` if the genesis belongs to another mesh, which means that the stored
    /// data was tampered with.
    pub async fn open_genesis(
        &self,
        binding: &Binding<'_>,
        envelope: &[u8],
        mesh_id: &str,
    ) -> Result<Genesis, KeyError> {
        let encoded = self.open(binding, envelope).await?;
        let decrypt_error = |reason| KeyError::Rejected {
            kind: binding.kind.name(),
            record: binding.record.to_owned(),
            reason,
        };
        let genesis =
            Genesis::decode(&encoded).map_err(|error| decrypt_error(error.to_string()))?;
        let found = genesis.mesh_id();
        if found != mesh_id {
            return Err(decrypt_error(format!(
                "it belongs to mesh {found}, but the formation's mesh is {mesh_id}: the stored data was modified \
                 externally, for example by rolling back a row; restore a snapshot"
            )));
        }
        Ok(genesis)
    }
}
