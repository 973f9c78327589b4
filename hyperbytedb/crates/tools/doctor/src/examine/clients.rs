//! Replays the requests of known clients. Their writes go to a scratch database on both servers.

use influxql::quote_ident;

use super::check::QueryCheck;
use super::judge::error_message;
use super::{Examination, ExamineError, ExamineOptions, Side, Stage};
use crate::probe::{ClientProfile, Placeholders, Probe, ProbeRequirement, load_clients};
use crate::request::{FORM_CONTENT_TYPE, Request};
use crate::skipped::SkippedInput;

/// The clients that `--only` selects; all if `filters` is empty.
pub fn select_clients(filters: &[String]) -> Result<Vec<ClientProfile>, ExamineError> {
    let mut clients = load_clients()?;
    let matches = |client: &ClientProfile, name: &String| {
        client.id == name || client.name.to_lowercase().contains(&name.to_lowercase())
    };
    let is_unknown = |name: &&String| !clients.iter().any(|client| matches(client, name));
    if let Some(name) = filters.iter().find(is_unknown) {
        let available: Vec<&str> = clients.iter().map(|client| client.id).collect();
        return Err(ExamineError::UnknownClient {
            name: name.clone(),
            available: available.join(", "),
        });
    }
    clients.retain(|client| filters.is_empty() || filters.iter().any(|name| matches(client, name)));
    Ok(clients)
}

impl Examination<'_> {
    pub(super) fn check_clients(
        &mut self,
        clients: &[ClientProfile],
        options: &ExamineOptions,
    ) -> Result<(), ExamineError> {
        let start_index = self.findings.len();
        self.check_client_reads(clients)?;
        self.check_client_writes(clients, options)?;
        // Without an old server, client requests are the only evidence that the node works.
        if !self.servers.has_old() || !options.clients.is_empty() {
            self.require_comparison(start_index, "no client request was checked");
        }
        Ok(())
    }

    fn check_client_reads(&mut self, clients: &[ClientProfile]) -> Result<(), ExamineError> {
        let Some(placeholders) = self.find_placeholders()? else {
            let reason =
                "they need a measurement with a numeric field in a default retention policy";
            self.skip(
                Stage::Clients,
                SkippedInput::new("client queries", "", reason),
            );
            return Ok(());
        };
        let clocks_agree = self.clocks_agree;
        let is_runnable_read = |requirement| {
            requirement == ProbeRequirement::Read
                || requirement == ProbeRequirement::Clock && clocks_agree
        };
        self.run_checks(build_checks(clients, &placeholders, is_runnable_read))?;
        for check in build_checks(clients, &placeholders, |requirement| {
            requirement == ProbeRequirement::Clock && !clocks_agree
        }) {
            let reason = "it uses now(), and the clocks of the servers differ";
            self.skip(Stage::Clients, SkippedInput::new(check.name, "", reason));
        }
        Ok(())
    }

    fn check_client_writes(
        &mut self,
        clients: &[ClientProfile],
        options: &ExamineOptions,
    ) -> Result<(), ExamineError> {
        let Some(scratch) = options.scratch_database.clone() else {
            let probes = clients.iter().flat_map(|client| &client.probes);
            let write_count = probes
                .filter(|probe| probe.requirement == ProbeRequirement::Scratch)
                .count();
            if write_count > 0 {
                self.notes.push(format!(
                    "writes were not tested; --write-test sends {write_count} more requests to a temporary database"
                ));
            }
            return Ok(());
        };
        if self.servers.environment.is_cancelled() {
            return Ok(());
        }
        let placeholders = Placeholders {
            db: scratch.clone(),
            ..Placeholders::default()
        };
        let write_result = self.run_write_checks(
            &scratch,
            build_checks(clients, &placeholders, |requirement| {
                requirement == ProbeRequirement::Scratch
            }),
        );
        // Drop the database on both servers, whatever the result.
        let drop_result = self.execute_on_both(&format!("DROP DATABASE {}", quote_ident(&scratch)));
        write_result?;
        self.notes.extend(drop_result?);
        Ok(())
    }

    /// Runs the checks in order, since one may read what an earlier one wrote.
    fn run_write_checks(
        &mut self,
        scratch: &str,
        checks: Vec<QueryCheck>,
    ) -> Result<(), ExamineError> {
        let failures =
            self.execute_on_both(&format!("CREATE DATABASE {}", quote_ident(scratch)))?;
        if !failures.is_empty() {
            self.skip(
                Stage::Clients,
                SkippedInput::new("--write-test", "", failures.join("; ")),
            );
            return Ok(());
        }
        self.servers
            .environment
            .report_progress(Stage::Clients, checks.len());
        for check in checks {
            if self.servers.environment.is_cancelled() {
                break;
            }
            let (finding, _) = self.run_check(&check)?;
            self.findings.push(finding);
        }
        Ok(())
    }

    /// Executes a statement on both servers, and describes each failure.
    fn execute_on_both(&mut self, statement: &str) -> Result<Vec<String>, ExamineError> {
        let mut failures = Vec::new();
        let request = Request {
            method: "POST".to_string(),
            headers: vec![("Content-Type".to_string(), FORM_CONTENT_TYPE.to_string())],
            ..Request::query("", "", statement)
        };
        for side in [Side::Old, Side::New] {
            if side == Side::New || self.servers.has_old() {
                let response = self.servers.send(side, &request)?;
                let error = match response {
                    Ok(response) => error_message(&response),
                    Err(reason) => Some(reason.to_string()),
                };
                failures.extend(
                    error.map(|error| format!("{statement} failed on the {side} server: {error}")),
                );
            }
        }
        Ok(failures)
    }
}

fn build_checks(
    clients: &[ClientProfile],
    placeholders: &Placeholders,
    is_selected: impl Fn(ProbeRequirement) -> bool,
) -> Vec<QueryCheck> {
    let mut checks = Vec::new();
    for client in clients {
        for probe in client
            .probes
            .iter()
            .filter(|probe| is_selected(probe.requirement))
        {
            if probe.variants.is_empty() {
                checks.push(build_check(client, probe, placeholders, ""));
            } else {
                checks.extend(
                    probe
                        .variants
                        .iter()
                        .map(|variant| build_check(client, probe, placeholders, variant)),
                );
            }
        }
    }
    checks
}

fn build_check(
    client: &ClientProfile,
    probe: &Probe,
    placeholders: &Placeholders,
    variant: &str,
) -> QueryCheck {
    let name = format!("{} {}: {}", client.name, client.version, probe.id);
    QueryCheck {
        impact: probe.impact.clone(),
        advice: probe.advice.clone(),
        expectation: probe.expect.clone(),
        ..QueryCheck::new(Stage::Clients, name, probe.request(placeholders, variant))
    }
}
