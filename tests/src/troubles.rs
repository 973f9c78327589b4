//! Checks the shipped alerts against real troubles: each must fire during its trouble, and end after the remedy.
//!
//! Each trouble gets an installation of its own, and one more installation stays healthy. One Prometheus watches them
//! all, under the same instance names.

use crate::prometheus::Targets;
use crate::{Prometheus, wait};

/// The namespace of the installation that stays healthy.
const TWIN: &str = "twin";

/// A node or a cluster, with its clients.
pub trait Installation {
    fn targets(&self) -> Targets;

    /// Does what happens again and again, such as a client's write.
    fn work(&mut self);
}

/// One row of a table of troubles.
pub struct Trouble<I> {
    pub name: &'static str,
    /// The alerts that it must raise.
    pub rules: &'static [&'static str],
    /// Starts a healthy installation.
    pub start: fn() -> I,
    pub cause: fn(&mut I),
    pub remedy: fn(&mut I),
}

/// Causes all troubles at once, and then applies all remedies. The healthy twin starts like the first of them.
pub fn check_troubles<I: Installation>(troubles: &[Trouble<I>]) {
    let mut installations: Vec<I> = troubles.iter().map(|trouble| (trouble.start)()).collect();
    installations.push((troubles[0].start)());

    let namespaces = troubles.iter().map(|trouble| trouble.name).chain([TWIN]);
    let targets: Vec<_> = namespaces
        .zip(installations.iter().map(I::targets))
        .collect();
    let prometheus = Prometheus::with_alerts_for(&targets);
    work_until(
        &prometheus,
        &mut installations,
        conditions(troubles, is_quiet),
    );

    for (trouble, installation) in troubles.iter().zip(&mut installations) {
        (trouble.cause)(installation);
    }
    work_until(&prometheus, &mut installations, conditions(troubles, fires));

    for (trouble, installation) in troubles.iter().zip(&mut installations) {
        (trouble.remedy)(installation);
    }
    work_until(
        &prometheus,
        &mut installations,
        conditions(troubles, is_quiet),
    );
}

/// One query for each rule of each trouble.
fn conditions<I>(troubles: &[Trouble<I>], query: fn(&str, &str) -> String) -> Vec<String> {
    troubles
        .iter()
        .flat_map(|trouble| {
            trouble
                .rules
                .iter()
                .map(move |rule| query(trouble.name, rule))
        })
        .collect()
}

/// `rule` is a regular expression. A failed scrape also ends an alert, so the last ones must have succeeded.
fn is_quiet(namespace: &str, rule: &str) -> String {
    format!(
        "min(sum_over_time(up{{namespace='{namespace}'}}[4s])) >= 3 \
         unless on () ALERTS{{namespace='{namespace}', alertname=~'{rule}'}}"
    )
}

fn fires(namespace: &str, rule: &str) -> String {
    let twin_is_quiet = is_quiet(TWIN, ".+");
    format!(
        "ALERTS{{namespace='{namespace}', alertname='{rule}', alertstate='firing'}} and on () ({twin_is_quiet})"
    )
}

/// Lets the installations work once for each round of scrapes, until each query has had a sample.
fn work_until<I: Installation>(
    prometheus: &Prometheus,
    installations: &mut [I],
    mut queries: Vec<String>,
) {
    let outcome = wait::within(wait::DEADLINE, || {
        installations.iter_mut().for_each(I::work);
        prometheus.wait_for_new_scrapes();

        queries.retain(|query| prometheus.sample(query).is_none());
        queries.is_empty().then_some(())
    });
    assert!(outcome.is_some(), "never true: {queries:#?}");
}
