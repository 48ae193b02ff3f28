//! A sink remembers the content that it has withheld, until a backfill sends it or an operator accepts that.

use serde_json::json;

use super::consumer::{fail_over, wait_delivered};
use super::{Fixture, run_in_bursts};

/// A wrapper whose text isn't JSON, so that no field can be dropped from it.
pub(super) const UNPARSABLE: &str = r#"{"ssn":"1","speed":NaN}"#;
pub(super) const WITHHELD: &str = "withheld encoded content of";

async fn assert_remembered(fixture: &Fixture, sink: &str) {
    let status = fixture.until(sink, "status", |_| true).await;
    assert!(status["warnings"].to_string().contains("content of people:1 of field"), "{status}");
    let states = fixture.until(sink, "deliveries/people:1", |_| true).await;
    assert_eq!(
        (&states[0]["state"], &states[0]["reason"]),
        (&json!("outdated"), &json!("withheld"))
    );
}

#[test]
fn withheld_content_stays_reported_through_a_pause_and_a_failover() {
    run_in_bursts(3, async |mut fixture| {
        let options = "--payload state --drop-field ssn";
        let [fixed, accepted] = &["fixed", "accepted"]
            .map(|name| fixture.create_with(&format!("--file {name} {options}")));
        fixture.field.put("people:1", UNPARSABLE);
        fixture.field.put("people:2", 2);
        for sink in [fixed, accepted] {
            fixture.wait_cursor(sink, 2, 0).await;
            assert_remembered(&fixture, sink).await;
        }
        assert_eq!(fixture.explain(fixed, "people:2")["state"], "delivered");
        fixture.pause(fixed).await;
        assert_remembered(&fixture, fixed).await;
        fixture.sink(&format!("resume {fixed}")).json();
        // This backfill withholds the document again.
        fixture.sink(&format!("backfill {fixed}")).failed(0);
        assert_remembered(&fixture, fixed).await;
        fixture.sink(&format!("backfill {accepted} --dismiss")).failed(0);
        fixture.wait_warnings(accepted, &[]).await;
        assert_eq!(fixture.explain(accepted, "people:1")["state"], "outdated");

        fail_over(&mut fixture).await;
        fixture.field.put("people:2", 3);
        fixture.wait_cursor(fixed, 3, 0).await;
        assert_remembered(&fixture, fixed).await;

        fixture.field.put("people:1", r#"{"ssn":"1","speed":0}"#);
        fixture.wait_cursor(fixed, 4, 0).await;
        assert_eq!(fixture.explain(fixed, "people:1")["state"], "delivered");
        fixture.sink(&format!("backfill {fixed}")).failed(0);
        wait_delivered(&fixture, fixed).await;
        fixture.wait_warnings(fixed, &[]).await;
    });
}
