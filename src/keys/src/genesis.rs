//! Opening a formation's root of trust.

use peat_gateway_mesh::genesis::Genesis;

use super::{Binding, KeyError, Keyring};

impl Keyring {
    /// Opens a formation's genesis, and checks that it is of the formation's mesh.
    ///
    /// A formation that is deleted and created again under the same name has the same binding,
    /// including the record version. Without this check, the old genesis would open in place of the
    /// new one.
    ///
    /// # Errors
    /// See [`KeyError`]. `Refused` also where the genesis belongs to another mesh, which means that
    /// the stored data was altered.
    pub async fn open_genesis(
        &self,
        binding: &Binding<'_>,
        envelope: &[u8],
        mesh_id: &str,
    ) -> Result<Genesis, KeyError> {
        let encoded = self.open(binding, envelope).await?;
        let refused = |reason| KeyError::Refused {
            kind: binding.kind.name(),
            record: binding.record.to_owned(),
            reason,
        };
        let genesis = Genesis::decode(&encoded).map_err(|error| refused(error.to_string()))?;
        let found = genesis.mesh_id();
        if found != mesh_id {
            return Err(refused(format!(
                "it is of the mesh {found}, and the formation's mesh is {mesh_id}: the stored data was changed from \
                 outside, as by putting an old row back; restore a snapshot"
            )));
        }
        Ok(genesis)
    }
}
