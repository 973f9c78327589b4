//! Compares what the node holds with what was in the old server's files.

use std::collections::{BTreeMap, BTreeSet};
use std::io::BufRead;
use std::time::Duration;

use bytes::Bytes;
use chrono::{DateTime, SecondsFormat};
use hyper::Method;
use points::TagSet;
use points::digest::visit_digests;
use serde::{Deserialize, Serialize};

use super::super::connection::{Session, encode_parameter};
use super::super::output::Failed;
use super::claim::{Claim, Lost, Sum};
use super::reading::{Window, between, read};
use super::source::{Shard, Source};
use super::state::Brought;

/// The node reads all of the points before it answers.
const LIMIT: Duration = Duration::from_secs(3600);
/// The number of values that the node sums up for one request.
const GROUP_VALUES: u64 = 500_000_000;
/// The number of differences that are named for each shard.
const SHOWN: usize = 20;

/// Whether the points of a retention policy are the same on both sides.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Proof {
    /// The name of the database on the old server.
    pub database: String,
    pub policy: String,
    pub shards: usize,
    pub values: u64,
    pub bytes: u64,
    pub differences: Vec<Difference>,
}

/// A field of a series that has other values here, or another number of them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Difference {
    pub shard: u64,
    pub what: String,
    pub values_there: u64,
    pub values_here: u64,
}

impl Difference {
    /// Returns true if the node may simply have got more points since.
    pub fn is_more(&self) -> bool {
        self.values_here > self.values_there
    }
}

/// A sum from the node: of a measurement, or of a field of a series.
#[derive(Deserialize)]
struct Line {
    #[serde(default)]
    measurement: String,
    #[serde(default)]
    tags: BTreeMap<String, String>,
    #[serde(default)]
    field: String,
    #[serde(default, rename = "type")]
    field_type: String,
    #[serde(default, flatten)]
    sum: Sum,
    error: Option<String>,
}

/// The sums of measurements, or of fields of series, by name.
type Sums = BTreeMap<String, Sum>;

/// One side of the comparison: a retention policy of the node.
pub struct Here<'a> {
    pub session: &'a mut Session,
    pub database: &'a str,
    pub policy: &'a str,
}

impl Here<'_> {
    /// The sum of all values in a range of time.
    fn total(&mut self, claim: &Claim) -> Result<Sum, Failed> {
        let mut total = Sum::default();
        self.visit(claim, "", &mut |line| total.add(line.sum))?;
        Ok(total)
    }

    fn visit(
        &mut self,
        claim: &Claim,
        more: &str,
        take: &mut dyn FnMut(Line),
    ) -> Result<(), Failed> {
        let time =
            |ns| DateTime::from_timestamp_nanos(ns).to_rfc3339_opts(SecondsFormat::Nanos, true);
        let path = format!(
            "/api/v1/digest?db={}&rp={}&start={}&end={}{more}",
            encode_parameter(self.database),
            encode_parameter(self.policy),
            time(claim.first),
            time(claim.last)
        );
        let reply = self
            .session
            .send(Method::GET, &path, "", Bytes::new(), LIMIT)?;
        let body = self.session.accepted(reply)?;
        let text = self.session.read_whole(body)?;
        for line in text.lines() {
            let line: Line = serde_json::from_str(&line?)?;
            match line.error {
                Some(error) => return Err(error.into()),
                None => take(line),
            }
        }
        Ok(())
    }
}

/// The contents of the old server's files, to be read again where sums differ.
pub struct There<'a> {
    pub source: &'a Source,
    pub shards: &'a [Shard],
    pub window: Window,
}

