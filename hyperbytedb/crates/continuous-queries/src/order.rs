//! Dependencies between continuous queries. A query that reads the output of another runs after it, regardless of the
//! order in which they were created.
//!
//! Many queries can write what many others read, so the dependencies are not kept as pairs. A [`Link`] joins all writers
//! of a source with all its readers. The queries are sorted so that writers come before their readers, and within a
//! cycle by age; a query waits for the writers that come before it. One pass in that sequence then answers any question
//! about the writers of all queries.

use std::collections::{BTreeMap, HashMap};

use influxql::ast::{Measurement, MeasurementName};

use super::definition::Definition;
use super::pattern::{Pattern, matches};

/// Which queries wait for which. Queries are indexes in the order of creation.
#[derive(Debug, Default)]
pub struct Order {
    /// All queries, writers before their readers.
    sequence: Vec<usize>,
    links: Vec<Link>,
    /// For each query, the indexes of the links in which it reads.
    reads: Vec<Vec<usize>>,
    /// For each query, the indexes of the links in which it writes.
    writes: Vec<Vec<usize>>,
}

/// Queries that read a source, and the queries that may write to it.
#[derive(Debug)]
pub struct Link {
    pub writers: Vec<usize>,
    pub readers: Vec<usize>,
}

impl Order {
    /// `queries` must be in the order of creation. A cycle is broken in favour of the oldest query, which runs first.
    #[must_use]
    pub fn new(queries: &[&Definition]) -> Self {
        let mut policies: HashMap<_, (Usage<'_>, Usage<'_>)> = HashMap::new();
        for (index, query) in queries.iter().enumerate() {
            let sources = query.sources();
            for source in &sources {
                let (read, _) = policies.entry(policy_key(source)).or_default();
                read.add(index, query, &source.name);
            }
            let Some(target) = query.target() else {
                continue;
            };
            let (_, written) = policies.entry(policy_key(target)).or_default();
            if target.name == MeasurementName::BackReference {
                for source in &sources {
                    written.add(index, query, &source.name);
                }
            } else {
                written.add(index, query, &target.name);
            }
        }
        let links = policies
            .values()
            .flat_map(|(read, written)| links(read, written));
        Self::from_links(queries.len(), links.collect())
    }

    /// The order of `count` queries.
    #[must_use]
    pub fn from_links(count: usize, links: Vec<Link>) -> Self {
        let (mut reads, mut writes) = (vec![Vec::new(); count], vec![Vec::new(); count]);
        for (index, link) in links.iter().enumerate() {
            link.readers
                .iter()
                .for_each(|query| reads[*query].push(index));
            link.writers
                .iter()
                .for_each(|query| writes[*query].push(index));
        }
        let mut order = Self {
            sequence: Vec::new(),
            links,
            reads,
            writes,
        };
        order.sequence = order.sorted();
        order
    }

    /// For each query, the minimum of the values of the queries that it waits for. `values` has an item for each query.
    #[must_use]
    pub fn least_of_writers<T: Ord + Copy>(&self, values: &[Option<T>]) -> Vec<Option<T>> {
        let mut written: Vec<Option<T>> = vec![None; self.links.len()];
        let mut least = vec![None; values.len()];
        for &query in &self.sequence {
            least[query] = self.reads[query]
                .iter()
                .filter_map(|link| written[*link])
                .min();
            for &link in &self.writes[query] {
                written[link] = written[link].into_iter().chain(values[query]).min();
            }
        }
        least
    }

    /// Sorts the strongly connected components topologically by Kosaraju's algorithm, and each of them by age.
    fn sorted(&self) -> Vec<usize> {
        let count = self.reads.len();
        // The nodes of the graph are the queries, followed by the links.
        let forward = |node: usize, nth: usize| match node.checked_sub(count) {
            None => self.writes[node].get(nth).map(|link| count + link),
            Some(link) => self.links[link].readers.get(nth).copied(),
        };
        let backward = |node: usize, nth: usize| match node.checked_sub(count) {
            None => self.reads[node].get(nth).map(|link| count + link),
            Some(link) => self.links[link].writers.get(nth).copied(),
        };
        let mut seen = vec![false; count + self.links.len()];
        let finished = (0..count).flat_map(|query| postorder(query, &mut seen, forward));
        let finished: Vec<usize> = finished.collect();
        seen.fill(false);
        let components = finished.into_iter().rev().flat_map(|node| {
            let mut component = postorder(node, &mut seen, backward);
            component.retain(|node| *node < count);
            component.sort_unstable();
            component
        });
        components.collect()
    }
}

