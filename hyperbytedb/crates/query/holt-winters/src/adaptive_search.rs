//! The Nelder-Mead search of Flux. Its coefficients depend on the number of dimensions (Gao and Han, 2012).

use crate::{EPSILON, Objective};

const FIRST_SIZE: f64 = 0.05;
/// The search ends after so many iterations without an improvement.
const PATIENCE: usize = 100;

/// The value of the objective, and the point.
type Vertex = (f64, Vec<f64>);

struct Simplex {
    /// The best one first.
    vertices: Vec<Vertex>,
    /// Of all but the worst vertex.
    centroid: Vec<f64>,
}

/// This search keeps its points as they were before the objective has seen them.
fn evaluate<E>(objective: Objective<'_, E>, point: Vec<f64>) -> Result<Vertex, E> {
    Ok((objective(&mut point.clone())?, point))
}

pub(crate) fn minimise<E>(objective: Objective<'_, E>, start: &[f64]) -> Result<Vertex, E> {
    let corner = |axis: usize| {
        let point: Vec<_> = start
            .iter()
            .enumerate()
            .map(|(other, x)| if other == axis { x + FIRST_SIZE } else { *x })
            .collect();
        evaluate(objective, point)
    };
    let vertices: Vec<_> = (0..=start.len()).map(corner).collect::<Result<_, E>>()?;
    let mut best = vertices[start.len()].0;
    let mut idle = 0;
    let mut simplex = Simplex::new(vertices);
    loop {
        let value = simplex.vertices[0].0;
        (best, idle) = if best - value > EPSILON {
            (value, 0)
        } else {
            (best, idle + 1)
        };
        if idle == PATIENCE {
            return Ok(simplex.vertices.swap_remove(0));
        }
        simplex.step(objective)?;
    }
}

impl Simplex {
    fn new(mut vertices: Vec<Vertex>) -> Self {
        vertices.sort_by(|one, other| one.0.total_cmp(&other.0));
        let size = vertices.len() - 1;
        let mean = |axis: usize| {
            vertices[..size]
                .iter()
                .map(|(_, point)| point[axis])
                .sum::<f64>()
                / size as f64
        };
        Self {
            centroid: (0..size).map(mean).collect(),
            vertices,
        }
    }

    fn step<E>(&mut self, objective: Objective<'_, E>) -> Result<(), E> {
        let size = self.centroid.len();
        let expansion = 1.0 + 2.0 / size as f64;
        let contraction = 0.75 - 1.0 / (2.0 * size as f64);
        let (worst, from) = &self.vertices[size];
        let mut beyond = |factor: f64| {
            let point: Vec<_> = self
                .centroid
                .iter()
                .zip(from)
                .map(|(centre, x)| (centre - x) * factor + centre)
                .collect();
            evaluate(objective, point)
        };
        let reflected = beyond(1.0)?;
        let better = if reflected.0 < self.vertices[0].0 {
            Some(beyond(expansion)?)
                .filter(|expanded| expanded.0 < reflected.0)
                .or(Some(reflected))
        } else if reflected.0 < self.vertices[size - 1].0 {
            Some(reflected)
        } else if reflected.0 < *worst {
            Some(beyond(contraction)?).filter(|outside| outside.0 <= reflected.0)
        } else {
            Some(beyond(-contraction)?).filter(|inside| inside.0 < *worst)
        };
        match better {
            Some(vertex) => self.replace_worst(vertex),
            None => self.shrink(objective)?,
        }
        Ok(())
    }

    fn replace_worst(&mut self, vertex: Vertex) {
        let size = self.centroid.len();
        let place = self.vertices[..size].partition_point(|other| other.0 < vertex.0);
        self.vertices.pop();
        self.vertices.insert(place, vertex);
        let share = 1.0 / size as f64;
        let added = &self.vertices[place].1;
        let removed = &self.vertices[size].1;
        for (axis, centre) in self.centroid.iter_mut().enumerate() {
            *centre = *centre - share * removed[axis] + share * added[axis];
        }
    }

    fn shrink<E>(&mut self, objective: Objective<'_, E>) -> Result<(), E> {
        let factor = 1.0 - 1.0 / self.centroid.len() as f64;
        let best = self.vertices[0].1.clone();
        for (value, point) in &mut self.vertices[1..] {
            point
                .iter_mut()
                .zip(&best)
                .for_each(|(x, centre)| *x = (*x - centre) * factor + centre);
            *value = objective(&mut point.clone())?;
        }
        *self = Self::new(std::mem::take(&mut self.vertices));
        Ok(())
    }
}
