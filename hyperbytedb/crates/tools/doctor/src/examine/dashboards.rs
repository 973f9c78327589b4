//! Replays the queries of dashboards for the last hour, day and week.
//!
//! A dashboard names a data source, but only Grafana knows which database that data source reads. Each query is
//! therefore sent to a database that contains its measurement. If there are several, the one that contains most of the
//! dashboard's measurements is preferred.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap, HashSet};

use influxql::parse_query;

use super::check::QueryCheck;
use super::schema::{Schema, source_measurements};
use super::{Examination, ExamineError, ExamineOptions, Stage};
use crate::dashboard::{Dashboard, Panel, VariableScope, extract_options, review_flux};
use crate::request::Request;
use crate::skipped::SkippedInput;

/// The time ranges, with their lengths in milliseconds.
const RANGES: [(&str, i64); 3] = [
    ("1 h", 3_600_000),
    ("24 h", 86_400_000),
    ("7 d", 604_800_000),
];

/// The queries of one dashboard.
#[derive(Default)]
struct DashboardPlan {
    title: String,
    /// The default for queries whose measurement does not identify a single database.
    database: String,
    checks: Vec<QueryCheck>,
    skipped: Vec<SkippedInput>,
    /// The names and texts of the queries added so far, so that a query without a time range is sent only once.
    seen: HashSet<(String, String)>,
    /// The results of the variables' queries, by their text.
    options: HashMap<String, Vec<String>>,
}

impl DashboardPlan {
    /// Adds a query of a panel or a variable. Returns its request, unless it had to be skipped.
    fn add(
        &mut self,
        schema: &Schema,
        name: &str,
        range: &str,
        query: &str,
        scope: &VariableScope,
    ) -> Option<Request> {
        let text = match scope.interpolate(query) {
            Ok(text) => text,
            Err(error) => {
                self.skip(SkippedInput::new(name, query, error));
                return None;
            }
        };
        let candidates = databases_for(schema, &text);
        let database = match candidates.first() {
            Some(fallback) if !candidates.contains(&&*self.database) => *fallback,
            _ => self.database.as_str(),
        };
        let request = Request::query(database, "ms", &text);
        if self.seen.insert((name.to_string(), text)) {
            let name = format!("{} / {name} ({range})", self.title);
            self.checks.push(QueryCheck {
                impact: "The dashboard would show something different.".to_string(),
                ..QueryCheck::new(Stage::Dashboards, name, request.clone())
            });
        }
        Some(request)
    }

    fn skip(&mut self, skipped: SkippedInput) {
        if self
            .seen
            .insert((skipped.name.clone(), skipped.query.clone()))
        {
            let name = format!("{} / {}", self.title, skipped.name);
            self.skipped.push(SkippedInput { name, ..skipped });
        }
    }
}

