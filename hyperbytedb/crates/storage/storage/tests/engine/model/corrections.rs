//! Histories that also have corrections, their undos and `ALTER FIELD`.
//!
//! Clients write and delete in the middle of a step, compactions run there, and the node crashes. The model makes the
//! step's changes first and the clients' changes afterwards, so those must win. `MODEL_SEEDS` sets the number of histories.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;

use correction_protocol::{Content, Series, Step, Time, ValueChange};
use storage::{DeclaredType, Engine, FieldChange, SchemaChange};
use test_support::random::{SeededRng, seed_or};
use test_support::setting::env_number;

use super::{
    FIELDS, Flushes, HOSTS, MEASUREMENTS, Model, ModelChange, ModelRng, ModelRun, RETYPED_FIELD,
    ValueKey, apply_change, field_value, host_tags, random_change, random_step,
};
use crate::common::{Value, series_label};
use crate::steps::{commit, plan, target};

/// A value with its old and its new content.
type Edit = (ValueKey, Option<Value>, Option<Value>);
/// Each inner list changes together.
type Correction = Vec<Vec<Edit>>;

fn host_and_tag(key: &ValueKey) -> (usize, bool) {
    let host = HOSTS.iter().position(|host| key.2.starts_with(host));
    (host.unwrap(), key.2.contains(','))
}

/// Removes, changes or moves values of one series, which often are neighbours.
fn random_correction(model: &Model, rng: &mut ModelRng) -> Correction {
    let keys: Vec<&ValueKey> = model.points.keys().filter(|key| key.0 == 0).collect();
    if keys.is_empty() {
        return Vec::new();
    }

    let chosen = *rng.choose(&keys);
    let field = (rng.below(3) == 0).then_some(chosen.4);
    let density = *rng.choose(&[2, 4, 5, 5]);
    let kind = rng.below(4);
    let (host, has_tag) = host_and_tag(chosen);
    let other_series = series_label(&host_tags((host + 1) % HOSTS.len(), has_tag));

    let mut correction = Vec::new();
    for key in keys {
        let is_in_series = (key.1, &key.2) == (chosen.1, &chosen.2);
        if !is_in_series || field.is_some_and(|field| field != key.4) || rng.below(5) >= density {
            continue;
        }

        let old = model.points.get(key).cloned();
        let removal = (key.clone(), old.clone(), None);
        correction.push(match kind {
            0 => {
                let new = field_value(key.4, 1_000 + rng.below(1_000));
                vec![(key.clone(), old, Some(new))]
            }
            1 => {
                let moved = (key.0, key.1, other_series.clone(), key.3, key.4);
                let replaced = model.points.get(&moved).cloned();
                vec![removal, (moved, replaced, old)]
            }
            _ => vec![removal],
        });
    }
    correction
}

fn reversed(correction: &Correction) -> Correction {
    let swap = |(key, old, new): &Edit| (key.clone(), new.clone(), old.clone());
    let changes = correction.iter();
    changes
        .map(|change| change.iter().map(swap).collect())
        .collect()
}

/// The changes of the pass that writes, or of the one that removes. The other pass's values become conditions.
fn pass(correction: &Correction, removes: bool) -> Correction {
    let in_pass = |(key, old, new): &Edit| match (removes, new) {
        (false, None) => (key.clone(), old.clone(), old.clone()),
        (true, Some(_)) => (key.clone(), new.clone(), new.clone()),
        _ => (key.clone(), old.clone(), new.clone()),
    };
    correction
        .iter()
        .map(|change| change.iter().map(in_pass).collect::<Vec<_>>())
        .filter(|change| change.iter().any(|(_, old, new)| old != new))
        .collect()
}

/// Adds a series to a step, unless it is listed.
fn series_index(step: &mut Step, series: Series) -> usize {
    let known = step.series.iter().rposition(|other| *other == series);
    known.unwrap_or_else(|| {
        step.series.push(series);
        step.series.len() - 1
    })
}

