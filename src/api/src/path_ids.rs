//! Extracts the IDs from the path of a failed request, for the audit log and to name what doesn't exist.

use std::borrow::Cow;

use peat_gateway_control::rejections::RequestIds;
use percent_encoding::percent_decode_str;

/// The parameters of a request's path, by the placeholders of its route.
pub(super) struct PathIds<'a>(Vec<(&'a str, Cow<'a, str>)>);

impl<'a> PathIds<'a> {
    pub(super) fn of(route: &'a str, path: &'a str) -> Self {
        let segments = route.split('/').zip(path.split('/'));
        let parameters = segments.filter(|(name, _)| name.starts_with('{'));
        Self(
            parameters
                .map(|(name, value)| (name, percent_decode_str(value).decode_utf8_lossy()))
                .collect(),
        )
    }

    /// Returns the IDs for the audit log. Token IDs are omitted, because clients mistake secrets for them.
    pub(super) fn with<'s>(&'s self, request_id: &'s str) -> RequestIds<'s> {
        let get = |wanted: &str| {
            self.0.iter().find(|(name, _)| *name == wanted).map(|(_, value)| &**value)
        };
        let owner = get("{provider}").and_then(|name| name.split_once(':')).map(|(org, _)| org);
        RequestIds {
            request_id,
            org: get("{org_id}").or(owner),
            app: get("{app_id}"),
            resource: ["{sink_id}", "{node_id}", "{idp_id}", "{provider}"]
                .into_iter()
                .find_map(get),
        }
    }
}
