//! Examines the requests of clients. Their writes go to a database of their own on both servers.

use influxql::quote_ident;

use super::question::Question;
use super::{Examination, ExamineError, Options, Side, Stage};
use crate::probe::{Client, Names, Needs, Probe, clients};
use crate::request::{FORM, Request};

impl Examination<'_> {
    pub(super) fn ask_as_clients(&mut self, options: &Options) -> Result<(), ExamineError> {
        let mut clients = clients().unwrap_or_else(|error| {
            self.notes
                .push(format!("clients were not imitated: {error}"));
            Vec::new()
        });
        let is_chosen = |client: &Client| {
            let name = client.name.to_lowercase();
            options
                .clients
                .iter()
                .any(|wanted| client.id == wanted || name.contains(&wanted.to_lowercase()))
        };
        clients.retain(|client| options.clients.is_empty() || is_chosen(client));
        match self.names()? {
            Some(names) => {
                let clocks_agree = self.clocks_agree;
                let is_reading = |needs| needs == Needs::Read || needs == Needs::Clock && clocks_agree;
                self.ask_all(questions(&clients, &names, is_reading))?;
            }
            None => self.notes.push(
                "clients were not imitated: no measurement has points, a tag and a field with numbers".to_string(),
            ),
        }
        let Some(scratch) = options.scratch.clone() else {
            let writes = clients.iter().flat_map(|client| &client.probes);
            let writes = writes.filter(|probe| probe.needs == Needs::Scratch).count();
            if writes > 0 {
                self.notes.push(format!(
                    "{writes} questions that write were not asked: --write-test asks them, in a database of their own"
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
            questions(&clients, &names, |needs| needs == Needs::Scratch),
        );
        // Whatever happened, both servers get rid of it.
        let dropped = self.change(&format!("DROP DATABASE {}", quote_ident(&scratch)));
        asked.and(dropped)
    }

    /// Asks in turn, since a question may read what an earlier one wrote.
    fn write(&mut self, scratch: &str, questions: Vec<Question>) -> Result<(), ExamineError> {
        self.change(&format!("CREATE DATABASE {}", quote_ident(scratch)))?;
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

    fn change(&mut self, statement: &str) -> Result<(), ExamineError> {
        let request = Request {
            method: "POST".to_string(),
            headers: vec![("Content-Type".to_string(), FORM.to_string())],
            ..Request::query("", "", statement)
        };
        for side in [Side::Old, Side::New] {
            if side == Side::New || self.sides.has_old() {
                let reply = self.sides.ask(side, &request)?;
                let reason = match reply {
                    Ok(reply) if reply.status == 200 => continue,
                    Ok(reply) => String::from_utf8_lossy(&reply.body).trim().to_string(),
                    Err(reason) => reason.to_string(),
                };
                self.notes
                    .push(format!("{statement} on the {side} server: {reason}"));
            }
        }
        Ok(())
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
