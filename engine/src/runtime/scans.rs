//! The scans of the running statement. A scan is opened at the node when chDB first asks for its rows.

use std::collections::HashMap;
use std::io::{self, BufReader, Read};
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use arrow_array::cast::AsArray;
use arrow_array::types::Float64Type;
use arrow_array::{ArrayRef, RecordBatch, StructArray, new_null_array};
use arrow_ipc::reader::StreamReader;
use arrow_schema::{ArrowError, Fields};
use hyperbytedb_engine::pushdown::ScanPlan;
use hyperbytedb_engine::schema::stream_field;
use parking_lot::Mutex;
use sql_protocol::{OpenScan, Table};

use super::control::Control;
use super::prefetch::PrefetchedScans;

pub type Batches = Box<dyn Iterator<Item = Result<RecordBatch, ArrowError>> + Send>;

/// Where rows come from: the node, or the self-test.
pub trait RowSource: Send + Sync {
    fn open(&self, request: OpenScan) -> Result<Batches, ArrowError>;
}

impl RowSource for Control {
    fn open(&self, request: OpenScan) -> Result<Batches, ArrowError> {
        let socket = BufReader::new(NeverEnding(self.open_scan(request)?));
        let reader = StreamReader::try_new(socket, None)?;
        // SAFETY: the node, which is trusted, writes the stream from valid arrays.
        Ok(Box::new(unsafe { reader.with_skip_validation(true) }))
    }
}

/// Arrow's reader stops at the end-of-stream marker, but would take a closed socket for one, too.
struct NeverEnding(UnixStream);

impl Read for NeverEnding {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match self.0.read(buffer)? {
            0 if !buffer.is_empty() => Err(io::Error::other(
                "the rows ended before the end of the table",
            )),
            length => Ok(length),
        }
    }
}

/// The second on the clock that `now()` reads.
pub fn current_second() -> u64 {
    SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .map_or(0, |elapsed| elapsed.as_secs())
}

pub struct Scans {
    source: Arc<dyn RowSource>,
    state: Mutex<State>,
    prefetched: Mutex<PrefetchedScans>,
}

#[derive(Default)]
struct State {
    /// The plan, and the second in which planning began. No rows may be read without one.
    plan: Option<(ScanPlan, u64)>,
    /// By the address of chDB's copy of the stream.
    scans: HashMap<usize, Arc<Mutex<Scan>>>,
    failure: Option<String>,
}

impl Scans {
    pub fn new(source: Arc<dyn RowSource>) -> Self {
        Self {
            source,
            state: Mutex::default(),
            prefetched: Mutex::default(),
        }
    }

    /// Lets queries read rows until [`Self::finish`].
    pub fn allow(&self, plan: ScanPlan, planned_at: u64) {
        self.state.lock().plan = Some((plan, planned_at));
    }

    /// Returns true if chDB has begun a scan since [`Self::finish`].
    pub fn has_begun(&self) -> bool {
        !self.state.lock().scans.is_empty()
    }

    /// Closes every scan, and returns why one has failed, if any has.
    pub fn finish(&self) -> Option<String> {
        *self.prefetched.lock() = PrefetchedScans::default();
        std::mem::take(&mut *self.state.lock()).failure
    }

    /// See [`PrefetchedScans::fetch`]. Until [`Self::finish`], the first scan with the same request gets the rows.
    pub fn prefetch(&self, request: OpenScan, rows_max: u64) -> Option<Vec<RecordBatch>> {
        self.prefetched
            .lock()
            .fetch(&*self.source, request, rows_max)
    }

    /// Prepares a scan, in place of any earlier one at that address, and returns its fields.
    pub fn begin(&self, address: usize, table: &Table) -> Fields {
        let mut state = self.state.lock();
        let scan = Scan::new(table, state.plan.as_ref());
        let fields = scan.fields.clone();
        state.scans.insert(address, Arc::new(Mutex::new(scan)));
        fields
    }

    /// Opens the planned scan of a table and closes it again, so that the node counts what it would read.
    pub fn touch(&self, table: &Table) -> Result<(), ArrowError> {
        let scan = Scan::new(table, self.state.lock().plan.as_ref());
        match scan.progress {
            Progress::Planned(request) => self.open(request).map(drop),
            _ => Ok(()),
        }
    }

