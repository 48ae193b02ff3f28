//! The module doesn't approve verifying a digest that it is handed, which is all that `aws-lc-rs` offers for a stream.
//! So each key gets a context that hashes and verifies, through the `openssl` crate's bindings to the same module.

use openssl::bn::BigNumContext;
use openssl::ec::{EcGroup, EcKey, EcPoint};
use openssl::md::Md;
use openssl::md_ctx::MdCtx;
use openssl::nid::Nid;
use openssl::pkey::{PKey, Public};
use openssl::rsa::{Padding, Rsa};
use openssl::sign::RsaPssSaltlen;

use crate::parameters::streamed_signature::{PublicKey, RSA_BITS, Scheme};
use crate::signature::{Hash, RsaPadding};

/// One context for each key; `None` if the key is unsuitable, or the module has failed.
pub(crate) struct Verifier(Vec<Option<MdCtx>>);

impl Verifier {
    pub(crate) fn new(scheme: Scheme, hash: Hash, keys: &[PublicKey<'_>]) -> Self {
        Self(keys.iter().map(|key| context(scheme, hash, *key)).collect())
    }

    pub(crate) fn update(&mut self, bytes: &[u8]) {
        for context in &mut self.0 {
            context.take_if(|context| context.digest_verify_update(bytes).is_err());
        }
    }

    pub(crate) fn signer(self, signature: &[u8]) -> Option<usize> {
        let verifies = |mut context: MdCtx| context.digest_verify_final(signature).unwrap_or(false);
        self.0.into_iter().position(|context| context.is_some_and(verifies))
    }
}

fn context(scheme: Scheme, hash: Hash, key: PublicKey<'_>) -> Option<MdCtx> {
    let key = match (scheme, key) {
        (Scheme::Ecdsa, PublicKey::P256(point)) => curve_key(Nid::X9_62_PRIME256V1, point)?,
        (Scheme::Ecdsa, PublicKey::P384(point)) => curve_key(Nid::SECP384R1, point)?,
        (Scheme::Rsa(_), PublicKey::Rsa(der)) => rsa_key(der)?,
        _ => return None,
    };
    let digest = match hash {
        Hash::Sha256 => Md::sha256(),
        Hash::Sha384 => Md::sha384(),
        Hash::Sha512 => Md::sha512(),
    };
    let mut context = MdCtx::new().ok()?;
    let parameters = context.digest_verify_init(Some(digest), &key).ok()?;
    if let Scheme::Rsa(RsaPadding::Pss) = scheme {
        parameters.set_rsa_padding(Padding::PKCS1_PSS).ok()?;
        parameters.set_rsa_pss_saltlen(RsaPssSaltlen::DIGEST_LENGTH).ok()?;
    }
    Some(context)
}

fn curve_key(curve: Nid, point: &[u8]) -> Option<PKey<Public>> {
    let group = EcGroup::from_curve_name(curve).ok()?;
    let mut scratch = BigNumContext::new().ok()?;
    let point = EcPoint::from_bytes(&group, point, &mut scratch).ok()?;
    PKey::from_ec_key(EcKey::from_public_key(&group, &point).ok()?).ok()
}

fn rsa_key(der: &[u8]) -> Option<PKey<Public>> {
    let key = PKey::from_rsa(Rsa::public_key_from_der_pkcs1(der).ok()?).ok()?;
    RSA_BITS.contains(&key.bits()).then_some(key)
}
