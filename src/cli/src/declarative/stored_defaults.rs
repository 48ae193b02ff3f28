//! Keeps a stored value if a file omits a field whose default differs between releases, so that an unchanged file
//! changes nothing.

use peat_gateway_api_types::SinkType;

use super::files::Desired;
use super::live::Live;
use super::renames;
use super::resource::Spec;

/// Fills in such fields of the files' resources from the stored ones.
pub(super) fn keep(desired: &mut Desired, live: &Live, prune: bool) {
    let renamed = renames::find(desired, live, prune);
    for declared in &mut desired.resources {
        let key = declared.resource.key();
        let stored = live.resources.get(&key).or_else(|| renamed.get(&key).copied());
        let Some(stored) = stored else { continue };
        match (&mut declared.resource.spec, &stored.resource.spec) {
            (Spec::Sink(new), Spec::Sink(old)) => {
                new.device_time = new.device_time.or(old.device_time);
                if let Some((new, old)) = new.sink_type.as_mut().zip(old.sink_type.as_ref()) {
                    keep_transport(new, old);
                }
            }
            (Spec::CollectionPolicies(new), Spec::CollectionPolicies(old)) => {
                new.peat_defaults = new.peat_defaults.or(old.peat_defaults);
            }
            _ => {}
        }
    }
}

/// Makes `new` equal to `old` if they differ only in how they spell the same default of TLS.
pub(super) fn keep_transport(new: &mut SinkType, old: &SinkType) {
    match (new, old) {
        (SinkType::Postgres(new), SinkType::Postgres(old))
            if new.url_with_verified_tls() == old.url =>
        {
            new.url.clone_from(&old.url);
        }
        // Earlier releases didn't store `false`.
        (SinkType::Kafka(new), SinkType::Kafka(old))
            if !new.uses_tls()
                && !old.uses_tls()
                && (&new.brokers, new.sasl) == (&old.brokers, old.sasl) =>
        {
            new.tls = old.tls;
        }
        _ => {}
    }
}