/// The model knows only the numbers of the retyped field, so the node is asked in which type it reads each value.
fn to_step(engine: &Engine, changes: &Correction) -> Step {
    let mut step = Step::default();
    for change in changes {
        let mut values = Vec::new();
        for (key, _, _) in change {
            let (host, has_tag) = host_and_tag(key);
            let series = Series {
                measurement: MEASUREMENTS[key.1].into(),
                tags: host_tags(host, has_tag).0.into_iter().collect(),
            };
            values.push(ValueChange {
                series: series_index(&mut step, series),
                time: Time(key.3),
                field: FIELDS[key.4].into(),
                old: None,
                new: None,
            });
        }
        step.changes.push(values);
    }

    let present = engine.look_up_step(&target(engine), &step).unwrap();
    let values = step.changes.iter_mut().flatten().zip(present.contents);
    for ((value, present), (_, old, new)) in values.zip(changes.iter().flatten()) {
        let to_content = |value: &Value| match (value, &present) {
            (Value::Float(bits), _) => Content::Float(f64::from_bits(*bits)),
            (Value::Int(number), Some(Content::Float(_))) => Content::Float(*number as f64),
            (Value::Int(number), _) => Content::Integer(*number),
            (Value::Text(text), _) => Content::String(text.clone()),
        };
        value.old = old.as_ref().map(to_content);
        value.new = new.as_ref().map(to_content);
    }
    step
}

/// Changes by clients, most of which hit the values of a step.
fn client_changes(changes: &Correction, now: i64, rng: &mut ModelRng) -> Vec<ModelChange> {
    let edits: Vec<&Edit> = changes.iter().flatten().collect();
    let count = *rng.choose(&[0, 0, 1, 3]);
    let change = |rng: &mut ModelRng| {
        let key = &rng.choose(&edits).0;
        let (host, has_tag) = host_and_tag(key);
        match rng.below(6) {
            0 => random_change(rng, now),
            1 => ModelChange::Delete {
                policy: None,
                measurement: Some(key.1),
                host: Some(host),
                time: (key.3, key.3),
            },
            _ => ModelChange::Write {
                policy: 0,
                measurement: key.1,
                points: vec![(
                    host,
                    has_tag,
                    key.3 + rng.below(2),
                    rng.below(3) as usize,
                    2_000 + rng.below(1_000_000),
                )],
            },
        }
    };
    (0..count).map(|_| change(rng)).collect()
}

/// The indexes of the changes that are made, and of those that are skipped, given the points that the step reads.
fn verdicts(changes: &Correction, read: &Model) -> (BTreeSet<usize>, Vec<usize>) {
    let has = |key: &ValueKey, content: &Option<Value>| read.points.get(key) == content.as_ref();

    let mut made = BTreeSet::new();
    let mut skipped = Vec::new();
    for (index, change) in changes.iter().enumerate() {
        let mut edits = change.iter();
        let mut changed = change.iter().filter(|(_, old, new)| old != new);
        if edits.all(|(key, old, new)| has(key, old) || has(key, new)) {
            made.insert(index);
        } else if !changed.all(|(key, _, new)| has(key, new)) {
            skipped.push(index);
        }
    }
    (made, skipped)
}

