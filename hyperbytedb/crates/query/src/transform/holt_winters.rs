//! The damped Holt-Winters forecast, fitted by a Nelder-Mead search.

use crate::error::QueryError;

/// The maximum number of iterations of one search.
const MAX_ITERATIONS: usize = 1000;
/// A search ends when the errors at its vertices differ by less than this.
const EPSILON: f64 = 1.0e-4;
/// The starting values for the smoothing factors. A search is run for each way to assign them to the four factors.
const INITIAL_FACTORS: [f64; 2] = [0.3, 0.7];
/// The maximum number of values between the first and the last one, including gaps.
const MAX_VALUES: i64 = 1 << 20;

/// The observed values, one for each step; NaN marks a gap.
struct HoltWintersModel {
    observed: Vec<f64>,
    season: usize,
}

fn round_to(time: i64, every: i64) -> i64 {
    let quotient = time / every;
    if time % every > every / 2 {
        (quotient + 1) * every
    } else {
        quotient * every
    }
}

/// Forecasts `horizon` values after the last point. With `fit`, the fitted values at the observed times are returned
/// first.
///
/// # Errors
/// When `check` fails. `check` is called before each pass over the values, and fitting can take tens of thousands of
/// passes.
pub(super) fn forecast(
    points: &[(i64, f64)],
    horizon: usize,
    season: usize,
    fit: bool,
    every: i64,
    check: &dyn Fn() -> Result<(), QueryError>,
) -> Result<Vec<(i64, f64)>, QueryError> {
    let seasonal = season >= 2;
    let (Some(first), Some(last)) = (points.first(), points.last()) else {
        return Ok(Vec::new());
    };
    if points.len() < 2 || (seasonal && points.len() < season) || horizon == 0 || every <= 0 {
        return Ok(Vec::new());
    }
    let steps = round_to(last.0, every).saturating_sub(round_to(first.0, every)) / every;
    if steps <= 0 || steps > MAX_VALUES {
        return Ok(Vec::new());
    }
    let model = HoltWintersModel {
        observed: resample(points, every),
        season: if seasonal { season } else { 0 },
    };
    let parameters = model.fit(check)?;
    let values = model.run(horizon, &mut parameters.clone());
    let (skip, base) = if fit {
        (0, first.0)
    } else {
        (model.observed.len(), last.0 + every)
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
    Ok(values.collect())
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
        step_time += every;
        while rounded != step_time {
            observed.push(f64::NAN);
            step_time += every;
        }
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
        let (mut level, mut trend) = (0.0, 0.0);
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
        let mut parameters = vec![0.0, 0.0, 0.0, 0.0, level, trend];
        parameters.extend(
            observed
                .iter()
                .take(m)
                .map(|value| if value.is_nan() { 0.0 } else { value / level }),
        );
        parameters
    }

    /// The parameters with the smallest error.
    fn fit(&self, check: &dyn Fn() -> Result<(), QueryError>) -> Result<Vec<f64>, QueryError> {
        let mut start = self.initial_parameters();
        let mut best: Option<(f64, Vec<f64>)> = None;
        let mut check_result = Ok(());
        // Once `check` has failed, the objective always returns infinity, so that the search ends quickly.
        let mut objective = |parameters: &mut [f64]| {
            if check_result.is_ok() {
                check_result = check();
            }
            match check_result {
                Ok(()) => self.squared_error(parameters),
                Err(_) => f64::INFINITY,
            }
        };
        for alpha in INITIAL_FACTORS {
            for beta in INITIAL_FACTORS {
                for gamma in INITIAL_FACTORS {
                    for phi in INITIAL_FACTORS {
                        start[..4].copy_from_slice(&[alpha, beta, gamma, phi]);
                        let (error, parameters) = minimise(&mut objective, &start);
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
        check_result?;
        Ok(best.map_or(start, |(_, parameters)| parameters))
    }

    /// Runs the model over the observed steps and `horizon` more, and returns its values. Modifies `parameters`: clamps
    /// the smoothing factors to between 0 and 1, and updates the seasonal components.
    fn run(&self, horizon: usize, parameters: &mut [f64]) -> Vec<f64> {
        for factor in &mut parameters[..4] {
            *factor = factor.clamp(0.0, 1.0);
        }
        let (settings, seasons) = parameters.split_at_mut(6);
        let (alpha, beta, gamma, phi) = (settings[0], settings[1], settings[2], settings[3]);
        let (mut level, mut trend) = (settings[4], settings[5]);
        let mut value = self.observed[0];
        let mut damping = phi;
        let m = seasons.len();
        let steps = self.observed.len() + horizon;
        let mut out = Vec::with_capacity(steps);
        out.push(value);
        let mut season_offset = m.saturating_sub(1);
        for step in 1..steps {
            let (mut season, mut season_ahead) = (1.0, 1.0);
            if m > 0 {
                season = seasons[(step + season_offset - m) % m];
                season_ahead = seasons[(step + step % m + season_offset - m) % m];
            }
            let base = level + phi * trend;
            let next_level = alpha * (value / season) + (1.0 - alpha) * base;
            let next_trend = beta * (next_level - level) + (1.0 - beta) * phi * trend;
            let next_season = gamma * (value / base) + (1.0 - gamma) * season;
            value = (next_level + damping * next_trend) * season_ahead;
            (level, trend) = (next_level, next_trend);
            damping += phi.powf(step as f64);
            if m > 0 {
                seasons[(step + season_offset) % m] = next_season;
                season_offset += 1;
            }
            out.push(value);
        }
        out
    }

    /// The sum of the squared errors over the observed values.
    fn squared_error(&self, parameters: &mut [f64]) -> f64 {
        let mut sum = 0.0;
        for (value, observed) in self.run(0, parameters).iter().zip(&self.observed) {
            if observed.is_nan() {
                continue;
            }
            if value.is_nan() {
                return f64::INFINITY;
            }
            sum += (value - observed).powi(2);
        }
        sum
    }
}

/// Finds the minimum of a function by a Nelder-Mead search. The function may modify the point passed to it.
fn minimise(f: &mut dyn FnMut(&mut [f64]) -> f64, start: &[f64]) -> (f64, Vec<f64>) {
    let n = start.len();
    let size = n as f64;
    let root = (size + 1.0).sqrt();
    let main_offset = (root - 1.0 + size) / (size * 2.0_f64.sqrt());
    let side_offset = (root - 1.0) / (size * 2.0_f64.sqrt());
    let mut vertices: Vec<Vec<f64>> = vec![start.to_vec()];
    for vertex_index in 0..n {
        let vertex = start.iter().enumerate().map(|(axis, v)| {
            v + if axis == vertex_index {
                main_offset
            } else {
                side_offset
            }
        });
        vertices.push(vertex.collect());
    }
    let mut values: Vec<f64> = vertices.iter_mut().map(|vertex| f(vertex)).collect();
    for _ in 0..MAX_ITERATIONS {
        simplex_step(f, &mut vertices, &mut values);
        let mean = values.iter().sum::<f64>() / (size + 1.0);
        let spread: f64 = values.iter().map(|v| (v - mean).powi(2) / size).sum();
        if spread.sqrt() < EPSILON {
            break;
        }
    }
    let best = best_index(&values, |a, b| a < b);
    // Evaluating `f` modifies the seasonal components of the point, so copy the point first.
    let point = vertices[best].clone();
    (f(&mut vertices[best]), point)
}

/// The index of the best value; the first one in a tie.
fn best_index(values: &[f64], is_better: impl Fn(f64, f64) -> bool) -> usize {
    let mut best = 0;
    for (index, value) in values.iter().enumerate() {
        if is_better(*value, values[best]) {
            best = index;
        }
    }
    best
}

/// Runs one iteration. Reflects the worst vertex through the centroid of the others. Expands if the reflected point is
/// the new best, and contracts if it would still be the worst. If contracting does not help, shrinks all vertices
/// towards the best.
fn simplex_step(
    f: &mut dyn FnMut(&mut [f64]) -> f64,
    vertices: &mut [Vec<f64>],
    values: &mut [f64],
) {
    let worst = best_index(values, |a, b| a > b);
    let best = best_index(values, |a, b| a < b);
    let mut second_worst = best;
    for (index, value) in values.iter().enumerate() {
        if *value > values[second_worst] && *value < values[worst] {
            second_worst = index;
        }
    }
    let n = vertices[0].len();
    let centroid: Vec<f64> = (0..n)
        .map(|axis| {
            let others = vertices
                .iter()
                .enumerate()
                .filter(|(index, _)| *index != worst);
            others.map(|(_, vertex)| vertex[axis]).sum::<f64>() / n as f64
        })
        .collect();
    let step_towards = |from: &[f64], factor: f64| -> Vec<f64> {
        centroid
            .iter()
            .zip(from)
            .map(|(m, v)| m + factor * (v - m))
            .collect()
    };
    let mut reflected: Vec<f64> = centroid
        .iter()
        .zip(&vertices[worst])
        .map(|(m, v)| m + (m - v))
        .collect();
    let reflected_value = f(&mut reflected);
    if reflected_value < values[second_worst] && reflected_value >= values[best] {
        vertices[worst].clone_from(&reflected);
        values[worst] = reflected_value;
    }
    if reflected_value < values[best] {
        let mut expanded = step_towards(&reflected, 2.0);
        let expanded_value = f(&mut expanded);
        if expanded_value < reflected_value {
            vertices[worst] = expanded;
            values[worst] = expanded_value;
        } else {
            vertices[worst].clone_from(&reflected);
            values[worst] = reflected_value;
        }
    }
    if reflected_value >= values[second_worst] {
        let mut contracted = if reflected_value < values[worst] {
            step_towards(&reflected, 0.5)
        } else {
            step_towards(&vertices[worst], 0.5)
        };
        let contracted_value = f(&mut contracted);
        if contracted_value < values[worst] {
            vertices[worst] = contracted;
            values[worst] = contracted_value;
        } else {
            let centre = vertices[best].clone();
            for (index, vertex) in vertices.iter_mut().enumerate() {
                if index != best {
                    for (v, c) in vertex.iter_mut().zip(&centre) {
                        *v = c + (*v - c) / 2.0;
                    }
                }
            }
            values[worst] = f(&mut vertices[worst]);
            values[second_worst] = f(&mut vertices[second_worst]);
        }
    }
}