impl Examination<'_> {
    pub(super) fn check_dashboards(
        &mut self,
        options: &ExamineOptions,
    ) -> Result<(), ExamineError> {
        let Some(dashboards) = &options.dashboards else {
            return Ok(());
        };
        let start_index = self.findings.len();
        for skipped in &dashboards.skipped {
            self.skip(Stage::Dashboards, skipped.clone());
        }
        let mut unrelated_count = 0;
        let mut empty_dashboard_count = 0;
        for dashboard in &dashboards.dashboards {
            if self.servers.environment.is_cancelled() {
                break;
            }
            let panels = dashboards.panels(dashboard);
            unrelated_count += panels
                .iter()
                .map(|panel| panel.unrelated_count)
                .sum::<usize>();
            empty_dashboard_count += usize::from(!self.check_dashboard(dashboard, &panels)?);
        }
        // The likely cause is a wrong guess of the database or of a variable, which leaves the dashboard untested.
        if empty_dashboard_count > 0 {
            self.coverage_gaps.push(format!(
                "{empty_dashboard_count} of the dashboards returned no data (see the notes)"
            ));
        }
        if unrelated_count > 0 {
            self.notes.push(format!(
                "dashboards: queries for data sources other than InfluxDB are not replayed ({unrelated_count})"
            ));
        }
        if empty_dashboard_count == 0 {
            self.require_comparison(start_index, "no query of a dashboard was compared");
        }
        Ok(())
    }

    /// Returns false if the dashboard has queries for InfluxDB and none of its panels could be compared.
    fn check_dashboard(
        &mut self,
        dashboard: &Dashboard,
        panels: &[Panel],
    ) -> Result<bool, ExamineError> {
        let end = self.cutoff / 1_000_000;
        let mut plan = DashboardPlan {
            title: dashboard.title.clone(),
            database: main_database(&self.schema, dashboard, panels, end),
            ..DashboardPlan::default()
        };

        let mut variable_checks = Vec::new();
        let mut panel_checks = Vec::new();
        for (range, length) in RANGES {
            let scope = dashboard.scope(end - length, end);
            let scope = self.bind_variables(dashboard, scope, range, &mut plan)?;
            variable_checks.append(&mut plan.checks);
            for panel in panels {
                let scope = scope.for_panel(panel);
                for query in &panel.queries {
                    plan.add(&self.schema, &panel.title, range, query, &scope);
                }
                for script in &panel.flux_scripts {
                    plan.skip(review_flux(&panel.title, script, &scope));
                }
                for skipped in &panel.skipped {
                    plan.skip(skipped.clone());
                }
            }
            panel_checks.append(&mut plan.checks);
        }

        for skipped in plan.skipped {
            self.skip(Stage::Dashboards, skipped);
        }

        self.replay(variable_checks)?;
        let start_index = self.findings.len();
        self.replay(panel_checks)?;

        let has_data = self.findings.len() == start_index || self.has_compared_since(start_index);
        if !has_data {
            let title = &dashboard.title;
            self.notes
                .push(format!("no panel of the dashboard {title} returned data"));
        }
        Ok(has_data)
    }

    /// Adds the dashboard's variables to a scope, and their queries to the plan. The options of each variable are read
    /// from the old server, if there is one, so that both servers are sent the same queries.
    fn bind_variables(
        &mut self,
        dashboard: &Dashboard,
        mut scope: VariableScope,
        range: &str,
        plan: &mut DashboardPlan,
    ) -> Result<VariableScope, ExamineError> {
        for variable in &dashboard.variables {
            let name = format!("variable {}", variable.name);
            if let Some(skipped) = &variable.skipped {
                plan.skip(SkippedInput::new(&name, &skipped.query, &skipped.reason));
            }
            if let Some(script) = &variable.flux_script {
                plan.skip(review_flux(&name, script, &scope));
            }
            let add = |query| plan.add(&self.schema, &name, range, query, &scope);
            let Some(request) = variable.query().and_then(add) else {
                variable.bind(&mut scope, &[]);
                continue;
            };
            if !plan.options.contains_key(&request.target) {
                let response = self
                    .servers
                    .send(self.servers.reference_side(), &request)?
                    .ok();
                let response =
                    response.and_then(|response| serde_json::from_slice(&response.body).ok());
                let values = extract_options(&response.unwrap_or_default());
                plan.options.insert(request.target.clone(), values);
            }
            variable.bind(&mut scope, &plan.options[&request.target]);
        }
        Ok(scope)
    }
}

/// Returns the databases that contain any of the measurements that a query reads.
fn databases_for<'a>(schema: &'a Schema, text: &str) -> Vec<&'a str> {
    let query = parse_query(text).unwrap_or_default();
    let sources = source_measurements(&query).into_iter();
    sources
        .flat_map(|source| schema.databases_with(source))
        .collect()
}

/// The database that can serve the most queries of a dashboard, based on the saved values of its variables.
fn main_database(schema: &Schema, dashboard: &Dashboard, panels: &[Panel], end: i64) -> String {
    let mut scope = dashboard.scope(end - RANGES[0].1, end);
    for variable in &dashboard.variables {
        variable.bind(&mut scope, &[]);
    }
    let mut votes: BTreeMap<&str, usize> =
        schema.databases.keys().map(|name| (&**name, 0)).collect();
    for query in panels.iter().flat_map(|panel| &panel.queries) {
        for database in databases_for(schema, &scope.interpolate(query).unwrap_or_default()) {
            *votes.entry(database).or_default() += 1;
        }
    }
    let winner = votes.into_iter().min_by_key(|(_, count)| Reverse(*count));
    winner.map_or("", |(name, _)| name).to_string()
}
