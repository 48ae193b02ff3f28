//! The names of the resources that the demo creates.

/// The ID of the demo's organization.
pub(super) const ORG: &str = "demo";
/// The ID of the formation that the demo's mesh node writes to.
pub(super) const FORMATION: &str = "field";
/// The file sink's directory name.
pub(super) const SINK: &str = "stream";
/// The topic, stream or schema name on each sink server.
pub(super) const SERVER_SINK_NAME: &str = "peat_dev";
/// The mesh node's name in the mesh. Its endpoint ID is derived from it.
pub(super) const MESH_NODE: &str = "unit-1";
