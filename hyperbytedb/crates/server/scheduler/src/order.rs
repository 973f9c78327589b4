//! Dependencies between jobs. A job that reads the output of another runs after it, regardless of the
//! order in which they were created.
//!
//! Storing every writer-reader pair would take quadratic space, because many jobs can write to a source that many
//! others read. Instead, one [`DependencyLink`] connects all writers of a source with all of its readers.
//!
//! The jobs are sorted so that writers come before their readers, and jobs that form a cycle are sorted by age.
//! A job waits only for the writers that precede it in this order. A single pass in this order can therefore compute
//! an aggregate over the writers of every job.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use influxql::ast::{Measurement, MeasurementName};

use super::job::PendingWork;
use super::pattern::{MeasurementPattern, match_all};

/// The measurements that a job reads and writes.
pub struct TableUsage<'a> {
    pub reads: Vec<&'a Measurement>,
    pub writes: Vec<&'a Measurement>,
    /// The regular expressions among `reads`.
    pub patterns: &'a [MeasurementPattern],
}

/// The dependencies between jobs. A job is identified by its index in creation order.
#[derive(Debug, Default)]
pub struct DependencyOrder {
    /// All jobs, writers before their readers.
    sorted_jobs: Vec<usize>,
    links: Vec<DependencyLink>,
    /// For each job, the indexes of the links in which it is a reader.
    read_links: Vec<Vec<usize>>,
    /// For each job, the indexes of the links in which it is a writer.
    write_links: Vec<Vec<usize>>,
    /// True if a job waits for all its writers, not only for those that precede it. This is for jobs that wait only for
    /// runs that were due earlier, and so cannot deadlock.
    pub keeps_cycles: bool,
}

/// The jobs that read a source, and the jobs that may write to it.
#[derive(Debug)]
pub struct DependencyLink {
    pub writers: Vec<usize>,
    pub readers: Vec<usize>,
}