impl There<'_> {
    fn shard(&self, brought: &Brought) -> Option<(usize, &Shard)> {
        let mut shards = self.shards.iter().enumerate();
        shards.find(|(_, shard)| brought.is_of(shard))
    }

    /// The sums of measurements, or of each field of each series of one measurement.
    fn sums(
        &self,
        shard: (usize, &Shard),
        claim: &Claim,
        measurement: Option<&str>,
    ) -> Result<Sums, Failed> {
        let mut sums = Sums::new();
        read(
            self.source,
            shard,
            self.window,
            &mut Lost::default(),
            &mut |table| {
                if measurement.is_some_and(|own| own != table.measurement) {
                    return Ok(());
                }
                let Some(table) = between(table, claim.first, claim.last) else {
                    return Ok(());
                };
                visit_digests(&table, &mut |series, field, digest| {
                    let name = match measurement {
                        None => table.measurement.clone(),
                        Some(name) => {
                            let TagSet(tags) = &table.series[series];
                            let tags = tags
                                .iter()
                                .map(|(key, value)| (key.as_str(), value.as_str()));
                            field_name(name, tags, &field.name, &field.field_type().to_string())
                        }
                    };
                    sums.entry(name).or_default().add(digest.into());
                });
                Ok(())
            },
        )?;
        Ok(sums)
    }
}

fn field_name<'a>(
    measurement: &str,
    tags: impl Iterator<Item = (&'a str, &'a str)>,
    field: &str,
    field_type: &str,
) -> String {
    let tags: String = tags.map(|(key, value)| format!(",{key}={value}")).collect();
    format!("{measurement}{tags} {field} ({field_type})")
}

/// Compares the shards of a retention policy.
///
/// # Errors
/// When one of both sides cannot be read.
pub fn prove(
    here: &mut Here<'_>,
    there: &There<'_>,
    brought: &[&Brought],
) -> Result<Proof, Failed> {
    let first = brought.first();
    let mut proof = Proof {
        database: first.map(|own| own.database.clone()).unwrap_or_default(),
        policy: first.map(|own| own.policy.clone()).unwrap_or_default(),
        shards: brought.len(),
        values: brought.iter().map(|own| own.claim.sum.values).sum(),
        bytes: brought.iter().map(|own| own.bytes).sum(),
        differences: Vec::new(),
    };
    let mut filled: Vec<&Brought> = brought.to_vec();
    filled.retain(|own| own.claim.sum.values > 0);
    filled.sort_by_key(|own| own.claim.first);
    for group in groups(&filled) {
        if group.len() > 1 && here.total(&claim_of(group))? == claim_of(group).sum {
            continue;
        }
        for own in group {
            proof.differences.extend(differences(here, there, own)?);
        }
    }
    Ok(proof)
}

/// Splits shards into groups that the node sums up within a minute.
fn groups<'a, 'b>(shards: &'b [&'a Brought]) -> Vec<&'b [&'a Brought]> {
    let (mut groups, mut start, mut values) = (Vec::new(), 0, 0);
    for (at, own) in shards.iter().enumerate() {
        if at > start && values + own.claim.sum.values > GROUP_VALUES {
            groups.push(&shards[start..at]);
            (start, values) = (at, 0);
        }
        values += own.claim.sum.values;
    }
    groups.push(&shards[start..]);
    groups
}

fn claim_of(group: &[&Brought]) -> Claim {
    let mut sum = Sum::default();
    group.iter().for_each(|own| sum.add(own.claim.sum));
    Claim {
        first: group
            .iter()
            .map(|own| own.claim.first)
            .min()
            .unwrap_or_default(),
        last: group
            .iter()
            .map(|own| own.claim.last)
            .max()
            .unwrap_or_default(),
        sum,
    }
}

