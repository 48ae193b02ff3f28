//! Names that earlier releases exported. Each module of aliases is re-exported by the module that it is named after.

use crate::access::Tokens;

pub(crate) mod access_api_tokens {
    pub use crate::access::api_tokens::CreatedApiToken as MadeApiToken;
}

pub(crate) mod access_roles {
    pub use crate::access::roles::{AccessCheck as Question, AccessDecision as Verdict};
}

pub(crate) mod providers {
    pub use crate::providers::{
        NewSession as Opened, PendingSignIn as Begun, ProviderResponse as Answer,
        StoredProvider as Described, VerifiedIdentity as Vouched,
    };
}

pub(crate) mod rejections {
    use peat_gateway_state::internal::DeviceTarget;

    pub use crate::rejections::RejectionCounts as Refusals;

    /// Splits the target of a rejected device request into the operation, the organization and the formation.
    pub fn device_target(target: &str) -> Option<(&str, &str, &str)> {
        DeviceTarget::parse(target).map(|target| (target.operation, target.org, target.app))
    }
}

#[doc(hidden)]
impl Tokens {
    pub fn contain(&self, presented: &str) -> bool {
        self.contains(presented)
    }
}
