//! The native part of the package `hyperbytedb/alert`, which connects its Flux source to [`crate::alert`].
//!
//! A run is `_step(…) |> send() |> _commit(…)`. A run that ends before `_commit` leaves the state as it was.

mod commit;
mod condition;
mod step;

use std::fmt;

use super::arguments::{Bound, ColumnNames, RowFn, Text};
use super::declare::declare;
use super::notifications::header_texts;
use super::{Call, Function};
use crate::alert::message::notice_text;
use crate::alert::missed_spell::LookBack;
use crate::alert::observation::Rule;
use crate::error::{Error, Result};
use crate::storage::{BucketRef, RunningTask};
use crate::stream::Stream;
use crate::time::{DAY_NS, Duration};
use crate::value::{Record, Value};

pub(crate) use self::commit::Commit;
use self::step::{Reading, Step};

/// Every alert calls it once.
pub(crate) const TASK: &str = "hyperbytedb/alert._task";
/// Writes the state.
pub(super) const COMMIT: &str = "hyperbytedb/alert._commit";

pub(super) const FUNCTIONS: &[Function] = declare! {
    Tables, call;
    /// The `name` of the running task, and the text of the `notice` that it must send instead of checking, or "".
    /// While the script is compiled, `isRunning` is false.
    "hyperbytedb/alert._task"() => task(call);
    /// The id of the running task, or "" while the script is compiled. Unlike `_task`, it does not make the task an alert.
    "hyperbytedb/alert._taskId"() => call.new_string(running_task(call)?.unwrap_or_default().id);
    /// The `now()` of the first run that may have lacked points which have arrived since, or else this run's.
    "hyperbytedb/alert._lookBackFrom"() => Ok(Value::Time(look_back_from_ns(call)?.unwrap_or(call.machine.settings().now_ns)));
    /// Ends the evaluation of the script, so that nothing else of it runs.
    "hyperbytedb/alert._endNotice"() => Err(Error::node(NoticeEnded));
    /// Computes the new state from the last points of some reads, and returns the message, if there is one. With
    /// `silentBefore`, the alert is about the times of the points, and otherwise about `fn`.
    "hyperbytedb/alert._step"(
        latest: Stream, recent: Stream, recentHits: Option<Stream>, atStart: Option<Stream>, missesSinceStart: Option<Stream>,
        beforeHistory: Option<Stream>, hits: Option<Stream>, misses: Option<Stream>,
        r#fn: Option<RowFn>, silentBefore: Option<Bound>, atLeast: Duration, calm: Option<Duration>, forget: Duration,
        ignoreTags: ColumnNames, bucket: Text, state: Text
    ) => {
        let rule = match (silentBefore, &atStart) {
            (Some(limit_ns), _) => Rule::SilentBefore(limit_ns),
            (None, Some(_)) => Rule::LastingHit,
            (None, None) => Rule::AnyHit,
        };
        let look_back = look_back_from_ns(call)?.zip(calm).map(|(from_ns, calm)| LookBack {
            from_ns,
            at_least_ns: atLeast.approximate_ns(),
            calm_ns: calm.approximate_ns(),
        });
        let if_looking_back = |input: Option<Stream>| input.filter(|_| look_back.is_some());
        let reads = [
            (Reading::Latest, Some(latest)),
            (Reading::Latest, Some(recent)),
            (Reading::RecentHits, recentHits),
            (Reading::AtStart, atStart),
            (Reading::MissesSinceStart, missesSinceStart),
            (Reading::BeforeHistory, if_looking_back(beforeHistory)),
            (Reading::Hits, if_looking_back(hits)),
            (Reading::Misses, if_looking_back(misses)),
        ];
        let (readings, inputs) = reads.into_iter().filter_map(|(reading, input)| Some((reading, input?))).unzip();

        let step = Step {
            readings,
            rule,
            look_back,
            condition: condition::describe(r#fn.as_deref(), atLeast, call.machine.source),
            test: r#fn,
            ignored_tags: ignoreTags,
            // An alert on rare events usually has no series, and says so with a short `forget`.
            expects_series: forget.approximate_ns() >= DAY_NS,
            source: BucketRef::Name(bucket.to_string()),
            bucket: BucketRef::Name(state.to_string()),
            decision: Default::default(),
        };
        call.combine_visibly(inputs, step).map(Value::Stream)
    };
    /// Takes what `send` has returned for the message of `step`, and keeps and stores the new state.
    tables: Stream |> "hyperbytedb/alert._commit"(step: Stream) => commit(call, tables, step);
    /// The headers with a `Content-Type`, unless they have one.
    "hyperbytedb/alert._withContentType"(headers: Record, contentType: Text) => with_content_type(headers, contentType);
};

/// Stops the evaluation of a script whose alert has sent a notice.
#[derive(Debug)]
pub(crate) struct NoticeEnded;

impl fmt::Display for NoticeEnded {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("the script was only run for the notice of its alert")
    }
}

impl std::error::Error for NoticeEnded {}

/// Returns `None` while the script is compiled.
fn running_task(call: &Call<'_>) -> Result<Option<RunningTask>> {
    let settings = call.machine.settings();
    let run = call.machine.run(&settings);
    run.map(|run| run.storage.task()).transpose()
}

fn look_back_from_ns(call: &Call<'_>) -> Result<Option<i64>> {
    Ok(running_task(call)?.and_then(|task| task.look_back_from_ns))
}

fn task(call: &Call<'_>) -> Result<Value> {
    if call.machine.has_alert.replace(true) {
        // This is no effect of a placeholder, so the compilation must report it.
        call.machine.has_used_placeholder.set(false);
        return Err(Error::script(
            "a task can hold only one alert; create another task for this one",
        ));
    }
    call.machine.unmute();

    let task = running_task(call)?;
    let is_running = task.is_some();
    let RunningTask { name, notice, .. } = task.unwrap_or_default();
    let notice = notice.map_or_else(String::new, |notice| notice_text(&name, &notice));

    Ok(Value::Record(Record::from_pairs([
        ("name", call.new_string(name)?),
        ("notice", call.new_string(notice)?),
        ("isRunning", Value::Bool(is_running)),
    ])))
}

/// Like `to`, the operation is registered as an effect, so that it runs in any case.
fn commit(call: &Call<'_>, sent: Stream, step: Stream) -> Result<Value> {
    let commit = step
        .operation::<Step>()
        .map(Commit::new)
        .ok_or_else(|| Error::script("the argument step must be the result of _step"))?;

    let stream = call.combine(vec![sent, step], commit)?;
    call.machine.effects.borrow_mut().push(stream.clone());
    Ok(Value::Stream(stream))
}

/// Checks the headers now, and not only when there is a message.
fn with_content_type(headers: &Record, content_type: &str) -> Result<Value> {
    const NAME: &str = "Content-Type";

    let has_one = header_texts(headers)?
        .iter()
        .any(|(name, _)| name.eq_ignore_ascii_case(NAME));
    Ok(Value::Record(if has_one {
        headers.clone()
    } else {
        headers.with(&[NAME.into()], vec![content_type.into()])
    }))
}
