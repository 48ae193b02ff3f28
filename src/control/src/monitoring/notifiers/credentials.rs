//! Lists a notifier's credentials without their values.

use super::{Notifiers, authorized_owner, parse_name};
use crate::access::Operation;
use crate::{Call, Error, Reply};

impl Notifiers {
    /// Returns the names of a notifier's credentials.
    ///
    /// # Errors
    /// `not_found`; `key_provider_unavailable`, because the names are encrypted along with the values.
    pub async fn credential_names(
        &self,
        call: &Call,
        org: Option<&str>,
        name: &str,
    ) -> Result<Reply<Vec<&'static str>>, Error> {
        let owner =
            authorized_owner(call, org, [Operation::ReadOrganization, Operation::ReadSettings])?;
        let name = parse_name(name)?;
        let snapshot = self.store.read(call).await?;
        let index = snapshot.index();
        let stored = self.decrypt(snapshot, owner.as_ref(), &name).await?;
        let (endpoint, _) = stored.ok_or_else(|| Error::not_found("notifier", &name))?;
        Ok(Reply { value: endpoint.credentials.names(), index })
    }
}
