//! The damped Holt-Winters forecast, fitted by a Nelder-Mead search.

mod adaptive_search;
mod wide_search;

/// A search ends when its errors differ or improve by less than this.
const EPSILON: f64 = 1.0e-4;
/// The starting values for the smoothing factors. A search is run for each way to assign them to the four factors.
const INITIAL_FACTORS: [f64; 2] = [0.3, 0.7];
/// The maximum number of values between the first and the last one, including gaps.
pub const MAX_VALUES: i64 = 1 << 20;
/// The parameters of a model beside its seasonal components.
const SETTINGS: usize = 6;
const STEPS_BETWEEN_CHECKS: usize = 1 << 16;

/// The two languages fit the model by different searches, which can end in different minima.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Language {
    InfluxQl,
    Flux,
}

/// What to forecast.
#[derive(Debug, Clone, Copy)]
pub struct Request {
    pub language: Language,
    /// The number of values after the last point.
    pub horizon: usize,
    /// The number of values in a season. Below 2, there are no seasons.
    pub season: usize,
    /// Whether the fitted values at the observed times come first.
    pub with_fit: bool,
    /// The time between two values.
    pub every: i64,
}

impl Request {
    /// The memory of the search for a model of so many points.
    #[must_use]
    pub fn search_bytes(self, points: usize) -> usize {
        let parameters = SETTINGS
            + if self.season <= points {
                self.season
            } else {
                0
            };
        parameters
            .saturating_pow(2)
            .saturating_mul(size_of::<f64>())
    }

    /// The memory of a whole forecast from points that are in the order of time, including its result.
    #[must_use]
    pub fn memory_bytes(self, points: &[(i64, f64)]) -> usize {
        /// A value of the model, and a point of the result before and after the caller has converted it.
        const BYTES_PER_STEP: usize = size_of::<f64>() + 2 * size_of::<(i64, f64)>();

        let Some(steps) = self.observed_steps(points) else {
            return 0;
        };
        let series_bytes = self
            .horizon
            .saturating_add(steps)
            .saturating_mul(BYTES_PER_STEP);
        series_bytes.saturating_add(self.search_bytes(points.len()))
    }

    /// The steps from the first to the last point; `None` if there is nothing to forecast.
    fn observed_steps(self, points: &[(i64, f64)]) -> Option<usize> {
        if points.len() < self.season.max(2) || self.horizon == 0 || self.every <= 0 {
            return None;
        }

        let first = round_to(points.first()?.0, self.every);
        let last = round_to(points.last()?.0, self.every);
        let steps = last.saturating_sub(first) / self.every;
        if steps <= 0 || steps > MAX_VALUES {
            return None;
        }
        usize::try_from(steps).ok()
    }
}

/// What a search minimises. It may modify the point, and its error ends the search.
type Objective<'a, E> = &'a mut dyn FnMut(&mut [f64]) -> Result<f64, E>;

/// Empty if the points are too few or span too many steps.
#[derive(Debug, Default)]
pub struct Forecast {
    pub points: Vec<(i64, f64)>,
    /// The sum of the squared errors of the model at the observed times.
    pub squared_error: f64,
}

/// The observed values, one for each step; NaN marks a gap.
struct HoltWintersModel {
    language: Language,
    observed: Vec<f64>,
    season: usize,
}

fn round_to(time: i64, every: i64) -> i64 {
    let quotient = time / every;
    if time % every > every / 2 {
        (quotient + 1).saturating_mul(every)
    } else {
        quotient * every
    }
}

