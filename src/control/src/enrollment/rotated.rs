//! Gives devices the credentials of a rotated formation, and keeps them from a device that was lost.

use peat_gateway_state::query;
use peat_gateway_state::query::awaits_confirmation;
use peat_gateway_state::record::Certificate;

use super::authority::EncryptedGenesis;
use super::{Enrolled, Enrollment, FormationRef};
use crate::Error;
use crate::formations::rotation::{has_derived_key, is_named_after_key};
use crate::genesis::former_geneses;

impl Enrollment {
    /// Returns the current credentials for a device whose renewal at log index `index` has returned `certificate`.
    /// `None` if the formation was never rotated, or the certificate has been revoked since.
    ///
    /// # Errors
    /// `not_found`, `key_provider_unavailable`.
    pub async fn rotated_credentials(
        &self,
        certificate: &Certificate,
        index: u64,
    ) -> Result<Option<Enrolled>, Error> {
        let scope = FormationRef::new(certificate.org_id.clone(), certificate.app_id.clone());
        let snapshot = self.store.read_since(index).await?;
        let reader = snapshot.reader();
        let FormationRef { org, app, .. } = &scope;
        let rotation = query::rotation(reader, org, app)?;
        // The view that has the secret must also show that the device may have it.
        if rotation.generation == 0
            || rotation.outdates(certificate)
            || query::revocation(reader, org, app, &certificate.subject)?.is_some()
        {
            return Ok(None);
        }
        let formation = scope.formation(&snapshot)?;
        let sealed = EncryptedGenesis::of(&scope, &formation, &snapshot)?;
        drop(snapshot);
        let (mesh, _) = self.authority.sign(sealed, None, None).await?;
        let mut enrolled = Enrolled::new(certificate.clone(), mesh, &formation);
        self.withhold_secret(&mut enrolled).await?;
        Ok(Some(enrolled))
    }

    /// Removes the secret from the response to a key that any holder of a former secret can derive, or that may
    /// have been revoked after the backup from which the cluster was restored.
    pub(super) async fn withhold_secret(&self, enrolled: &mut Enrolled) -> Result<(), Error> {
        let certificate = &enrolled.certificate;
        if awaits_confirmation(
            self.store.read_local().await?.reader(),
            &certificate.org_id,
            &certificate.app_id,
            &certificate.subject,
        )? || (enrolled.formation_secret.is_some()
            && former_geneses(
                &self.store,
                &self.authority.keyring,
                &certificate.org_id,
                &certificate.app_id,
            )
            .await?
            .iter()
            .any(|former| is_named_after_key(certificate) || has_derived_key(certificate, former)))
        {
            enrolled.formation_secret = None;
        }
        Ok(())
    }
}