impl DependencyOrder {
    /// `jobs` must be in the order of creation. A cycle is broken in favour of the oldest job, which runs first.
    #[must_use]
    pub fn new(jobs: &[TableUsage<'_>]) -> Self {
        let mut policies: HashMap<_, (PolicyUsage<'_>, PolicyUsage<'_>)> = HashMap::new();
        for (index, job) in jobs.iter().enumerate() {
            for source in &job.reads {
                let (read_usage, _) = policies.entry(policy_key(source)).or_default();
                read_usage.add(index, job, &source.name);
            }
            for target in &job.writes {
                let (_, write_usage) = policies.entry(policy_key(target)).or_default();
                if target.name == MeasurementName::BackReference {
                    for source in &job.reads {
                        write_usage.add(index, job, &source.name);
                    }
                } else {
                    write_usage.add(index, job, &target.name);
                }
            }
        }
        let links = policies
            .values()
            .flat_map(|(read_usage, write_usage)| policy_links(read_usage, write_usage));
        Self::from_links(jobs.len(), links.collect())
    }

    /// Builds the order of `count` jobs from their links.
    #[must_use]
    pub fn from_links(count: usize, links: Vec<DependencyLink>) -> Self {
        let mut read_links = vec![Vec::new(); count];
        let mut write_links = vec![Vec::new(); count];
        for (index, link) in links.iter().enumerate() {
            link.readers
                .iter()
                .for_each(|job| read_links[*job].push(index));
            link.writers
                .iter()
                .for_each(|job| write_links[*job].push(index));
        }
        let mut order = Self {
            sorted_jobs: Vec::new(),
            links,
            read_links,
            write_links,
            keeps_cycles: false,
        };
        order.sorted_jobs = order.topological_order();
        order
    }

    /// Takes one value per job. Returns, for each job, the minimum of the values of the writers that it waits for.
    #[must_use]
    pub fn min_over_writers<T: Ord + Copy>(&self, values: &[Option<T>]) -> Vec<Option<T>> {
        self.min_over(values, self.keeps_cycles)
    }

    /// For each job, whether a writer is busy that precedes it. No job waits for itself in this way, even in a cycle.
    #[must_use]
    pub fn has_busy_writer(&self, are_busy: impl Iterator<Item = bool>) -> Vec<bool> {
        let values: Vec<Option<()>> = are_busy.map(|is_busy| is_busy.then_some(())).collect();
        self.min_over(&values, false)
            .iter()
            .map(Option::is_some)
            .collect()
    }

    fn min_over<T: Ord + Copy>(&self, values: &[Option<T>], keeps_cycles: bool) -> Vec<Option<T>> {
        let mut link_minimums: Vec<Option<T>> = vec![None; self.links.len()];
        if keeps_cycles {
            for (link, minimum) in self.links.iter().zip(&mut link_minimums) {
                *minimum = link.writers.iter().filter_map(|job| values[*job]).min();
            }
        }
        let mut minimums = vec![None; values.len()];
        for &job in &self.sorted_jobs {
            minimums[job] = self.read_links[job]
                .iter()
                .filter_map(|link| link_minimums[*link])
                .min();
            for &link in &self.write_links[job] {
                link_minimums[link] = link_minimums[link].into_iter().chain(values[job]).min();
            }
        }
        minimums
    }

    /// For each job, the due time from which its runs must wait for those of its writers.
    #[must_use]
    pub fn wait_times(&self, jobs: &[PendingWork]) -> Vec<Option<i64>> {
        let ranges = || jobs.iter().map(|job| job.blocks_readers.as_ref());
        // Only the range of a running job ends before `i64::MAX`, so there are few different ends.
        let ends: BTreeSet<i64> = ranges().flatten().map(|range| range.end).collect();
        let mut wait_times = vec![None; jobs.len()];
        for end in ends {
            let starts = ranges().map(|range| {
                range
                    .filter(|range| range.end == end)
                    .map(|range| range.start)
            });
            let starts = self.min_over_writers(&starts.collect::<Vec<_>>());
            for ((job, wait_from), start) in jobs.iter().zip(&mut wait_times).zip(starts) {
                if job.due_ns.is_none_or(|due_ns| due_ns < end) {
                    *wait_from = start.into_iter().chain(*wait_from).min();
                }
            }
        }
        wait_times
    }

    /// Sorts the strongly connected components topologically, using Kosaraju's algorithm. Within a component, the
    /// oldest job comes first.
    fn topological_order(&self) -> Vec<usize> {
        let count = self.read_links.len();
        // The nodes of the graph are the jobs, followed by the links.
        let forward = |node: usize, nth: usize| match node.checked_sub(count) {
            None => self.write_links[node].get(nth).map(|link| count + link),
            Some(link) => self.links[link].readers.get(nth).copied(),
        };
        let backward = |node: usize, nth: usize| match node.checked_sub(count) {
            None => self.read_links[node].get(nth).map(|link| count + link),
            Some(link) => self.links[link].writers.get(nth).copied(),
        };
        let mut visited = vec![false; count + self.links.len()];
        let finished = (0..count).flat_map(|job| postorder(job, &mut visited, forward));
        let finished: Vec<usize> = finished.collect();
        visited.fill(false);
        let components = finished.into_iter().rev().flat_map(|node| {
            let mut component = postorder(node, &mut visited, backward);
            component.retain(|node| *node < count);
            component.sort_unstable();
            component
        });
        components.collect()
    }
}

/// Returns the unvisited nodes reachable from `root`, in postorder. `successor` returns a node's nth successor.
fn postorder(
    root: usize,
    visited: &mut [bool],
    successor: impl Fn(usize, usize) -> Option<usize>,
) -> Vec<usize> {
    let mut finished = Vec::new();
    let mut path = Vec::new();
    if !std::mem::replace(&mut visited[root], true) {
        path.push((root, 0));
    }
    while let Some((node, nth)) = path.pop() {
        let Some(next) = successor(node, nth) else {
            finished.push(node);
            continue;
        };
        path.push((node, nth + 1));
        if !std::mem::replace(&mut visited[next], true) {
            path.push((next, 0));
        }
    }
    finished
}

/// The database and the retention policy of a measurement.
fn policy_key(measurement: &Measurement) -> (Option<&str>, Option<&str>) {
    let policy = measurement.retention_policy.as_deref();
    (measurement.database.as_deref(), policy)
}

/// The jobs that use the measurements of one retention policy, either as readers or as writers.
#[derive(Default)]
struct PolicyUsage<'a> {
    by_name: BTreeMap<&'a str, Vec<usize>>,
    by_pattern: BTreeMap<&'a str, (&'a MeasurementPattern, Vec<usize>)>,
}