/// Forecasts from points that are in the order of time.
///
/// # Errors
/// When `check` fails. `check` is called before each pass over the values and during long ones. Fitting can take tens of
/// thousands of passes.
pub fn forecast<E>(
    points: &[(i64, f64)],
    request: Request,
    check: &dyn Fn() -> Result<(), E>,
) -> Result<Forecast, E> {
    let Request {
        language,
        horizon,
        season,
        with_fit,
        every,
    } = request;
    let seasonal = season >= 2;
    let Some(first) = points.first() else {
        return Ok(Forecast::default());
    };
    let Some(last) = points.last() else {
        return Ok(Forecast::default());
    };
    if request.observed_steps(points).is_none() {
        return Ok(Forecast::default());
    }

    let model = HoltWintersModel {
        language,
        observed: resample(points, every),
        season: if seasonal { season } else { 0 },
    };
    let (squared_error, parameters) = model.fit(check)?;
    let values = model.run(horizon, &mut parameters.clone(), check)?;
    let (skip, base) = if with_fit {
        (0, first.0)
    } else {
        (model.observed.len(), last.0.saturating_add(every))
    };
    let values = values
        .into_iter()
        .skip(skip)
        .enumerate()
        .filter(|(_, value)| !value.is_nan())
        .map(|(step, value)| {
            let step = i64::try_from(step).unwrap_or(i64::MAX);
            (base.saturating_add(every.saturating_mul(step)), value)
        });
    Ok(Forecast {
        points: values.collect(),
        squared_error,
    })
}

/// Returns one value for each step. If a step has several values, the first is used.
fn resample(points: &[(i64, f64)], every: i64) -> Vec<f64> {
    let mut observed = vec![points[0].1];
    let mut step_time = round_to(points[0].0, every);
    for (time, value) in &points[1..] {
        let rounded = round_to(*time, every);
        if rounded <= step_time {
            continue;
        }
        let gaps = step_time.abs_diff(rounded) / every.unsigned_abs();
        observed.extend((1..gaps).map(|_| f64::NAN));
        step_time = rounded;
        observed.push(*value);
    }
    observed
}

impl HoltWintersModel {
    /// Returns the initial parameters: four placeholders for the smoothing factors, followed by estimates of the level,
    /// the trend and the seasonal components.
    fn initial_parameters(&self) -> Vec<f64> {
        let observed = &self.observed;
        let m = self.season;
        let weight = 0.5;
        let mut level = 0.0;
        let mut trend = 0.0;
        if m > 0 {
            for value in observed.iter().take(m).filter(|v| !v.is_nan()) {
                level += (1.0 / m as f64) * value;
            }
            for (a, b) in observed.iter().zip(observed.iter().skip(m)).take(m) {
                if !a.is_nan() && !b.is_nan() {
                    trend += 1.0 / (m * m) as f64 * (b - a);
                }
            }
        } else {
            level += weight * observed[0];
            if let Some(second) = observed.get(1).filter(|v| !v.is_nan()) {
                trend = weight * (second - observed[0]);
            }
        }
        let in_gap = if self.language == Language::Flux {
            1.0
        } else {
            0.0
        };
        let mut parameters = vec![0.0, 0.0, 0.0, 0.0, level, trend];
        parameters.extend(observed.iter().take(m).map(|value| {
            if value.is_nan() {
                in_gap
            } else {
                value / level
            }
        }));
        parameters
    }

    /// The smallest error, and the parameters that give it.
    fn fit<E>(&self, check: &dyn Fn() -> Result<(), E>) -> Result<(f64, Vec<f64>), E> {
        let mut start = self.initial_parameters();
        let mut best: Option<(f64, Vec<f64>)> = None;
        let mut objective = |parameters: &mut [f64]| {
            check()?;
            self.squared_error(parameters, check)
        };
        for alpha in INITIAL_FACTORS {
            for beta in INITIAL_FACTORS {
                for gamma in INITIAL_FACTORS {
                    for phi in INITIAL_FACTORS {
                        start[..4].copy_from_slice(&[alpha, beta, gamma, phi]);
                        let (error, parameters) = match self.language {
                            Language::InfluxQl => wide_search::minimise(&mut objective, &start)?,
                            Language::Flux => adaptive_search::minimise(&mut objective, &start)?,
                        };
                        if best
                            .as_ref()
                            .is_none_or(|(min_error, _)| error < *min_error)
                        {
                            best = Some((error, parameters));
                        }
                    }
                }
            }
        }
        Ok(best.unwrap_or((f64::INFINITY, start)))
    }

