//! Conversions for certificates, keys and permissions.

use peat_gateway_api_types::Rights;
use peat_gateway_control::Error;
use peat_gateway_state::ids::PublicKey;

/// Converts permissions from the API format to the mesh wire format.
pub(crate) fn mesh_permissions(permissions: u32) -> Result<u8, Error> {
    Rights::permissions_to_mesh(permissions).ok_or_else(|| {
        let detail = "permissions must be a sum of 1, 2, 4 and 8";
        Error::field("invalid_permissions", "/permissions", detail)
    })
}

/// Parses a device's public key from a path or body.
pub(crate) fn public_key(text: &str) -> Result<PublicKey, Error> {
    PublicKey::from_hex(&text.to_ascii_lowercase()).ok_or_else(|| {
        let detail = "the public key must be 64 hexadecimal digits";
        Error::field("invalid_public_key", "/public_key", detail)
    })
}

/// Decodes a certificate from hexadecimal to the mesh's wire format.
pub(crate) fn certificate_bytes(text: &str) -> Result<Vec<u8>, Error> {
    hex::decode(text).map_err(|_| {
        let detail = "the certificate must be encoded in hexadecimal";
        Error::field("invalid_certificate", "/certificate", detail)
    })
}
