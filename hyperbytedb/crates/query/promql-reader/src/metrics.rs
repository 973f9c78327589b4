//! The names and labels that fields and series have in PromQL. The names are those that Telegraf gives them.

use points::special::{STALE_MARKER, VALUE_FIELD};
use promql::{FIELD_LABEL, Labels, NAME_LABEL};
use storage::tag_pairs;

// The evaluator knows no storage, so it has a stale marker of its own.
const _: () = assert!(promql::STALE.to_bits() == STALE_MARKER.to_bits());

/// Telegraf stores what it scrapes from Prometheus' exporters as the fields of this measurement.
const UNPREFIXED_MEASUREMENT: &str = "prometheus";

pub fn metric_name(measurement: &str, field: &str) -> String {
    if field == VALUE_FIELD {
        measurement.to_string()
    } else if measurement == UNPREFIXED_MEASUREMENT {
        field.to_string()
    } else {
        format!("{measurement}_{field}")
    }
}

/// Each measurement that may have a metric of this name, with the field that it would be.
pub fn possible_sources(metric: &str) -> Vec<(&str, &str)> {
    let splits = metric
        .match_indices('_')
        .map(|(index, _)| (&metric[..index], &metric[index + 1..]));

    splits
        .chain([(metric, VALUE_FIELD), (UNPREFIXED_MEASUREMENT, metric)])
        .filter(|(measurement, field)| metric_name(measurement, field) == metric)
        .collect()
}

/// Returns false for a tag that is no label. Remote write stores the name as a tag, which a rename would leave behind.
pub fn is_label(tag: &str) -> bool {
    tag != NAME_LABEL && tag != FIELD_LABEL
}

/// The labels of a metric in the series with this key.
pub fn series_labels(metric: &str, key: &[u8]) -> Labels {
    let mut labels = Labels::with_capacity(key.len() + NAME_LABEL.len() + metric.len() + 2);
    let mut name = Some(metric);

    for (tag, value) in tag_pairs(key).filter(|(tag, _)| is_label(tag)) {
        if let Some(name) = name.take_if(|_| *tag > *NAME_LABEL) {
            labels.push(NAME_LABEL, name);
        }
        labels.push(&tag, &value);
    }
    labels.push(NAME_LABEL, name.unwrap_or_default());
    labels
}
