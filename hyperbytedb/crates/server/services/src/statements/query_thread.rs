//! Dedicated threads for long queries.

use std::any::Any;
use std::panic::resume_unwind;
use std::thread::{Builder, JoinHandle};

use tokio::runtime::Handle;
use tokio::task;

/// What query threads add to the nice value of the process, which gives priority to short queries. When writers
/// saturate all CPUs, a query thread still gets a third of the CPU time of a writer thread.
const NICE: i32 = 5;

/// Runs a query on a dedicated low-priority thread, where it may block. Runtime threads are unsuitable because an
/// unprivileged thread can never raise its priority again. Threads that the query spawns inherit the priority.
///
/// One of the runtime's blocking threads waits for each query, so the size of the blocking pool also limits the number
/// of query threads.
pub fn spawn<T: Send + 'static>(run: impl FnOnce() -> T + Send + 'static) -> task::JoinHandle<T> {
    crate::huge_pages::resume_huge_pages();
    let runtime = Handle::current();
    let run = move || {
        storage::long_work::lower_priority(NICE);
        storage::long_work::begin();
        let _entered = runtime.enter();
        run()
    };
    task::spawn_blocking(|| {
        let thread = Builder::new().name("query".to_string()).spawn(run);
        let result = thread.map_err(|error| Box::new(error.to_string()) as Box<dyn Any + Send>);
        let result = result.and_then(JoinHandle::join);
        result.unwrap_or_else(|panic| resume_unwind(panic))
    })
}

/// As [`spawn`], within the tracing span of the caller.
pub fn spawn_in_span<T: Send + 'static>(
    run: impl FnOnce() -> T + Send + 'static,
) -> task::JoinHandle<T> {
    let span = tracing::Span::current();
    spawn(move || span.in_scope(run))
}

#[cfg(test)]
mod tests {
    use super::{NICE, spawn};

    /// The nice value of the lowest priority.
    const MAX_NICE: i32 = 19;

    #[tokio::test]
    async fn query_thread_has_lower_priority_and_its_panic_is_reported_measured() {
        let priority = || rustix::process::getpriority_process(None).unwrap();
        let before = priority();
        let read_priorities = move || (priority(), std::thread::spawn(priority).join().unwrap());
        let (query_priority, child_priority) = spawn(read_priorities).await.unwrap();
        let expected = (before + NICE).min(MAX_NICE);
        assert_eq!((query_priority, child_priority), (expected, expected));
        assert_eq!(priority(), before);
        let panicked = spawn(move || assert!(before > query_priority, "expected panic"));
        assert!(panicked.await.is_err());
    }
}
