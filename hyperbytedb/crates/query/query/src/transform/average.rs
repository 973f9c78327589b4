//! Moving averages and the oscillators of technical analysis.

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AverageKind {
    Exponential,
    DoubleExponential,
    TripleExponential,
    /// The rate of change of the triple exponential average, in per cent.
    TripleDerivative,
    RelativeStrength,
    KaufmansEfficiency,
    KaufmansAverage,
    ChandeMomentum,
}

/// The warm-up of an exponential average.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Warmup {
    /// An exponential average of the values so far.
    Exponential,
    /// The mean of the values so far.
    Simple,
    /// No warm-up: uses a sliding window (Chande's oscillator only).
    None,
}

/// A function and its arguments.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AverageFunction {
    pub kind: AverageKind,
    pub period: usize,
    /// The number of initial results to suppress; `None` suppresses results until the average has warmed up.
    pub hold_period: Option<usize>,
    pub warmup: Warmup,
}

impl AverageFunction {
    /// Looks up a function by name.
    #[must_use]
    pub fn parse_kind(name: &str) -> Option<AverageKind> {
        Some(match name {
            "exponential_moving_average" => AverageKind::Exponential,
            "double_exponential_moving_average" => AverageKind::DoubleExponential,
            "triple_exponential_moving_average" => AverageKind::TripleExponential,
            "triple_exponential_derivative" => AverageKind::TripleDerivative,
            "relative_strength_index" => AverageKind::RelativeStrength,
            "kaufmans_efficiency_ratio" => AverageKind::KaufmansEfficiency,
            "kaufmans_adaptive_moving_average" => AverageKind::KaufmansAverage,
            "chande_momentum_oscillator" => AverageKind::ChandeMomentum,
            _ => return None,
        })
    }

    pub(super) fn name(self) -> &'static str {
        match self.kind {
            AverageKind::Exponential => "exponential moving average",
            AverageKind::DoubleExponential => "double exponential moving average",
            AverageKind::TripleExponential => "triple exponential moving average",
            AverageKind::TripleDerivative => "triple exponential derivative",
            AverageKind::RelativeStrength => "relative strength index",
            AverageKind::KaufmansEfficiency => "kaufmans efficiency ratio",
            AverageKind::KaufmansAverage => "kaufmans adaptive moving average",
            AverageKind::ChandeMomentum => "chande momentum oscillator",
        }
    }

    /// The number of results until the average has warmed up.
    fn warmup_len(self) -> usize {
        let single_warmup = self.period.saturating_sub(1);
        let is_simple = self.warmup == Warmup::Simple;
        let chained = |count| single_warmup.saturating_mul(if is_simple { count } else { 1 });
        match self.kind {
            AverageKind::Exponential => single_warmup,
            AverageKind::DoubleExponential => chained(2),
            AverageKind::TripleExponential => chained(3),
            AverageKind::TripleDerivative => chained(3).saturating_add(1),
            AverageKind::RelativeStrength
            | AverageKind::KaufmansEfficiency
            | AverageKind::KaufmansAverage => self.period,
            AverageKind::ChandeMomentum if self.warmup == Warmup::None => single_warmup,
            AverageKind::ChandeMomentum => self.period,
        }
    }

    pub(super) fn apply(
        self,
        points: impl ExactSizeIterator<Item = (i64, f64)>,
    ) -> Vec<(i64, f64)> {
        let hold_period = self.hold_period.unwrap_or_else(|| self.warmup_len());
        let finite_only = matches!(
            self.kind,
            AverageKind::TripleDerivative
                | AverageKind::KaufmansEfficiency
                | AverageKind::KaufmansAverage
        );
        let mut state = AverageState::new(self, points.len());
        points
            .map(|(time, value)| (time, state.next(value)))
            .skip(hold_period)
            .filter(|(_, value)| !finite_only || !value.is_infinite())
            .collect()
    }
}

#[derive(Debug, Clone)]
struct ExponentialAverage {
    period: usize,
    alpha: f64,
    simple: bool,
    count: usize,
    last: f64,
}

impl ExponentialAverage {
    fn new(period: usize, alpha: f64, warmup: Warmup) -> ExponentialAverage {
        ExponentialAverage {
            period,
            alpha,
            simple: warmup == Warmup::Simple,
            count: 0,
            last: 0.0,
        }
    }

    fn is_warmed_up(&self) -> bool {
        self.count == self.period
    }

    /// Returns true if the output can be the input of another average.
    fn has_output(&self) -> bool {
        self.is_warmed_up() || !self.simple
    }

    fn next(&mut self, value: f64) -> f64 {
        let count = self.count as f64;
        self.last = if self.count == 0 {
            value
        } else if self.is_warmed_up() {
            (value - self.last) * self.alpha + self.last
        } else if self.simple {
            (self.last * count + value) / (count + 1.0)
        } else {
            // Uses a smaller window for the first few values, so that the first value does not dominate.
            (value - self.last) * (2.0 / (count + 2.0)) + self.last
        };
        if self.count < self.period {
            self.count += 1;
        }
        self.last
    }
}

/// Kaufman's efficiency ratio: the net change divided by the sum of all changes.
#[derive(Debug, Clone)]
struct EfficiencyRatio {
    /// A ring buffer of the most recent values, each with its change from the previous value.
    points: Vec<(f64, f64)>,
    noise: f64,
    count: usize,
    newest_index: usize,
}

