//! Why the gateway and a device that can reach each other don't sync, and what an operator can do.

use std::fmt;

/// One reason that a device isn't connected, with its remedy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Advice {
    /// A short phrase that fits one device or several.
    pub cause: &'static str,
    pub remedy: &'static str,
}

impl Advice {
    pub(crate) const NO_CERTIFICATE: Self = Self {
        cause: "no certificate, although the formation requires one",
        remedy: "enroll the device (`token create`), certify a peat-node by name (`certificate certify`), or admit \
                 devices without certificates (`formation update --mesh-access secret`)",
    };
    pub(crate) const REVOKED: Self = Self {
        cause: "revoked certificate",
        remedy: "if the revocation was a mistake, enroll the device with a new key",
    };
    pub(crate) const EXPIRED: Self = Self {
        cause: "expired certificate",
        remedy: "approve the device's return (`enrollment list`), or enroll it again",
    };
    pub(crate) const ROTATED: Self = Self {
        cause: "credentials from before a rotation",
        remedy: "let the device renew its certificate, or give it the new settings (`formation rotation`)",
    };
    pub(crate) const ADDRESS_DENIED: Self = Self {
        cause: "address denied by the outbound policy",
        remedy: "add the device's address to the outbound list, or remove the device from static_peers",
    };
    pub(crate) const WRONG_FORMATION: Self = Self {
        cause: "different formation ID",
        remedy: "start the device with the formation's ID, or remove it from static_peers",
    };
    pub(crate) const WRONG_SECRET: Self = Self {
        cause: "different formation secret",
        remedy: "configure the device with the output of `formation credentials`",
    };
    pub(crate) const GATEWAY_CERTIFICATE_UNKNOWN: Self = Self {
        cause: "gateway's certificate required, but not received",
        remedy: "other devices in the mesh relay the certificate, so if the device has no other peer, add the \
                 certificate to its bundle",
    };
    pub(crate) const GATEWAY_UNDISCOVERED: Self = Self {
        cause: "only discovered peers admitted",
        remedy: "register the gateway with the device under the gateway's node name",
    };
    pub(crate) const WAITING_FOR_GATEWAY: Self = Self {
        cause: "waiting for the gateway to authenticate",
        remedy: "if it is your device, add it to static_peers as name@host:port",
    };
    pub(crate) const NOT_AUTHENTICATING: Self = Self {
        cause: "no authentication",
        remedy: "start the device with the formation's key, or add it to static_peers as name@host:port",
    };
}

impl fmt::Display for Advice {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}: {}", self.cause, self.remedy)
    }
}
