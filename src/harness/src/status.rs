//! Reads the response of `GET /cluster`.

use serde_json::Value;

/// Returns the URL of the leader's API, if the cluster has a leader that also reports that role itself.
pub fn leader_url(cluster: &Value) -> Option<&str> {
    let leader = cluster["leader"].as_str()?;
    let is_leader = |node: &&Value| node["node_id"] == leader && node["role"] == "leader";
    cluster["nodes"].as_array()?.iter().find(is_leader)?["address"].as_str()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn leader_must_confirm_its_role() {
        let cluster = |role| {
            json!({ "leader": "b", "nodes": [
                { "node_id": "a", "role": "leader", "address": "http://deposed" },
                { "node_id": "b", "role": role, "address": "http://elected" },
            ]})
        };
        assert_eq!(leader_url(&cluster("leader")), Some("http://elected"));
        assert_eq!(leader_url(&cluster("down")), None);
    }
}
