//! Enters the senders of a listener into the list of clients.
//!
//! A batch has the points of many senders, and the storage engine says only why it has rejected some of them. The rows
//! themselves therefore have to show whose they were.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use listener_formats::{ParseReport, SenderRows};
use points::{Batch, Precision, Table, TimeSpan};
use replication::ReplicationError;
use services::clients::{
    ClientList, LineFault, Problem, Protocol, Receipt, Sender, SenderLogin, find_wrong_times,
};
use services::monitor::{ListenerProtocol, ListenerStatistics};
use services::write::WriteError;
use storage::{DropCause, Engine, RejectionKind};

use crate::{Destination, ListenerSettings};

pub struct Senders {
    clients: Arc<ClientList>,
    engine: Arc<Engine>,
    protocol: Protocol,
    /// The name that the listener has in the log.
    name: String,
    destination: Destination,
    precision: Precision,
}

/// The times that a retention policy accepts.
struct AcceptedTimes {
    cutoff_ns: i64,
    write_window: TimeSpan,
}

impl Senders {
    pub fn new(
        settings: &ListenerSettings,
        listener: &ListenerStatistics,
        clients: Arc<ClientList>,
        engine: Arc<Engine>,
    ) -> Self {
        Self {
            clients,
            engine,
            protocol: match settings.protocol {
                ListenerProtocol::LineProtocol => Protocol::Udp,
                ListenerProtocol::Graphite => Protocol::Graphite,
                ListenerProtocol::Collectd => Protocol::Collectd,
            },
            name: listener.to_string(),
            destination: settings.destination.clone(),
            precision: settings.precision,
        }
    }

    fn sender(&self, address: Option<IpAddr>) -> Sender<'_> {
        Sender {
            address: address.map(|address| address.to_canonical()),
            forwarded_for: None,
            login: SenderLogin::Nobody,
            agent: b"".into(),
            protocol: self.protocol,
            route: self.name.as_str().into(),
            database: self.destination.database.as_str().into(),
            policy: self
                .destination
                .policy
                .as_deref()
                .unwrap_or_default()
                .into(),
        }
    }

    fn record(&self, address: IpAddr, receipt: &Receipt) {
        let sender = self.sender(Some(address));
        self.clients
            .record(&sender, receipt, self.engine.now_ns(), &self.engine);
    }

    pub fn record_refusal(&self, address: IpAddr, problem: Problem, points: usize) {
        self.record(address, &Receipt::refusal(problem, points));
    }

    /// Enters the parts of an input that did not become points.
    pub fn record_losses(&self, address: IpAddr, report: &ParseReport) {
        if report.losses() == 0 {
            return;
        }

        let problem = match &report.line_error {
            Some(error) => Problem::of_line(error, self.engine.now_ns()),
            None if self.protocol == Protocol::Udp => Problem::Malformed(LineFault::TimeKey),
            None => Problem::Malformed(LineFault::Form),
        };
        self.record_refusal(address, problem, report.losses());
    }

    /// Enters what has become of each sender's part of a batch.
    pub fn record_batch(
        &self,
        batch: &Batch,
        parts: &[SenderRows],
        result: &Result<(), WriteError>,
    ) {
        let mut by_sender: BTreeMap<IpAddr, Vec<&SenderRows>> = BTreeMap::new();
        for part in parts {
            by_sender.entry(part.sender).or_default().push(part);
        }

        let is_shared = by_sender.len() > 1;
        for (address, parts) in by_sender {
            let receipt = match result {
                // With too few nodes, this one has stored the batch and goes on replicating it.
                Ok(()) | Err(WriteError::Replication(ReplicationError::TooFewNodes { .. })) => {
                    self.receipt(batch, &parts, &[], is_shared)
                }
                Err(WriteError::Partial { causes, .. }) => {
                    self.receipt(batch, &parts, causes, is_shared)
                }
                Err(error) => Receipt::refusal(error.problem(), row_count(&parts)),
            };
            self.record(address, &receipt);
        }
    }

    /// The receipt for one sender's parts of a batch that was written.
    fn receipt(
        &self,
        batch: &Batch,
        parts: &[&SenderRows],
        causes: &[DropCause],
        is_shared: bool,
    ) -> Receipt {
        let now_ns = self.engine.now_ns();
        let mut receipt = Receipt::default();
        for part in parts {
            let table = &batch.tables[part.table];
            let times = &table.times[part.rows.clone()];
            if let Some(problem) =
                find_wrong_times(&table.measurement, times, self.precision, now_ns)
            {
                receipt.add_problem(problem);
            }
        }

        for cause in causes {
            let own_count = if is_shared {
                self.count_rejected(batch, parts, cause, now_ns)
            } else {
                Some(cause.points)
            };
            // A limit of the database concerns all its senders.
            if own_count != Some(0) {
                receipt.add_rejection(cause);
            }
            receipt.refused_points += own_count.unwrap_or_default();
        }

        receipt.stored_points = row_count(parts).saturating_sub(receipt.refused_points);
        receipt
    }

    /// The number of rows in `parts` that a cause has rejected; `None` if the rows do not show that.
    fn count_rejected(
        &self,
        batch: &Batch,
        parts: &[&SenderRows],
        cause: &DropCause,
        now_ns: i64,
    ) -> Option<usize> {
        let accepted = self.engine.with_schema(|schema| {
            let policy = self.sender(None).bucket(schema, now_ns)?.policy;
            Some(AcceptedTimes {
                cutoff_ns: policy.cutoff(now_ns),
                write_window: policy.write_window(now_ns),
            })
        })?;

        parts
            .iter()
            .map(|part| count_rejected_rows(&batch.tables[part.table], part, cause, &accepted))
            .sum()
    }
}

fn row_count(parts: &[&SenderRows]) -> usize {
    parts.iter().map(|part| part.rows.len()).sum()
}

fn count_rejected_rows(
    table: &Table,
    part: &SenderRows,
    cause: &DropCause,
    accepted: &AcceptedTimes,
) -> Option<usize> {
    let times = table.times[part.rows.clone()].iter();

    match (cause.kind, &cause.conflict) {
        (RejectionKind::Expired, _) => {
            Some(times.filter(|time| **time < accepted.cutoff_ns).count())
        }
        (RejectionKind::OutsideWriteWindow, _) => Some(
            times
                .filter(|time| {
                    **time >= accepted.cutoff_ns && !accepted.write_window.contains(**time)
                })
                .count(),
        ),
        (_, Some(conflict)) => {
            let column = table.fields.iter().find(|column| {
                table.measurement == conflict.measurement
                    && column.name == conflict.field
                    && column.field_type() == conflict.incoming
            });
            Some(column.map_or(0, |column| {
                part.rows
                    .clone()
                    .filter(|row| column.is_present(*row))
                    .count()
            }))
        }
        (_, None) => None,
    }
}
