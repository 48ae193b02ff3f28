//! The documents that a destination may still have from a sink's former filters.

use peat_gateway_state::ids::{AppId, DocumentKey};
use peat_gateway_state::record::{Sink, SinkFilter, SinkKind};
use peat_gateway_state::{ReadError, Reader, query};

use crate::coverage;
use crate::sinks::Settings;

/// Selects what a former filter has passed to the current destination, and no sink delivers there now.
#[derive(Clone)]
pub(super) struct Leftovers {
    former: Vec<SinkFilter>,
    /// The filters of all sinks that may deliver to the destination, including this one.
    current: Vec<SinkFilter>,
}

/// Returns the destinations of the sinks that certainly don't deliver where `sink` does.
pub(super) async fn other_destinations(sink: &Sink, all: Vec<Sink>) -> Vec<SinkKind> {
    let Ok(own) = Settings::read(&sink.sink_type) else { return Vec::new() };
    let mut others = Vec::new();
    for Sink { sink_type, .. } in all {
        if sink_type != sink.sink_type
            && let Ok(settings) = Settings::read(&sink_type)
            && !own.may_share_destination(&settings).await
        {
            others.push(sink_type);
        }
    }
    others
}

impl Leftovers {
    /// `elsewhere` is from [`other_destinations`]. A sink that was added since then counts as sharing the destination.
    pub(super) fn read(
        view: &dyn Reader,
        sink: &Sink,
        elsewhere: &[SinkKind],
    ) -> Result<Self, ReadError> {
        let periods = coverage::current(view, sink)?.periods.unwrap_or_default();
        let here = periods.current.and_then(|period| period.location);
        let mut former = periods.former;
        // The default location stands for several.
        former.retain(|period| {
            period.location == here || period.location.unwrap_or_default() == Default::default()
        });
        let mut sinks = query::sinks(view, &sink.org_id, None, usize::MAX)?;
        sinks.retain(|other| !elsewhere.contains(&other.sink_type));
        Ok(Self {
            former: former.into_iter().map(|period| period.filter).collect(),
            current: sinks.into_iter().map(|sink| sink.filter).collect(),
        })
    }

    /// Whether a former filter has included a formation.
    pub(super) fn has_formation(&self, app: &AppId) -> bool {
        self.former.iter().any(|filter| filter.has_formation(app))
    }

    pub(super) fn contains(&self, app: &AppId, key: &DocumentKey) -> bool {
        let passes = |filter: &SinkFilter| filter.has_formation(app) && filter.has_document(key);
        self.former.iter().any(passes) && !self.current.iter().any(passes)
    }
}
