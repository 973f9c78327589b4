//! Enters the senders of a listener into the list of clients.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use listener_formats::{ParseReport, SenderRows};
use points::{Batch, Precision};
use replication::ReplicationError;
use services::clients::{
    ClientList, LineFault, Problem, Protocol, Receipt, Sender, SenderLogin, TimeCheck,
};
use services::monitor::{ListenerProtocol, ListenerStatistics};
use services::write::WriteError;
use storage::{DropCause, Engine};

use crate::rejections::causes_of_parts;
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

    fn sender(&self, address: IpAddr) -> Sender<'_> {
        Sender {
            address: Some(address.to_canonical()),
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
        let sender = self.sender(address);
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
            None if report.has_time_out_of_range => Problem::TimeOutOfRange {
                fitting: Some(self.precision),
            },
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

        let causes = match result {
            // With too few nodes, this one has stored the batch and goes on replicating it.
            Ok(()) | Err(WriteError::Replication(ReplicationError::TooFewNodes { .. })) => {
                [].as_slice()
            }
            Err(WriteError::Partial { causes, .. }) => causes,
            Err(error) => {
                for (address, parts) in by_sender {
                    self.record_refusal(address, error.problem(), row_count(&parts));
                }
                return;
            }
        };

        for (address, parts) in by_sender {
            let own_causes = causes_of_parts(causes, &parts);
            self.record(address, &self.receipt(batch, &parts, &own_causes));
        }
    }

    /// The receipt for one sender's parts of a batch that was written.
    fn receipt(&self, batch: &Batch, parts: &[&SenderRows], causes: &[DropCause]) -> Receipt {
        let now_ns = self.engine.now_ns();
        let mut times = TimeCheck::default();
        for part in parts {
            let table = &batch.tables[part.table];
            let part_times = &table.times[part.rows.clone()];
            times.add(&table.measurement, part_times, self.precision, now_ns);
        }

        // If the causes could not be divided, they count the rows of other senders too.
        let row_count = row_count(parts);
        let refused_points = row_count.min(causes.iter().map(|cause| cause.points).sum());

        let mut receipt = Receipt {
            refused_points,
            ..Receipt::default()
        };
        receipt.add_outcome(row_count - refused_points, times, causes);
        receipt
    }
}

fn row_count(parts: &[&SenderRows]) -> usize {
    parts.iter().map(|part| part.rows.len()).sum()
}