impl EfficiencyRatio {
    fn next(&mut self, value: f64) -> f64 {
        let oldest = (self.newest_index + 1) % self.points.len();
        let signal = (value - self.points[oldest].0).abs();
        let change = (value - self.points[self.newest_index].0).abs();
        self.noise -= self.points[oldest].1;
        self.noise += change;
        self.newest_index = oldest;
        self.points[oldest] = (value, change);
        if self.count <= self.points.len() {
            self.count += 1;
        }
        if signal == 0.0 || self.noise == 0.0 {
            0.0
        } else {
            signal / self.noise
        }
    }

    fn is_warmed_up(&self) -> bool {
        self.count == self.points.len() + 1
    }
}

/// Gains and losses over a sliding window.
#[derive(Debug, Clone)]
struct MomentumWindow {
    points: Vec<(f64, f64)>,
    gains: f64,
    losses: f64,
    started: bool,
    newest_index: usize,
}

impl MomentumWindow {
    fn next(&mut self, value: f64) -> f64 {
        let oldest = if self.newest_index + 1 >= self.points.len() {
            0
        } else {
            self.newest_index + 1
        };
        let mut change = 0.0;
        if self.started {
            change = value - self.points.get(self.newest_index).map_or(0.0, |p| p.0);
            if change > 0.0 {
                self.gains += change;
            } else if change < 0.0 {
                self.losses -= change;
            }
        }
        let out = if self.gains != 0.0 || self.losses != 0.0 {
            100.0 * ((self.gains - self.losses) / (self.gains + self.losses))
        } else {
            0.0
        };
        if let Some(slot) = self.points.get_mut(oldest) {
            if slot.1 > 0.0 {
                self.gains -= slot.1;
            } else if slot.1 < 0.0 {
                self.losses += slot.1;
            }
            *slot = (value, change);
        }
        self.newest_index = oldest;
        self.started = true;
        out
    }
}

enum AverageState {
    Chain(AverageKind, Vec<ExponentialAverage>, f64),
    /// The averages of the gains and of the losses, and the previous value.
    GainLoss(AverageKind, ExponentialAverage, ExponentialAverage, f64),
    Efficiency(EfficiencyRatio),
    Adaptive(EfficiencyRatio, f64),
    Momentum(MomentumWindow),
}

impl AverageState {
    fn new(average: AverageFunction, point_count: usize) -> AverageState {
        let period = average.period;
        // The period comes from the query. A window that the points cannot fill behaves like any longer one.
        let window = period.min(point_count + 2);
        let chain = |count: usize| {
            let alpha = 2.0 / (period as f64 + 1.0);
            let ema = ExponentialAverage::new(period, alpha, average.warmup);
            AverageState::Chain(average.kind, vec![ema; count], 0.0)
        };
        let efficiency = EfficiencyRatio {
            points: vec![(0.0, 0.0); window.max(1)],
            noise: 0.0,
            count: 0,
            newest_index: 0,
        };
        match average.kind {
            AverageKind::Exponential => chain(1),
            AverageKind::DoubleExponential => chain(2),
            AverageKind::TripleExponential | AverageKind::TripleDerivative => chain(3),
            AverageKind::KaufmansEfficiency => AverageState::Efficiency(efficiency),
            AverageKind::KaufmansAverage => AverageState::Adaptive(efficiency, 0.0),
            AverageKind::ChandeMomentum if average.warmup == Warmup::None => {
                AverageState::Momentum(MomentumWindow {
                    points: vec![(0.0, 0.0); window.saturating_sub(1)],
                    gains: 0.0,
                    losses: 0.0,
                    started: false,
                    newest_index: 0,
                })
            }
            AverageKind::RelativeStrength | AverageKind::ChandeMomentum => {
                let ema = ExponentialAverage::new(period + 1, 1.0 / period as f64, average.warmup);
                AverageState::GainLoss(average.kind, ema.clone(), ema, 0.0)
            }
        }
    }

    fn next(&mut self, value: f64) -> f64 {
        match self {
            AverageState::Chain(kind, chain, last) => next_chained(*kind, chain, last, value),
            AverageState::GainLoss(kind, gains, losses, last) => {
                gains.next((value - *last).max(0.0));
                losses.next((*last - value).max(0.0));
                *last = value;
                let gain = gains.last;
                let loss = losses.last;
                match kind {
                    AverageKind::RelativeStrength => 100.0 - (100.0 / (1.0 + gain / loss)),
                    _ => 100.0 * ((gain - loss) / (gain + loss)),
                }
            }
            AverageState::Efficiency(efficiency) => efficiency.next(value),
            AverageState::Adaptive(efficiency, last) => {
                if !efficiency.is_warmed_up() {
                    *last = efficiency.points[efficiency.newest_index].0;
                }
                let ratio = efficiency.next(value);
                let fast = 2.0 / 3.0;
                let slow = 2.0 / 31.0;
                let smoothing = (ratio * (fast - slow) + slow).powi(2);
                *last += smoothing * (value - *last);
                *last
            }
            AverageState::Momentum(momentum) => momentum.next(value),
        }
    }
}

fn next_chained(
    kind: AverageKind,
    chain: &mut [ExponentialAverage],
    last: &mut f64,
    value: f64,
) -> f64 {
    let mut out = [0.0; 3];
    let mut current = value;
    let mut has_output = true;
    for (index, average) in chain.iter_mut().enumerate() {
        if has_output {
            current = average.next(current);
        }
        // An average that is warming up produces no output, so the following averages repeat its current value.
        has_output = average.has_output();
        out[index] = current;
    }
    match kind {
        AverageKind::DoubleExponential => 2.0 * out[0] - out[1],
        AverageKind::TripleExponential => 3.0 * out[0] - 3.0 * out[1] + out[2],
        AverageKind::TripleDerivative => {
            let rate = (current / *last - 1.0) * 100.0;
            *last = current;
            rate
        }
        _ => out[0],
    }
}
