//! The names of everything that the demonstration creates.

/// The id of the organisation that the demonstration creates.
pub(super) const ORG: &str = "demo";
/// The id of the formation that the demonstration's mesh node writes in.
pub(super) const FORMATION: &str = "field";
/// The file sink's directory name.
pub(super) const SINK: &str = "stream";
/// The topic, stream or schema at each server.
pub(super) const AT_SERVERS: &str = "peat_dev";
/// The mesh node's name in the mesh; its endpoint id is derived from it.
pub(super) const MESH_NODE: &str = "unit-1";