    pub fn next_batch(&self, address: usize) -> Result<Option<StructArray>, ArrowError> {
        let scan = self.state.lock().scans.get(&address).cloned();
        let batch = match scan {
            Some(scan) => scan.lock().next_batch(self),
            None => Err(ArrowError::CDataInterface(
                "chDB read a stream without asking for its schema".into(),
            )),
        };
        if let Err(error) = &batch {
            self.state
                .lock()
                .failure
                .get_or_insert_with(|| error.to_string());
        }
        batch
    }
}

impl RowSource for Scans {
    fn open(&self, request: OpenScan) -> Result<Batches, ArrowError> {
        let prefetched = self.prefetched.lock().take(&request);
        prefetched.map_or_else(|| self.source.open(request), Ok)
    }
}

enum Progress {
    Forbidden,
    Planned(OpenScan),
    Open(Batches),
    Finished,
}

struct Scan {
    /// The columns that the node sends, then the placeholders.
    fields: Fields,
    requested: usize,
    unites_zeros: bool,
    progress: Progress,
}

impl Scan {
    fn new(table: &Table, plan: Option<&(ScanPlan, u64)>) -> Self {
        let Some((plan, planned_at)) = plan else {
            return Self {
                fields: Fields::from(vec![stream_field(table, 0)]),
                requested: 1,
                unites_zeros: false,
                progress: Progress::Forbidden,
            };
        };
        let planned = plan.tables.get(&table.id);
        let columns: Vec<u32> = match planned {
            Some(scan) if scan.columns.is_empty() => vec![0],
            Some(scan) => scan.columns.iter().copied().collect(),
            None => (0..table.columns.len() as u32).collect(),
        };
        let placeholders = planned.into_iter().flat_map(|scan| &scan.placeholders);
        let fields = columns
            .iter()
            .chain(placeholders)
            .map(|column| stream_field(table, *column));
        // chDB has read the clock by the time it begins a scan.
        let request = plan.request(table.id, columns.clone(), current_second() != *planned_at);
        Self {
            fields: fields.collect(),
            requested: columns.len(),
            unites_zeros: plan.unites_zeros,
            progress: request.map_or(Progress::Finished, Progress::Planned),
        }
    }

    fn next_batch(&mut self, source: &dyn RowSource) -> Result<Option<StructArray>, ArrowError> {
        // After an error the scan stays forbidden, so that it never looks complete.
        let mut batches = match std::mem::replace(&mut self.progress, Progress::Forbidden) {
            Progress::Forbidden => {
                return Err(ArrowError::CDataInterface("the scan is not planned".into()));
            }
            Progress::Planned(request) => source.open(request)?,
            Progress::Open(batches) => batches,
            Progress::Finished => Box::new(std::iter::empty()),
        };
        // chDB would take an empty batch for the end.
        let batch = batches.find(|batch| !batch.as_ref().is_ok_and(|batch| batch.num_rows() == 0));
        let Some(batch) = batch.transpose()? else {
            self.progress = Progress::Finished;
            return Ok(None);
        };
        let (_, mut columns, rows) = batch.into_parts();
        if self.unites_zeros {
            columns.iter_mut().for_each(unite_zeros);
        }
        let placeholders = self.fields.iter().skip(self.requested);
        columns.extend(placeholders.map(|field| new_null_array(field.data_type(), rows)));
        // This checks the types, which chDB takes on trust.
        let batch = StructArray::try_new(self.fields.clone(), columns, None)?;
        self.progress = Progress::Open(batches);
        Ok(Some(batch))
    }
}

/// Turns -0.0 into 0.
fn unite_zeros(column: &mut ArrayRef) {
    let is_negative_zero = |value: &f64| value.to_bits() == (-0.0_f64).to_bits();
    if let Some(floats) = column.as_primitive_opt::<Float64Type>()
        && floats.values().iter().any(is_negative_zero)
    {
        *column = Arc::new(floats.unary::<_, Float64Type>(|value| value + 0.0));
    }
}
