//! Identity providers.

use peat_gateway_cluster::Consistency;
use peat_gateway_identity::{DeviceCode, Finding, PollResult};
use peat_gateway_state::ids::{OrgId, ScopedId};
use rustls::pki_types::CertificateDer;

use crate::providers::{
    Changes, Destination, DeviceProviders, NewSession, PendingSignIn, Proof, ProviderKind,
    ProviderResponse, StoredProvider, VerifiedIdentity,
};
use crate::{Call, Caller, Error, Reply, Service};

delegate! {
    async:
    vouch(among: DeviceProviders<'_>, proof: &Proof) -> Result<VerifiedIdentity, Error> = providers.verify;
    begin_device_code(among: DeviceProviders<'_>)
        -> Result<DeviceCode, Error> = providers.begin_device_code;
    poll_device_code(among: DeviceProviders<'_>, device_code: &str)
        -> Result<PollResult<VerifiedIdentity>, Error> = providers.poll_device_code;
    bearer_of(text: &str, named: Option<&str>, org: Option<&OrgId>, consistency: Consistency)
        -> Result<Option<Caller>, Error> = providers.identify_bearer;
    create_provider(
        call: &Call, org: Option<&str>, id: Option<String>, kind: ProviderKind, given: Changes
    ) -> Result<Reply<StoredProvider>, Error> = providers.create;
    update_provider(
        call: &Call, org: Option<&str>, id: &str, changes: Changes, expected_revision: Option<u64>
    ) -> Result<Reply<StoredProvider>, Error> = providers.update;
    delete_provider(call: &Call, org: Option<&str>, id: &str, expected_revision: Option<u64>)
        -> Result<Reply<()>, Error> = providers.delete;
    providers(call: &Call, org: Option<&str>)
        -> Result<Reply<Vec<StoredProvider>>, Error> = providers.list;
    provider(call: &Call, org: Option<&str>, id: &str)
        -> Result<Reply<StoredProvider>, Error> = providers.get;
    check_provider(call: &Call, org: Option<&str>, id: &str)
        -> Result<Reply<Vec<Finding>>, Error> = providers.check;
    sign_in_methods(call: &Call, org: Option<&str>)
        -> Result<Reply<Vec<StoredProvider>>, Error> = sign_in.list_methods;
    sign_in_kind(provider: &str) -> Result<ProviderKind, Error> = sign_in.provider_kind;
    begin_sign_in(provider: &str, destination: Destination) -> Result<PendingSignIn, Error> = sign_in.begin;
    finish_sign_in(call: &Call, provider: &str, ticket: &str, answer: &ProviderResponse)
        -> Result<(Reply<NewSession>, Destination), Error> = sign_in.finish;
    sign_in_with_certificate(call: &Call, provider: &str, chain: &[CertificateDer<'static>])
        -> Result<Reply<NewSession>, Error> = sign_in.with_certificate;
    begin_sign_in_by_code(provider: &str) -> Result<DeviceCode, Error> = sign_in.begin_device_code;
    poll_sign_in(call: &Call, provider: &str, device_code: &str)
        -> Result<PollResult<Reply<NewSession>>, Error> = sign_in.poll_device_code;
    back_channel_logout(call: &Call, provider: &str, form: &ProviderResponse)
        -> Result<Reply<()>, Error> = sign_in.back_channel_logout;
    service_provider_metadata(name: &str) -> Result<String, Error> = sign_in.saml_metadata;
}

delegate! {
    provider_url(route: &str, provider: &ScopedId) -> String = providers.url;
}
