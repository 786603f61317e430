//! What the course's simulator, the replay of a served cluster and the model of etcd share.

use serde_json::{Map, Value};

use crate::frontier::{Point, Quantiles};
use crate::scorecard::{Measure, Scorecard};

/// Predicts what the observed cluster would do with other settings.
pub trait Evaluator {
    /// All that a search may change.
    type Settings;

    /// The values that identify `settings` on a curve, by their names.
    fn named(&self, settings: &Self::Settings) -> Map<String, Value>;

    /// One figure; `None` if it is unknown. A figure is computed only when it is asked for.
    fn value(&self, settings: &Self::Settings, figure: Measure) -> Option<f64>;

    /// How that figure varies from seed to seed, if there are several seeds.
    fn spread(&self, _settings: &Self::Settings, _figure: Measure) -> Option<Quantiles> {
        None
    }

    /// Why the cluster would fail with `settings`, as a clause.
    fn failure(&self, _settings: &Self::Settings) -> Option<String> {
        None
    }

    /// The values of these `figures`.
    fn scorecard(&self, settings: &Self::Settings, figures: &[Measure]) -> Scorecard {
        figures.iter().map(|figure| (*figure, self.value(settings, *figure))).collect()
    }

    /// `settings` as a point of a curve that shows these `figures`.
    fn point(&self, settings: &Self::Settings, figures: &[Measure]) -> Point {
        let spread = |figure: &Measure| Some((*figure, self.spread(settings, *figure)?));
        Point {
            settings: self.named(settings),
            figures: self.scorecard(settings, figures),
            spread: figures.iter().filter_map(spread).collect(),
            failure: self.failure(settings),
        }
    }
}
