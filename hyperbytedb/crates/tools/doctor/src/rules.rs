//! Rules for harmless differences, where HyperbyteDB deviates from InfluxDB on purpose.
//!
//! Each rule has a row in `docs/reference/compatibility.md`, with the rule's ID as its anchor; a test keeps the two in sync.
//! Some rows have no rule, because they cannot be recognized from a single response. These cover the later effects of
//! continuous queries and subscriptions, and the state after a `DELETE`, which just looks like missing points.

mod http;
mod select;
mod show;

use serde::Serialize;

use crate::difference::Difference;
use crate::verdict::Exchange;
pub(crate) use show::SERIES_OF_OTHER_POLICIES;

/// A rule that recognizes one harmless difference.
#[derive(Debug, Serialize)]
pub struct HarmlessRule {
    /// The anchor of its row in `docs/reference/compatibility.md`.
    pub id: &'static str,
    #[serde(rename = "sentence")]
    pub description: &'static str,
    #[serde(skip)]
    explains: fn(&Exchange, &Difference) -> bool,
}

impl PartialEq for HarmlessRule {
    fn eq(&self, other: &Self) -> bool {
        self.id == other.id
    }
}

impl HarmlessRule {
    /// The page that describes the difference.
    #[must_use]
    pub fn link(&self) -> String {
        format!("docs/reference/compatibility.md#{}", self.id)
    }
}

impl HarmlessRule {
    /// Returns true if the rule holds only when several series have points with equal timestamps. The caller verifies
    /// this with a query that is grouped by series.
    #[must_use]
    pub fn assumes_ties(&self) -> bool {
        ["points-of-one-time", "first-last-of-one-time"].contains(&self.id)
    }

    /// Returns true if the difference can leave a complete node without any row, as a quiet sensor has no tag value in
    /// the last hour. With every other rule, such a result means that the node lacks points.
    fn can_empty_a_result(&self) -> bool {
        ["names-of-a-time", "names-of-a-policy"].contains(&self.id)
    }
}

/// All rules.
pub fn rules() -> impl Iterator<Item = &'static HarmlessRule> {
    select::RULES.iter().chain(show::RULES).chain(http::RULES)
}

/// The first rule that explains a difference.
#[must_use]
pub fn explain(exchange: &Exchange, difference: &Difference) -> Option<&'static HarmlessRule> {
    rules()
        .filter(|rule| !difference.lacks_all_rows || rule.can_empty_a_result())
        .find(|rule| (rule.explains)(exchange, difference))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn rule_ids_match_compatibility_page_anchors() {
        let page = include_str!("../../../../../docs/reference/compatibility.md");
        let anchors = page.split("<a id=\"").skip(1);
        let anchors: Vec<&str> = anchors.filter_map(|rest| rest.split('"').next()).collect();
        let ids: Vec<&str> = rules().map(|rule| rule.id).collect();
        let to_set = |names: &[&'static str]| names.iter().copied().collect::<BTreeSet<&str>>();
        assert_eq!(to_set(&ids), to_set(&anchors));
        assert_eq!((to_set(&ids).len(), anchors.len()), (ids.len(), ids.len()));
    }
}