impl ModelRun<'_> {
    /// Returns false if the node has crashed.
    fn run_pass(&mut self, changes: &Correction, rng: &mut ModelRng) -> Result<bool, String> {
        let to_message = |error: storage::StorageError| error.to_string();
        let now = self.now();
        let engine = self.engine().clone();
        let step = to_step(&engine, changes);
        let before_reading = client_changes(changes, now, rng);
        let after_reading = client_changes(changes, now, rng);
        eprintln!("step {changes:?}\nbefore reading {before_reading:?}\nafter {after_reading:?}");

        let initial = self.model.lock().clone();
        let run_clients = |changes: &[ModelChange]| {
            changes.iter().try_for_each(|change| {
                self.model.lock().apply(change, now);
                apply_change(&engine, change).map_err(to_message)
            })
        };

        let reservation = engine.reserve_version(&target(&engine)).unwrap();
        run_clients(&before_reading)?;
        let (made, skipped) = verdicts(changes, &self.model.lock());
        let planned = plan(&reservation, &step).map_err(to_message)?;
        if planned.report.skipped != skipped {
            return Err(format!("{:?} instead of {skipped:?}", planned.report));
        }

        run_clients(&after_reading)?;
        match rng.below(6) {
            0 => engine.compact(None).map_err(to_message)?,
            1 if self.keep_versions => engine.flush().map_err(to_message)?,
            _ => {}
        }

        let mut corrected = initial;
        for (key, old, new) in made.iter().flat_map(|index| &changes[*index]) {
            match new {
                _ if old == new => None,
                Some(new) => corrected.points.insert(key.clone(), new.clone()),
                None => corrected.points.remove(key),
            };
        }
        for change in before_reading.iter().chain(&after_reading) {
            corrected.apply(change, now);
        }

        let crashes = rng.below(8) == 0;
        if crashes {
            self.faults
                .effects_left
                .store(rng.below(3), Ordering::SeqCst);
        }
        let outcome = commit(&engine, &reservation, planned);
        drop(reservation);
        engine.await_deletes();
        drop(engine);

        if crashes {
            self.restart()?;
        } else {
            outcome.clone().map_err(to_message)?;
        }
        // A step that has failed is made completely or not at all.
        if outcome.is_ok() || corrected.check(&self.visible_points()?, now).is_ok() {
            *self.model.lock() = corrected;
        }
        self.check()?;
        Ok(!crashes)
    }

    fn correct(&mut self, correction: &Correction, rng: &mut ModelRng) -> Result<(), String> {
        for removes in [false, true] {
            let changes = pass(correction, removes);
            if !changes.is_empty() && !self.run_pass(&changes, rng)? {
                break;
            }
        }
        Ok(())
    }

    fn alter_field(&self, rng: &mut ModelRng) -> Result<(), String> {
        let types = [points::FieldType::Float, points::FieldType::Integer];
        let change = SchemaChange::AlterField(FieldChange {
            database: "db".into(),
            measurement: rng.choose(&MEASUREMENTS).to_string(),
            field: FIELDS[RETYPED_FIELD].into(),
            declared: DeclaredType(*rng.choose(&types)),
        });
        eprintln!("{change:?}");
        self.engine()
            .apply_change(&change)
            .map_err(|error| error.to_string())
    }
}

fn run_history(seed: u64, steps: u64) -> Result<(), String> {
    let directory = tempfile::tempdir().unwrap();
    let mut rng = ModelRng(SeededRng::new(seed));
    let mut run = ModelRun::new(directory.path(), Flushes::OnRequest, seed, None);
    run.widens_integers = true;
    run.start()?;

    let mut corrections: Vec<Correction> = Vec::new();
    for index in 0..steps {
        let outcome = match rng.below(20) {
            0 => run.alter_field(&mut rng),
            1..4 => {
                let correction = random_correction(&run.model.lock(), &mut rng);
                corrections.push(correction.clone());
                run.correct(&correction, &mut rng)
            }
            4 | 5 => match corrections.pop() {
                Some(correction) => run.correct(&reversed(&correction), &mut rng),
                None => Ok(()),
            },
            _ => {
                let step = random_step(&mut rng, run.now());
                eprintln!("{step:?}");
                run.run_step(step, &mut rng)
            }
        };
        outcome
            .and_then(|()| run.check())
            .map_err(|error| format!("TEST_SEED={seed}, step {index}: {error}"))?;
    }
    Ok(())
}

#[test]
fn random_histories_with_corrections_and_undos_match_model() {
    let first = seed_or(1);
    for seed in first..first + env_number("MODEL_SEEDS", 6) {
        run_history(seed, env_number("MODEL_STEPS", 120)).unwrap();
    }
}
