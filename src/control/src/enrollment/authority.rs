//! Signs certificates with a formation's root of trust, which stays decrypted only while signing requests for
//! that formation are queued.

use peat_gateway_host::blocking::block_on;
use peat_gateway_host::clock::unix_ms;
use peat_gateway_keys::{Binding, Keyring, SecretKind};
use peat_gateway_mesh::certificate::{MeshCertificate, Permissions};
use peat_gateway_mesh::genesis::Genesis;
use peat_gateway_state::command::SignedCertificate;
use peat_gateway_state::ids::{MeshNodeId, PublicKey};
use peat_gateway_state::query;
use peat_gateway_state::record::{Formation, SealedSecret, Tier};
use zeroize::Zeroizing;

use super::proof::Claim;
use super::{FormationRef, tier_on_wire};
use crate::cpu_pool::CpuPool;
use crate::{Error, Snapshot, binding, seal_domain};

/// Certificates are backdated by this many ms, because a device's clock may be slow.
pub(crate) const BACKDATED_MS: u64 = 60_000;

/// The contents of a certificate to sign.
#[derive(Clone, Debug)]
pub(super) struct CertificateSpec {
    pub(super) subject: PublicKey,
    pub(super) node_id: MeshNodeId,
    pub(super) tier: Tier,
    pub(super) permissions: u8,
    /// The certificate's lifetime. With 0, it never expires.
    pub(super) validity_ms: u64,
}

/// The mesh details that an enrolled device receives.
#[derive(Clone)]
pub(super) struct Mesh {
    pub(super) mesh_id: String,
    pub(super) authority: PublicKey,
    /// The secret that grants a device access to the mesh.
    pub(super) formation_secret: Zeroizing<[u8; 32]>,
}

/// The genesis that a thread decrypted most recently. Zeroized when the signing queue is empty.
#[derive(Default)]
struct GenesisCache(Option<DecryptedGenesis>);

struct DecryptedGenesis {
    sealed: EncryptedGenesis,
    genesis: Genesis,
    mesh: Mesh,
}

/// A formation's encrypted genesis and the values of its binding, read from a single view.
#[derive(PartialEq, Eq)]
pub(super) struct EncryptedGenesis {
    scope: FormationRef,
    mesh_id: String,
    genesis: SealedSecret,
    seal_domain: [u8; 16],
}

impl EncryptedGenesis {
    pub(super) fn of(
        scope: &FormationRef,
        formation: &Formation,
        snapshot: &Snapshot,
    ) -> Result<Self, Error> {
        let genesis = query::genesis(snapshot.reader(), &scope.org, &scope.app)?
            .ok_or_else(|| scope.not_found())?;
        let scope = scope.clone();
        let mesh_id = formation.mesh_id.clone();
        Ok(Self { scope, mesh_id, genesis, seal_domain: seal_domain(snapshot)? })
    }

    fn binding(&self) -> Binding<'_> {
        let kind = SecretKind::Genesis;
        let version = self.genesis.record_version;
        binding(self.seal_domain, &self.scope.org, kind, self.scope.app.as_str(), version)
    }
}

/// Signs certificates with the formations' root keys.
#[derive(Clone)]
pub(crate) struct Authority {
    pub(super) keyring: Keyring,
    cpu_pool: CpuPool,
}

impl Authority {
    pub(crate) fn new(keyring: Keyring, cpu_pool: CpuPool) -> Self {
        Self { keyring, cpu_pool }
    }

    /// Verifies the caller's claim, decrypts the genesis and signs the requested certificate. The genesis stays
    /// decrypted only while more signing requests are queued.
    ///
    /// # Errors
    /// The errors of [`Claim::check`]; `key_provider_unavailable`, which consumes nothing; `invalid_node_id`.
    pub(super) async fn sign(
        &self,
        sealed: EncryptedGenesis,
        wanted: Option<CertificateSpec>,
        claim: Option<Claim>,
    ) -> Result<(Mesh, Option<SignedCertificate>), Error> {
        self.with_genesis(sealed, claim, move |genesis, mesh| {
            Ok((mesh.clone(), wanted.map(|wanted| sign(genesis, wanted)).transpose()?))
        })
        .await
    }

    /// Returns the public key of a mesh's authority.
    pub(super) async fn public_key(&self, sealed: EncryptedGenesis) -> Result<PublicKey, Error> {
        self.with_genesis(sealed, None, |_, mesh| Ok(mesh.authority)).await
    }

    /// Returns the authority's self-signed certificate, which is the same on every call.
    pub(super) async fn root_certificate(
        &self,
        sealed: EncryptedGenesis,
        name: &'static str,
    ) -> Result<MeshCertificate, Error> {
        self.with_genesis(sealed, None, move |genesis, _| {
            genesis.root_certificate(name, genesis.created_at_ms()).map_err(Error::internal)
        })
        .await
    }

    pub(super) async fn with_genesis<T: Send + 'static>(
        &self,
        sealed: EncryptedGenesis,
        claim: Option<Claim>,
        work: impl FnOnce(&Genesis, &Mesh) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        // Fetch the data key first, so that a slow key provider doesn't block a signing thread.
        self.keyring.keep_warm(&sealed.binding(), &sealed.genesis.envelope).await?;
        let keyring = self.keyring.clone();
        let runtime = tokio::runtime::Handle::current();
        let signing = self.cpu_pool.run(move |cache| {
            claim.map_or(Ok(()), |claim| claim.check(unix_ms()))?;
            let cache = cache.get::<GenesisCache>();
            if cache.0.as_ref().is_none_or(|cached| cached.sealed != sealed) {
                let binding = sealed.binding();
                let mesh_id = &sealed.mesh_id;
                let opening = keyring.open_genesis(&binding, &sealed.genesis.envelope, mesh_id);
                let genesis = block_on(&runtime, opening).map_err(Error::internal)??;
                let mesh = Mesh {
                    mesh_id: mesh_id.clone(),
                    authority: PublicKey(genesis.authority_public_key()),
                    formation_secret: genesis.formation_secret(),
                };
                cache.0 = Some(DecryptedGenesis { sealed, genesis, mesh });
            }
            let cached = cache.0.as_ref().expect("the genesis was decrypted above");
            work(&cached.genesis, &cached.mesh)
        });
        signing.await
    }
}

fn sign(genesis: &Genesis, wanted: CertificateSpec) -> Result<SignedCertificate, Error> {
    let CertificateSpec { subject, node_id, tier, permissions, validity_ms } = wanted;
    let now = unix_ms();
    let expires_at = if validity_ms == 0 { 0 } else { now.saturating_add(validity_ms) };
    let issued_at = now.saturating_sub(BACKDATED_MS);
    let certificate = genesis
        .issue_certificate(
            subject.0,
            node_id.as_str(),
            tier_on_wire(tier),
            Permissions::from_bits(permissions),
            issued_at,
            expires_at,
        )
        .map_err(|error| Error::field("invalid_node_id", "/node_id", error.to_string()))?;
    Ok(SignedCertificate {
        node_id,
        subject,
        tier,
        permissions,
        issued_at,
        expires_at,
        issuer: PublicKey(certificate.issuer_key()),
        encoded: certificate.encode(),
    })
}