impl<'a> PolicyUsage<'a> {
    fn add(&mut self, index: usize, job: &TableUsage<'a>, name: &'a MeasurementName) {
        match name {
            MeasurementName::Name(name) => self.by_name.entry(name).or_default().push(index),
            MeasurementName::Regex(text) => {
                if let Some(pattern) = job.patterns.iter().find(|pattern| pattern.text == *text) {
                    let (_, jobs) = self.by_pattern.entry(text).or_insert((pattern, Vec::new()));
                    jobs.push(index);
                }
            }
            MeasurementName::BackReference => {}
        }
    }

    fn pattern_jobs(&self) -> Vec<usize> {
        let jobs = self.by_pattern.values().flat_map(|(_, jobs)| jobs);
        jobs.copied().collect()
    }

    /// Returns a pair for each pattern: the jobs that use the pattern, and the jobs in `other` that use a
    /// measurement name that it matches.
    fn match_patterns(&self, other: &PolicyUsage<'_>) -> Vec<(Vec<usize>, Vec<usize>)> {
        let patterns: Vec<&MeasurementPattern> = self
            .by_pattern
            .values()
            .map(|(pattern, _)| *pattern)
            .collect();
        let (names, jobs_by_name): (Vec<&str>, Vec<&Vec<usize>>) = other.by_name.iter().unzip();
        let matched = self.by_pattern.values().zip(match_all(&patterns, &names));
        let pairs = matched.map(|((_, jobs), names)| {
            let other_jobs = names.into_iter().flat_map(|name| jobs_by_name[name]);
            (jobs.clone(), other_jobs.copied().collect())
        });
        pairs.collect()
    }
}

