//! Stranded and lost opens, to and from records.

use crate::id::OpenId;
use crate::snapshot::wire;
use crate::state::{LostOpens, Stranded, StrandedStage};
use crate::time::LogTime;

pub(super) fn stranded(Stranded { stage, is_back, answered_up_to, probed_at }: Stranded) -> wire::Stranded {
    let stage = match stage {
        StrandedStage::Protected => 0,
        StrandedStage::Asked => 1,
        StrandedStage::Yielding => 2,
        StrandedStage::Lost => 3,
    };
    wire::Stranded { stage, is_back, answered_up_to, probed_at: probed_at.map(LogTime::as_millis) }
}

pub(super) fn stranded_from(wire::Stranded { stage, is_back, answered_up_to, probed_at }: wire::Stranded) -> Option<Stranded> {
    let stage = match stage {
        0 => StrandedStage::Protected,
        1 => StrandedStage::Asked,
        2 => StrandedStage::Yielding,
        3 => StrandedStage::Lost,
        _ => return None,
    };
    Some(Stranded { stage, is_back, answered_up_to, probed_at: probed_at.map(LogTime::from_millis) })
}

pub(super) fn lost_opens(LostOpens { ranges, paths, until }: &LostOpens) -> wire::LostOpens {
    let bounds = ranges.iter().flat_map(|(first, last)| [first.get(), last.get()]).collect();
    let paths = paths.iter().map(|(open, path)| wire::LostPath { open: open.get(), path: path.to_string() }).collect();
    wire::LostOpens { bounds, paths, until: until.as_millis() }
}

pub(in crate::snapshot) fn lost_opens_from(wire::LostOpens { bounds, paths, until }: wire::LostOpens) -> Option<LostOpens> {
    let (pairs, []) = bounds.as_chunks() else { return None };
    let ranges = pairs.iter().map(|[first, last]| (OpenId::new(*first), OpenId::new(*last))).collect();
    let paths = paths.into_iter().map(|wire::LostPath { open, path }| (OpenId::new(open), path.into())).collect();
    bounds.is_sorted().then_some(LostOpens { ranges, paths, until: LogTime::from_millis(until) })
}