/// The differences of a shard, down to fields of series.
fn differences(
    here: &mut Here<'_>,
    there: &There<'_>,
    brought: &Brought,
) -> Result<Vec<Difference>, Failed> {
    let mut claim = brought.claim;
    let Some(shard) = there.shard(brought) else {
        let sums = |sum| Sums::from([("all points".to_string(), sum)]);
        let own = here.total(&claim)?;
        return Ok(compare(&sums(claim.sum), &sums(own), brought.shard));
    };
    if claim.first < there.window.claimed_since() {
        // Some of its points have expired since it was read.
        claim.first = there.window.claimed_since();
        claim.sum = Sum::default();
        let sums = there.sums(shard, &claim, None)?;
        sums.into_values().for_each(|sum| claim.sum.add(sum));
    }
    if here.total(&claim)? == claim.sum {
        return Ok(Vec::new());
    }
    let mut own = Sums::new();
    here.visit(&claim, "", &mut |line| {
        own.entry(line.measurement).or_default().add(line.sum);
    })?;
    let measurements = compare(&there.sums(shard, &claim, None)?, &own, brought.shard);
    let mut differences = Vec::new();
    for measurement in measurements {
        if differences.len() >= SHOWN {
            break;
        }
        let mut own = Sums::new();
        let more = format!(
            "&by=field&measurement={}",
            encode_parameter(&measurement.what)
        );
        let read = here.visit(&claim, &more, &mut |line| {
            let tags = line
                .tags
                .iter()
                .map(|(key, value)| (key.as_str(), value.as_str()));
            let name = field_name(&line.measurement, tags, &line.field, &line.field_type);
            own.insert(name, line.sum);
        });
        // A measurement can have more series than an answer may have lines.
        match read {
            Ok(()) => {
                let there = there.sums(shard, &claim, Some(&measurement.what))?;
                differences.extend(compare(&there, &own, brought.shard));
            }
            Err(_) => differences.push(measurement),
        }
    }
    differences.truncate(SHOWN);
    Ok(differences)
}

fn compare(there: &Sums, here: &Sums, shard: u64) -> Vec<Difference> {
    let names: BTreeSet<&String> = there.keys().chain(here.keys()).collect();
    let sum_of = |sums: &Sums, name: &String| sums.get(name).copied().unwrap_or_default();
    let names = names.into_iter();
    names
        .filter(|name| sum_of(there, name) != sum_of(here, name))
        .map(|name| Difference {
            shard,
            what: name.clone(),
            values_there: sum_of(there, name).values,
            values_here: sum_of(here, name).values,
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn brought(first: i64, values: u64) -> Brought {
        let line = format!(
            r#"{{"database":"d","policy":"p","shard":1,"bytes":1,"at":0,"seconds":1,
            "first":{first},"last":{first},"values":{values},"sum":"{values:x}"}}"#
        );
        serde_json::from_str(&line).unwrap()
    }

    #[test]
    fn shards_are_summed_up_together_while_that_is_quick() {
        let shards: Vec<Brought> = [1, GROUP_VALUES - 1, 1, GROUP_VALUES * 2, 5]
            .into_iter()
            .zip(0..)
            .map(|(values, first)| brought(first, values))
            .collect();
        let shards: Vec<&Brought> = shards.iter().collect();
        let lengths: Vec<usize> = groups(&shards).iter().map(|group| group.len()).collect();
        assert_eq!(lengths, [2, 1, 1, 1]);
        let claim = claim_of(&shards[..2]);
        assert_eq!(
            (claim.first, claim.last, claim.sum.values),
            (0, 1, GROUP_VALUES)
        );
        assert!(groups(&[]).iter().all(|group| group.is_empty()));
    }

    #[test]
    fn what_differs_is_named() {
        let sum = |values| brought(0, values).claim.sum;
        let there = Sums::from([
            ("a".into(), sum(1)),
            ("b".into(), sum(2)),
            ("c".into(), sum(3)),
        ]);
        let here = Sums::from([
            ("a".into(), sum(1)),
            ("b".into(), sum(1)),
            ("d".into(), sum(4)),
        ]);
        let told: Vec<_> = compare(&there, &here, 7)
            .into_iter()
            .map(|difference| {
                (
                    difference.what,
                    difference.values_there,
                    difference.values_here,
                )
            })
            .collect();
        assert_eq!(
            told,
            [("b".into(), 2, 1), ("c".into(), 3, 0), ("d".into(), 0, 4)]
        );
    }
}