/// The links within one retention policy.
fn policy_links(
    read_usage: &PolicyUsage<'_>,
    write_usage: &PolicyUsage<'_>,
) -> Vec<DependencyLink> {
    // Assume that every write pattern overlaps with every read pattern, since any two may match the same name.
    let mut pairs = vec![(write_usage.pattern_jobs(), read_usage.pattern_jobs())];
    pairs.extend(read_usage.by_name.iter().filter_map(|(name, readers)| {
        Some((write_usage.by_name.get(name)?.clone(), readers.clone()))
    }));
    pairs.extend(write_usage.match_patterns(read_usage));
    let by_read_pattern = read_usage.match_patterns(write_usage).into_iter();
    pairs.extend(by_read_pattern.map(|(readers, writers)| (writers, readers)));
    pairs.retain(|(writers, readers)| !writers.is_empty() && !readers.is_empty());
    let links = pairs
        .into_iter()
        .map(|(writers, readers)| DependencyLink { writers, readers });
    links.collect()
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;
    use crate::queries::definition::QueryDefinition;

    fn dependencies(queries: &[(&str, &str)]) -> Vec<Vec<usize>> {
        let definitions = queries.iter().map(|(into, from)| {
            let text = format!(
                "CREATE CONTINUOUS QUERY c ON db BEGIN SELECT mean(v) INTO db.{into} FROM db.{from} GROUP BY time(1m) END"
            );
            QueryDefinition::parse(&text, 0).unwrap().unwrap()
        });
        let definitions: Vec<QueryDefinition> = definitions.collect();
        direct_dependencies(
            &DependencyOrder::new(
                &definitions
                    .iter()
                    .map(QueryDefinition::usage)
                    .collect::<Vec<_>>(),
            ),
            queries.len(),
        )
    }

    #[test]
    fn job_waits_for_a_running_writer_only_if_it_was_due_when_that_began() {
        // Both read and write the same bucket.
        let (writers, readers) = (vec![0, 1], vec![0, 1]);
        let mut order = DependencyOrder::from_links(2, vec![DependencyLink { writers, readers }]);
        order.keeps_cycles = true;
        let job = |due: i64, running_since| PendingWork {
            due_ns: Some(due),
            blocks_readers: Some(due + 1..running_since),
        };
        for (running_since, wait_from) in [(i64::MAX, 11), (100, 11), (10, 61)] {
            let wait_times = order.wait_times(&[job(60, i64::MAX), job(10, running_since)]);
            assert_eq!(wait_times[0], Some(wait_from));
            assert!(wait_times[1] > Some(10));
        }
    }

    /// For each query, the queries that it waits for.
    fn direct_dependencies(order: &DependencyOrder, count: usize) -> Vec<Vec<usize>> {
        let mut dependencies = vec![Vec::new(); count];
        for writer in 0..count {
            let values: Vec<_> = (0..count)
                .map(|query| (query == writer).then_some(writer))
                .collect();
            for (reader, awaited) in order.min_over_writers(&values).into_iter().enumerate() {
                dependencies[reader].extend(awaited);
            }
        }
        dependencies
    }

    proptest! {
        /// The model stores every writer-reader pair and finds cycles through the transitive closure.
        #[test]
        fn query_depends_on_writers_of_its_sources_except_newer_ones_in_a_cycle(
            pairs in vec((vec(0..8_usize, 0..3), vec(0..8_usize, 0..3)), 0..8),
        ) {
            let has_edge = |from, to| pairs.iter().any(|(writers, readers)| writers.contains(&from) && readers.contains(&to));
            let mut reaches: Vec<Vec<bool>> = (0..8).map(|from| (0..8).map(|to| has_edge(from, to)).collect()).collect();
            for (via, from, to) in (0..512).map(|n| (n / 64, n / 8 % 8, n % 8)) {
                reaches[from][to] |= reaches[from][via] && reaches[via][to];
            }
            let expected: Vec<Vec<usize>> = (0..8)
                .map(|to| (0..8).filter(|from| has_edge(*from, to) && (*from < to || !reaches[to][*from])).collect())
                .collect();
            let links = pairs.iter().cloned().map(|(writers, readers)| DependencyLink { writers, readers });
            prop_assert_eq!(direct_dependencies(&DependencyOrder::from_links(8, links.collect()), 8), expected);
        }
    }

    #[test]
    fn number_of_links_grows_linearly_when_patterns_overlap() {
        let definitions = (0..200).map(|number| {
            let text = format!(
                "CREATE CONTINUOUS QUERY c ON db BEGIN SELECT mean(v) INTO db.a.:MEASUREMENT FROM db.a./^m{number}_/ GROUP BY time(1m) END"
            );
            QueryDefinition::parse(&text, 0).unwrap().unwrap()
        });
        let definitions: Vec<QueryDefinition> = definitions.collect();
        let order = DependencyOrder::new(
            &definitions
                .iter()
                .map(QueryDefinition::usage)
                .collect::<Vec<_>>(),
        );
        let link_sizes = order
            .links
            .iter()
            .map(|link| link.writers.len() + link.readers.len());
        assert_eq!(link_sizes.sum::<usize>(), 400);
        assert_eq!(order.sorted_jobs, (0..200).collect::<Vec<_>>());
    }

    #[test]
    fn query_depends_on_the_query_that_writes_its_source() {
        let chain = [("a.m1", "a.raw"), ("a.h1", "a.m1"), ("a.d1", "a.h1")];
        assert_eq!(dependencies(&chain), [vec![], vec![0], vec![1]]);
        // The first query was dropped and created again.
        let chain = [("a.h1", "a.m1"), ("a.m1", "a.raw")];
        assert_eq!(dependencies(&chain), [vec![1], vec![]]);
        let other_policy = [("a.m1", "a.raw"), ("a.h1", "b.m1")];
        assert!(dependencies(&other_policy).iter().all(Vec::is_empty));
    }

    #[test]
    fn dependencies_follow_patterns_and_back_references() {
        let queries = [
            ("b.:MEASUREMENT", "a./^cpu/"),
            ("c.cpu_all", "b./cpu/"),
            ("c.disk", "b.disk"),
            ("c.cpu1", "b.cpu1"),
        ];
        assert_eq!(dependencies(&queries), [vec![], vec![0], vec![], vec![0]]);
    }

    #[test]
    fn oldest_query_in_a_cycle_goes_first() {
        let self_reference = [("a.m", "a.m")];
        assert!(dependencies(&self_reference)[0].is_empty());
        let cycle = [("a.x", "a.z"), ("a.y", "a.x"), ("a.z", "a.y")];
        assert_eq!(dependencies(&cycle), [vec![], vec![0], vec![1]]);
    }
}
