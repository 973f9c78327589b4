//! The Nelder-Mead search of InfluxQL. It begins with a simplex of size 1.

use crate::{EPSILON, Objective};

/// The maximum number of iterations of one search.
const MAX_ITERATIONS: usize = 1000;

/// Finds the minimum of a function by a Nelder-Mead search. The function may modify the point passed to it.
pub(crate) fn minimise<E>(f: Objective<'_, E>, start: &[f64]) -> Result<(f64, Vec<f64>), E> {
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
    let mut values: Vec<f64> = vertices
        .iter_mut()
        .map(|vertex| f(vertex))
        .collect::<Result<_, E>>()?;
    for _ in 0..MAX_ITERATIONS {
        simplex_step(f, &mut vertices, &mut values)?;
        let mean = values.iter().sum::<f64>() / (size + 1.0);
        let spread: f64 = values.iter().map(|v| (v - mean).powi(2) / size).sum();
        if spread.sqrt() < EPSILON {
            break;
        }
    }
    let best = best_index(&values, |a, b| a < b);
    // Evaluating `f` modifies the seasonal components of the point, so copy the point first.
    let point = vertices[best].clone();
    Ok((f(&mut vertices[best])?, point))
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
fn simplex_step<E>(
    f: Objective<'_, E>,
    vertices: &mut [Vec<f64>],
    values: &mut [f64],
) -> Result<(), E> {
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
    let reflected_value = f(&mut reflected)?;
    if reflected_value < values[second_worst] && reflected_value >= values[best] {
        vertices[worst].clone_from(&reflected);
        values[worst] = reflected_value;
    }

    if reflected_value < values[best] {
        let mut expanded = step_towards(&reflected, 2.0);
        let expanded_value = f(&mut expanded)?;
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
        let contracted_value = f(&mut contracted)?;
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
            values[worst] = f(&mut vertices[worst])?;
            values[second_worst] = f(&mut vertices[second_worst])?;
        }
    }
    Ok(())
}
