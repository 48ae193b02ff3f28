//! Devices that come back: after their certificate has expired, or with a weaker token.

use super::{Site, TIMEOUT, run};
use crate::support::{now_ms, wait_for};

/// Lets a device's certificate expire while the device is off.
async fn expire(site: &Site, name: &str) {
    let mut device = site.join(name, "");
    site.receives(&mut device, &format!("orders:{name}-before")).await;
    drop(device);
    wait_for("the certificate to expire", TIMEOUT, || {
        let end =
            site.json(&format!("certificate get {name} --formation field"))["expires_at"].as_u64();
        std::future::ready(if end < Some(now_ms()) { Ok(()) } else { Err(end) })
    })
    .await;
}

#[test]
fn an_expired_device_waits_for_an_operator_or_renews_within_the_grace_period() {
    run(async || {
        let site = Site::start(1, Vec::new()).await;
        site.json("formation update field --valid-for 10s");
        tokio::join!(expire(&site, "early"), expire(&site, "late"));

        let mut late = site.join("late", "");
        late.write("orders:waited", "today");
        let pending = site
            .until("enrollment list --formation field", |all| all[0]["node_id"] == "late")
            .await;
        assert!(!site.has("orders:waited"));
        let key = pending[0]["public_key"].as_str().expect("a key");
        site.json(&format!("enrollment approve {key} late --formation field --valid-for 1d"));
        site.receives(&mut late, "orders:approved").await;

        assert!(
            site.cli("formation renewal-grace field --org acme --set 31d")
                .failed(4)
                .contains("30 days")
        );
        assert_eq!(site.json("formation renewal-grace field --set 1d")["grace_ms"], 86_400_000);
        site.receives(&mut site.join("early", ""), "orders:renewed").await;
    });
}

#[test]
fn enrolling_again_with_a_weaker_token_lowers_the_rights() {
    run(async || {
        let site = Site::start(1, Vec::new()).await;
        for (options, tier) in [("--tier authority", "Authority"), ("--tier edge", "Edge")] {
            let token = site.json(&format!("token create field --label {tier} {options}"));
            std::fs::write(
                site.operator.folder.join("token"),
                token["token"].as_str().expect("a token"),
            )
            .unwrap();
            site.json(
                "enrollment request unit --formation field --key-file key --token-file token",
            );
            assert_eq!(site.json("certificate get unit --formation field")["tier"], tier);
        }
    });
}