    /// Runs the model over the observed steps and `horizon` more, and returns its values. Modifies `parameters`: clamps
    /// the smoothing factors to between 0 and 1, and updates the seasonal components.
    fn run<E>(
        &self,
        horizon: usize,
        parameters: &mut [f64],
        check: &dyn Fn() -> Result<(), E>,
    ) -> Result<Vec<f64>, E> {
        for factor in &mut parameters[..4] {
            *factor = factor.clamp(0.0, 1.0);
        }
        let (settings, seasons) = parameters.split_at_mut(SETTINGS);
        let alpha = settings[0];
        let beta = settings[1];
        let gamma = settings[2];
        let phi = settings[3];
        let mut level = settings[4];
        let mut trend = settings[5];
        let mut value = self.observed[0];
        let mut damping = phi;
        let m = seasons.len();
        let steps = self.observed.len().saturating_add(horizon);
        // The horizon gets its memory step by step, so that `check` can end a huge one.
        let mut out = Vec::with_capacity(self.observed.len());
        out.push(value);
        let mut season_offset = m.saturating_sub(1);
        for step in 1..steps {
            if step % STEPS_BETWEEN_CHECKS == 0 {
                check()?;
            }

            let mut season = 1.0;
            let mut season_ahead = 1.0;
            if m > 0 {
                season = seasons[(step + season_offset - m) % m];
                season_ahead = seasons[(step + step % m + season_offset - m) % m];
            }
            let base = level + phi * trend;
            let next_level = alpha * (value / season) + (1.0 - alpha) * base;
            let next_trend = beta * (next_level - level) + (1.0 - beta) * phi * trend;
            let next_season = gamma * (value / base) + (1.0 - gamma) * season;
            value = (next_level + damping * next_trend) * season_ahead;
            level = next_level;
            trend = next_trend;
            damping += match self.language {
                Language::InfluxQl => phi.powf(step as f64),
                // The search is sensitive to the last bit, and this one rounds as InfluxDB does.
                Language::Flux => phi.powi(i32::try_from(step).unwrap_or(i32::MAX)),
            };
            if m > 0 {
                seasons[(step + season_offset) % m] = next_season;
                season_offset += 1;
            }
            out.push(value);
        }
        Ok(out)
    }

    /// The sum of the squared errors over the observed values.
    fn squared_error<E>(
        &self,
        parameters: &mut [f64],
        check: &dyn Fn() -> Result<(), E>,
    ) -> Result<f64, E> {
        let mut sum = 0.0;
        for (value, observed) in self.run(0, parameters, check)?.iter().zip(&self.observed) {
            if observed.is_nan() {
                continue;
            }
            if value.is_nan() {
                return Ok(f64::INFINITY);
            }
            sum += (value - observed).powi(2);
        }
        Ok(sum)
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[test]
    fn forecast_ends_at_the_first_failed_check_in_the_search_and_in_the_horizon() {
        let points: Vec<(i64, f64)> = (0..8).map(|step| (step, 1.0 + step as f64)).collect();
        for language in [Language::InfluxQl, Language::Flux] {
            let count_checks = |horizon, allowed| {
                let request = Request {
                    language,
                    horizon,
                    season: 2,
                    with_fit: false,
                    every: 1,
                };
                let checks = Cell::new(0);
                let check = || {
                    if checks.replace(checks.get() + 1) < allowed {
                        Ok(())
                    } else {
                        Err(())
                    }
                };
                let is_finished = forecast(&points, request, &check).is_ok();
                (is_finished, checks.get())
            };

            let (is_finished, search_checks) = count_checks(1, usize::MAX);
            assert!(is_finished);
            assert_eq!(count_checks(1, 20), (false, 21));
            assert_eq!(
                count_checks(usize::MAX, search_checks + 1),
                (false, search_checks + 2)
            );
        }
    }
}
