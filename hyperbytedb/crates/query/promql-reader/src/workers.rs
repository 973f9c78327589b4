//! Runs tasks on several threads, and passes their results on in the order of the tasks. A sum of floats thus does not
//! depend on which thread is quicker.

use std::sync::mpsc::{Receiver, SyncSender, sync_channel};

use parking_lot::Mutex;
use query::error::QueryError;
use storage::long_work;

use crate::failure::Failure;

/// The number of tasks for each thread that may have begun before their turn has come.
const EARLY_TASKS: usize = 2;
/// The number of a task's results that may wait.
const WAITING_RESULTS: usize = 2;
/// The most results that exist for each thread: those that wait, and one for each task that is being made or used.
pub const RESULTS_PER_THREAD: usize = (EARLY_TASKS + 1) * (WAITING_RESULTS + 1);

/// Takes one result of a task. It may wait until earlier results have been used.
pub type Emit<'a, T> = dyn FnMut(T) -> Result<(), Failure> + 'a;

type Outcome<T> = Result<T, Failure>;

/// The tasks that have not begun, and the queue in which their results will wait.
struct Pending<I, T> {
    tasks: I,
    queue: SyncSender<Receiver<Outcome<T>>>,
}

/// Lets `threads` threads `work` on the tasks, and calls `consume` on this one. The first error in their order ends it.
pub fn run_in_order<U, T: Send>(
    tasks: impl Iterator<Item = U> + Send,
    threads: usize,
    work: impl Fn(U, &mut Emit<'_, T>) -> Result<(), Failure> + Sync,
    consume: &mut Emit<'_, T>,
) -> Result<(), Failure> {
    let (queue, turns) = sync_channel(EARLY_TASKS * threads);
    let pending = Mutex::new(Some(Pending { tasks, queue }));

    std::thread::scope(|scope| {
        for _ in 0..threads {
            scope.spawn(|| {
                // Closes the queue also after a panic, for which this thread would otherwise be awaited forever.
                let _closer = Closer(&pending);
                long_work::move_to_idle_processor();
                long_work::begin();

                while let Some((task, results)) = next_task(&pending) {
                    // Nobody receives once the query has failed, so this error only stops the work.
                    let gone = |_| Failure::from(QueryError::Killed);
                    let mut emit = |result| results.send(Ok(result)).map_err(gone);
                    if let Err(error) = work(task, &mut emit) {
                        let _ignored = results.send(Err(error));
                        return;
                    }
                }
            });
        }
        turns
            .into_iter()
            .flatten()
            .try_for_each(|result| consume(result?))
    })
}

fn next_task<I: Iterator, T>(
    pending: &Mutex<Option<Pending<I, T>>>,
) -> Option<(I::Item, SyncSender<Outcome<T>>)> {
    let mut pending = pending.lock();
    let Pending { tasks, queue } = pending.as_mut()?;
    let task = tasks.next()?;

    let (results, receiver) = sync_channel(WAITING_RESULTS);
    queue.send(receiver).ok()?;
    Some((task, results))
}

/// Ends the tasks when a thread ends. It does so only if none are left, or the query has failed.
struct Closer<'a, P>(&'a Mutex<Option<P>>);

impl<P> Drop for Closer<'_, P> {
    fn drop(&mut self) {
        self.0.lock().take();
    }
}
