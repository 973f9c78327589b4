//! Examines the requests of clients. Their writes go to a database of their own on both servers.

use influxql::quote_ident;

use super::judge::error_message;
use super::question::Question;
use super::{Examination, ExamineError, Options, Side, Stage};
use crate::probe::{Client, Names, Needs, Probe, clients};
use crate::request::{FORM, Request};
use crate::skipped::Skipped;

/// The clients that `--only` selects; all if `wanted` is empty.
pub fn selected(wanted: &[String]) -> Result<Vec<Client>, ExamineError> {
    let mut clients = clients()?;
    let matches = |client: &Client, name: &String| {
        client.id == name || client.name.to_lowercase().contains(&name.to_lowercase())
    };
    let is_unknown = |name: &&String| !clients.iter().any(|client| matches(client, name));
    if let Some(name) = wanted.iter().find(is_unknown) {
        let known: Vec<&str> = clients.iter().map(|client| client.id).collect();
        return Err(ExamineError::UnknownClient {
            name: name.clone(),
            known: known.join(", "),
        });
    }
    clients.retain(|client| wanted.is_empty() || wanted.iter().any(|name| matches(client, name)));
    Ok(clients)
}

impl Examination<'_> {
    pub(super) fn ask_as_clients(
        &mut self,
        clients: &[Client],
        options: &Options,
    ) -> Result<(), ExamineError> {
        let first = self.findings.len();
        self.ask_reads(clients)?;
        self.ask_writes(clients, options)?;
        // Without an old server, these are the only requests that show anything about the node.
        if !self.sides.has_old() || !options.clients.is_empty() {
            self.require_comparison(first, "no client request was checked");
        }
        Ok(())
    }

    fn ask_reads(&mut self, clients: &[Client]) -> Result<(), ExamineError> {
        let Some(names) = self.names()? else {
            let reason =
                "they need a measurement with a numeric field in a default retention policy";
            self.skip(Stage::Clients, Skipped::new("client queries", "", reason));
            return Ok(());
        };
        let clocks_agree = self.clocks_agree;
        let is_reading = |needs| needs == Needs::Read || needs == Needs::Clock && clocks_agree;
        self.ask_all(questions(clients, &names, is_reading))?;
        for question in questions(clients, &names, |needs| {
            needs == Needs::Clock && !clocks_agree
        }) {
            let reason = "it uses now(), and the clocks of the servers differ";
            self.skip(Stage::Clients, Skipped::new(question.name, "", reason));
        }
        Ok(())
    }

    fn ask_writes(&mut self, clients: &[Client], options: &Options) -> Result<(), ExamineError> {
        let Some(scratch) = options.scratch.clone() else {
            let writes = clients.iter().flat_map(|client| &client.probes);
            let writes = writes.filter(|probe| probe.needs == Needs::Scratch).count();
            if writes > 0 {
                self.notes.push(format!(
                    "writes were not tested; --write-test sends {writes} more requests to a temporary database"
                ));
            }
            return Ok(());
        };
        if self.sides.surroundings.is_stopped() {
            return Ok(());
        }
        let names = Names {
            db: scratch.clone(),
            ..Names::default()
        };
        let asked = self.write(
            &scratch,
            questions(clients, &names, |needs| needs == Needs::Scratch),
        );
        // Drop the database on both servers, whatever the result.
        let dropped = self.change(&format!("DROP DATABASE {}", quote_ident(&scratch)));
        asked?;
        self.notes.extend(dropped?);
        Ok(())
    }

    /// Runs the checks in order, since one may read what an earlier one wrote.
    fn write(&mut self, scratch: &str, questions: Vec<Question>) -> Result<(), ExamineError> {
        let failures = self.change(&format!("CREATE DATABASE {}", quote_ident(scratch)))?;
        if !failures.is_empty() {
            self.skip(
                Stage::Clients,
                Skipped::new("--write-test", "", failures.join("; ")),
            );
            return Ok(());
        }
        self.sides
            .surroundings
            .hear(Stage::Clients, questions.len());
        for question in questions {
            if self.sides.surroundings.is_stopped() {
                break;
            }
            let (finding, _) = self.ask(&question)?;
            self.findings.push(finding);
        }
        Ok(())
    }

    /// Executes a statement on both servers, and describes each failure.
    fn change(&mut self, statement: &str) -> Result<Vec<String>, ExamineError> {
        let mut failures = Vec::new();
        let request = Request {
            method: "POST".to_string(),
            headers: vec![("Content-Type".to_string(), FORM.to_string())],
            ..Request::query("", "", statement)
        };
        for side in [Side::Old, Side::New] {
            if side == Side::New || self.sides.has_old() {
                let reply = self.sides.ask(side, &request)?;
                let error = match reply {
                    Ok(reply) => error_message(&reply),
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

fn questions(
    clients: &[Client],
    names: &Names,
    is_wanted: impl Fn(Needs) -> bool,
) -> Vec<Question> {
    let mut questions = Vec::new();
    for client in clients {
        for probe in client.probes.iter().filter(|probe| is_wanted(probe.needs)) {
            match probe.each.is_empty() {
                true => questions.push(question(client, probe, names, "")),
                false => questions.extend(
                    probe
                        .each
                        .iter()
                        .map(|each| question(client, probe, names, each)),
                ),
            }
        }
    }
    questions
}

fn question(client: &Client, probe: &Probe, names: &Names, each: &str) -> Question {
    let name = format!("{} {}: {}", client.name, client.version, probe.id);
    Question {
        meaning: probe.meaning.clone(),
        advice: probe.advice.clone(),
        expectation: probe.expect.clone(),
        ..Question::new(Stage::Clients, name, probe.request(names, each))
    }
}
