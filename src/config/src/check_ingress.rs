//! Validation of the NATS ingress's settings.

use peat_gateway_host::missing_feature::missing_feature;

use super::Ingress;
use super::check::has_scheme;
use super::raw::RawConfig;
use crate::IngressUrl;

/// The roles that allow at least one command, and are confined to an organization.
const ROLES: [&str; 3] = ["org-admin", "org-operator", "enrollment-officer"];
/// Maximum length of a stream name or consumer prefix. NATS allows 255 bytes, including the organization.
const NAME_BYTES_MAX: usize = 100;

pub(super) fn ingress(given: &mut RawConfig, ingress: &Ingress) {
    if !ROLES.contains(&ingress.role.as_str()) {
        let roles = ROLES.join(", ");
        given.problem(format!("ingress.role: {:?} is not one of {roles}", ingress.role));
    }
    for (key, name) in
        [("stream_name", &ingress.stream_name), ("consumer_prefix", &ingress.consumer_prefix)]
    {
        let is_plain =
            name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte));
        if !is_plain || name.len() > NAME_BYTES_MAX {
            given.problem(format!(
                "ingress.{key}: {name:?} must be at most {NAME_BYTES_MAX} letters, digits, '-' and '_'"
            ));
        }
    }
    for (key, value, max) in [
        ("max_deliver", ingress.max_deliver, 100),
        ("ack_wait_secs", ingress.ack_wait_secs, 3600),
        ("stream_replicas", ingress.stream_replicas, 5),
    ] {
        if !(1..=max).contains(&value) {
            given.problem(format!("ingress.{key}: {value} is not between 1 and {max}"));
        }
    }
    let mut require_together = |first: (&str, bool), second: (&str, bool)| {
        if first.1 != second.1 {
            given.problem(format!(
                "ingress: PEAT_INGRESS_NATS_{} and PEAT_INGRESS_NATS_{} must be used together; set both or neither",
                first.0, second.0
            ));
        }
    };
    let has_user = ingress.nats_user.is_some();
    require_together(("USER", has_user), ("PASSWORD", ingress.nats_password.is_some()));
    require_together(("CERT", ingress.nats_cert.is_some()), ("KEY", ingress.nats_key.is_some()));
    let methods = [has_user, ingress.nats_token.is_some(), ingress.nats_creds.is_some()];
    if methods.into_iter().filter(|is_set| *is_set).count() > 1 {
        given.problem(
            "ingress: set only one of PEAT_INGRESS_NATS_USER, PEAT_INGRESS_NATS_TOKEN and PEAT_INGRESS_NATS_CREDS"
                .into(),
        );
    }
    if cfg!(feature = "fips") && ingress.nats_creds.is_some() {
        given.problem(
            "ingress.nats_creds: the FIPS build can't use it, because the client would process it outside the FIPS \
             module; use a client certificate, a user and password, or a token"
                .into(),
        );
    }
    let Some(url) = &ingress.nats_url else { return };
    let url = match IngressUrl::parse(url) {
        Ok(url) => url.servers,
        Err(why) => return given.problem(format!("ingress.nats_url: {why}")),
    };
    if !cfg!(feature = "nats") {
        given.problem(format!("ingress.nats_url {}", missing_feature("nats")));
    } else if !url.split(',').all(|url| has_scheme(url.trim(), &["nats", "tls"])) {
        // The URL may contain a password, so the message omits it.
        given.problem(
            "ingress.nats_url: must be nats://host:port or tls://host:port, or a comma-separated list of these"
                .into(),
        );
    }
}
