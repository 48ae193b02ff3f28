//! Reports event flow, problems and changes to operators.

pub mod flow;
pub mod flow_history;
pub mod notifiers;
pub mod problems;
pub mod watch;
