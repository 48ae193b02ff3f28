//! The names of the resources that the demo creates.

/// The ID of the demo's organization.
pub(super) const ORG: &str = "demo";
/// The ID of the formation that the fleet writes to.
pub(super) const FORMATION: &str = "field";
/// The collection in which each device has its document.
pub(super) const COLLECTION: &str = "units";
/// The file sink's directory name.
pub(super) const SINK: &str = "stream";
/// The topic, stream or schema name on each sink server.
pub(super) const SERVER_SINK_NAME: &str = "peat_dev";
/// The device that is the formation's static peer, and that the setup's output names.
pub(super) const MESH_NODE: &str = "unit-1";
