//! Reading and writing templates, and converting InfluxDB's views.

// Clippy allows `unwrap` in tests, but not in their helpers.
#![allow(clippy::unwrap_used)]

mod export_rules;
mod round_trip;
mod templates;
mod views;

use std::collections::BTreeMap;

use dashboards::{Dashboard, Template, TemplateError, gather_dashboards};

fn parse(text: &str) -> Result<Template, TemplateError> {
    Template::parse(text, &BTreeMap::new())
}

fn read_dashboards(text: &str) -> Result<Vec<Dashboard>, TemplateError> {
    gather_dashboards(&parse(text)?, &[])
}
