//! Decides which node may run continuous queries. A node that lacks points would store incomplete results for good.

use proto::v1::Introduction;

use super::introduction::address_of;

/// Whether another node has undelivered entries for `node` that have waited for long.
fn is_behind(one: &Introduction, told: &[Introduction]) -> bool {
    let address = address_of(one);
    let mut behind = told.iter().flat_map(|other| &other.behind);
    behind.any(|behind| *behind == address)
}

/// Whether a node has everything that the others report.
#[must_use]
pub fn has_all(one: &Introduction, told: &[Introduction]) -> bool {
    one.is_whole && !is_behind(one, told)
}

/// Whether this node may run continuous queries. It waits for entries that are on their way. If all nodes lack entries
/// that may never arrive, one of them runs the queries anyway.
#[must_use]
pub fn is_fit(own: &Introduction, others: &[Introduction]) -> bool {
    let has_better = others.iter().any(|other| other.is_whole);
    (own.is_whole || !has_better) && !is_behind(own, others)
}

/// Whether another node has entries that this node lacks.
#[must_use]
pub fn has_better(own: &Introduction, others: &[Introduction]) -> bool {
    let is_better =
        |other: &Introduction| has_all(other, others) && !own.behind.contains(&address_of(other));
    !has_all(own, others) && others.iter().any(is_better)
}

#[cfg(test)]
mod tests {
    use proto::v1::Sender;

    use super::*;

    fn node(address: &str, is_whole: bool, behind: &[&str]) -> Introduction {
        Introduction {
            sender: Some(Sender {
                cluster_addr: address.into(),
                ..Sender::default()
            }),
            is_whole,
            behind: behind.iter().map(ToString::to_string).collect(),
            ..Introduction::default()
        }
    }

    #[test]
    fn a_node_that_still_gets_entries_waits_for_them() {
        let own = node("a", true, &[]);
        let (idle, brings) = (node("b", true, &[]), node("c", true, &["a", "x"]));
        assert!(is_fit(&own, std::slice::from_ref(&idle)));
        assert!(!is_fit(&own, &[idle.clone(), brings.clone()]));
        assert!(has_better(&own, &[idle, brings.clone()]));
        assert!(has_better(&own, std::slice::from_ref(&brings)));
        // Each node lacks entries that the other one has, so neither is better.
        let both = node("a", true, &["c"]);
        assert!(!has_better(&both, std::slice::from_ref(&brings)));
        assert!(!is_fit(&both, &[brings]));
    }

    #[test]
    fn where_all_lack_what_may_never_come_one_does_it_all_the_same() {
        let own = node("a", false, &[]);
        assert!(is_fit(&own, &[node("b", false, &[])]));
        assert!(!has_better(&own, &[node("b", false, &[])]));
        assert!(!is_fit(&own, &[node("b", true, &[])]));
        assert!(has_better(&own, &[node("b", true, &[])]));
    }
}