/// The unseen nodes that a depth-first search reaches, each after its successors. `successor` returns the nth of a node.
fn postorder(
    root: usize,
    seen: &mut [bool],
    successor: impl Fn(usize, usize) -> Option<usize>,
) -> Vec<usize> {
    let (mut finished, mut path) = (Vec::new(), Vec::new());
    if !std::mem::replace(&mut seen[root], true) {
        path.push((root, 0));
    }
    while let Some((node, nth)) = path.pop() {
        let Some(next) = successor(node, nth) else {
            finished.push(node);
            continue;
        };
        path.push((node, nth + 1));
        if !std::mem::replace(&mut seen[next], true) {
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

/// The queries that read, or those that write, the measurements of one retention policy.
#[derive(Default)]
struct Usage<'a> {
    by_name: BTreeMap<&'a str, Vec<usize>>,
    by_pattern: BTreeMap<&'a str, (&'a Pattern, Vec<usize>)>,
}

impl<'a> Usage<'a> {
    fn add(&mut self, index: usize, query: &'a Definition, name: &'a MeasurementName) {
        match name {
            MeasurementName::Name(name) => self.by_name.entry(name).or_default().push(index),
            MeasurementName::Regex(text) => {
                if let Some(pattern) = query
                    .patterns()
                    .iter()
                    .find(|pattern| pattern.text == *text)
                {
                    let (_, queries) = self.by_pattern.entry(text).or_insert((pattern, Vec::new()));
                    queries.push(index);
                }
            }
            MeasurementName::BackReference => {}
        }
    }

    fn with_any_pattern(&self) -> Vec<usize> {
        let queries = self.by_pattern.values().flat_map(|(_, queries)| queries);
        queries.copied().collect()
    }

    /// For each pattern, its queries and those of `other` that use a name that it matches.
    fn matching(&self, other: &Usage<'_>) -> Vec<(Vec<usize>, Vec<usize>)> {
        let patterns: Vec<&Pattern> = self
            .by_pattern
            .values()
            .map(|(pattern, _)| *pattern)
            .collect();
        let (names, named): (Vec<&str>, Vec<&Vec<usize>>) = other.by_name.iter().unzip();
        let matched = self.by_pattern.values().zip(matches(&patterns, &names));
        let pairs = matched.map(|((_, queries), names)| {
            let others = names.into_iter().flat_map(|name| named[name]);
            (queries.clone(), others.copied().collect())
        });
        pairs.collect()
    }
}

/// The links within one retention policy.
fn links(read: &Usage<'_>, written: &Usage<'_>) -> Vec<Link> {
    // Any two patterns may match the same name.
    let mut pairs = vec![(written.with_any_pattern(), read.with_any_pattern())];
    pairs.extend(
        read.by_name.iter().filter_map(|(name, readers)| {
            Some((written.by_name.get(name)?.clone(), readers.clone()))
        }),
    );
    pairs.extend(written.matching(read));
    let by_read_pattern = read.matching(written).into_iter();
    pairs.extend(by_read_pattern.map(|(readers, writers)| (writers, readers)));
    pairs.retain(|(writers, readers)| !writers.is_empty() && !readers.is_empty());
    let links = pairs
        .into_iter()
        .map(|(writers, readers)| Link { writers, readers });
    links.collect()
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    fn order_of(queries: &[(&str, &str)]) -> Vec<Vec<usize>> {
        let definitions = queries.iter().map(|(into, from)| {
            let text = format!(
                "CREATE CONTINUOUS QUERY c ON db BEGIN SELECT mean(v) INTO db.{into} FROM db.{from} GROUP BY time(1m) END"
            );
            Definition::parse(&text, 0).unwrap().unwrap()
        });
        let definitions: Vec<Definition> = definitions.collect();
        waits(
            &Order::new(&definitions.iter().collect::<Vec<_>>()),
            queries.len(),
        )
    }

    /// For each query, those that it waits for.
    fn waits(order: &Order, count: usize) -> Vec<Vec<usize>> {
        let mut waits = vec![Vec::new(); count];
        for writer in 0..count {
            let values: Vec<_> = (0..count)
                .map(|query| (query == writer).then_some(writer))
                .collect();
            for (reader, found) in order.least_of_writers(&values).into_iter().enumerate() {
                waits[reader].extend(found);
            }
        }
        waits
    }

    proptest! {
        /// The model has every pair of a writer and a reader, and finds cycles by the transitive closure.
        #[test]
        fn a_query_waits_for_all_writers_but_younger_ones_in_a_cycle(
            pairs in vec((vec(0..8_usize, 0..3), vec(0..8_usize, 0..3)), 0..8),
        ) {
            let feeds = |from, to| pairs.iter().any(|(writers, readers)| writers.contains(&from) && readers.contains(&to));
            let mut reaches: Vec<Vec<bool>> = (0..8).map(|from| (0..8).map(|to| feeds(from, to)).collect()).collect();
            for (via, from, to) in (0..512).map(|n| (n / 64, n / 8 % 8, n % 8)) {
                reaches[from][to] |= reaches[from][via] && reaches[via][to];
            }
            let expected: Vec<Vec<usize>> = (0..8)
                .map(|to| (0..8).filter(|from| feeds(*from, to) && (*from < to || !reaches[to][*from])).collect())
                .collect();
            let links = pairs.iter().cloned().map(|(writers, readers)| Link { writers, readers });
            prop_assert_eq!(waits(&Order::from_links(8, links.collect()), 8), expected);
        }
    }

    #[test]
    fn links_grow_linearly_when_every_query_may_read_every_other() {
        let definitions = (0..200).map(|number| {
            let text = format!(
                "CREATE CONTINUOUS QUERY c ON db BEGIN SELECT mean(v) INTO db.a.:MEASUREMENT FROM db.a./^m{number}_/ GROUP BY time(1m) END"
            );
            Definition::parse(&text, 0).unwrap().unwrap()
        });
        let definitions: Vec<Definition> = definitions.collect();
        let order = Order::new(&definitions.iter().collect::<Vec<_>>());
        let members = order
            .links
            .iter()
            .map(|link| link.writers.len() + link.readers.len());
        assert_eq!(members.sum::<usize>(), 400);
        assert_eq!(order.sequence, (0..200).collect::<Vec<_>>());
    }

    #[test]
    fn a_query_waits_for_those_that_write_what_it_reads() {
        let chain = [("a.m1", "a.raw"), ("a.h1", "a.m1"), ("a.d1", "a.h1")];
        assert_eq!(order_of(&chain), [vec![], vec![0], vec![1]]);
        // The first query was dropped and created again.
        let chain = [("a.h1", "a.m1"), ("a.m1", "a.raw")];
        assert_eq!(order_of(&chain), [vec![1], vec![]]);
        let other_policy = [("a.m1", "a.raw"), ("a.h1", "b.m1")];
        assert!(order_of(&other_policy).iter().all(Vec::is_empty));
    }

    #[test]
    fn patterns_and_back_references_are_followed() {
        let queries = [
            ("b.:MEASUREMENT", "a./^cpu/"),
            ("c.cpu_all", "b./cpu/"),
            ("c.disk", "b.disk"),
            ("c.cpu1", "b.cpu1"),
        ];
        assert_eq!(order_of(&queries), [vec![], vec![0], vec![], vec![0]]);
    }

    #[test]
    fn nobody_waits_in_a_circle() {
        let itself = [("a.m", "a.m")];
        assert!(order_of(&itself)[0].is_empty());
        let circle = [("a.x", "a.z"), ("a.y", "a.x"), ("a.z", "a.y")];
        assert_eq!(order_of(&circle), [vec![], vec![0], vec![1]]);
    }
}
