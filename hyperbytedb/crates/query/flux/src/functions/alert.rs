//! The native part of the package `hyperbytedb/alert`, which is otherwise written in Flux.

use super::declare::declare;
use super::{Call, Function};
use crate::error::{Error, Result};
use crate::storage::{FIELD, MEASUREMENT, RunningTask};
use crate::stream::{Stream, each_table};
use crate::table::{Column, Table};
use crate::value::{Record, Value};
use crate::vector::Vector;

/// Every alert calls it once.
pub(crate) const TASK: &str = "hyperbytedb/alert._task";

pub(super) const FUNCTIONS: &[Function] = declare! {
    Tables, call;
    /// The `id`, the `name` and `hasReceiver` of the running task. While the script is compiled, `isRunning` is false.
    "hyperbytedb/alert._task"() => task(call);
    /// Adds the column `_alertSubject`, which names the series of each table.
    tables: Stream |> "hyperbytedb/alert._addSubject"() => call.then(tables, each_table(|table, _| Ok(add_subject(table))));
};

/// The state of an alert is stored under this id. It cannot be part of the script, because a copy would then share the
/// state.
fn task(call: &Call<'_>) -> Result<Value> {
    if call.machine.has_alert.replace(true) {
        // This is no effect of a placeholder, so the compilation must report it.
        call.machine.has_used_placeholder.set(false);
        return Err(Error::script(
            "a task can hold only one alert; create another task for this one",
        ));
    }

    let settings = call.machine.settings();
    let run = call.machine.run(&settings);
    let RunningTask { id, name } = match run {
        Some(run) => run.storage.task()?,
        None => RunningTask::default(),
    };

    Ok(Value::Record(Record::from_pairs([
        ("id", call.new_string(id)?),
        ("name", call.new_string(name)?),
        ("hasReceiver", Value::Bool(settings.may_send)),
        ("isRunning", Value::Bool(run.is_some())),
    ])))
}

fn add_subject(mut table: Table) -> Table {
    let subject = Value::from(subject(&table).as_str());
    table.put(Column::new("_alertSubject", Vector::Constant(subject)));
    table
}

/// The measurement, the field and the sorted tags, such as `air temperature floor=2 room=attic`.
fn subject(table: &Table) -> String {
    let mut measurement = "";
    let mut field = "";
    let mut tags = Vec::new();
    for column in table.key_columns() {
        match (&*column.name, column.values.string(0)) {
            (MEASUREMENT, Some(name)) => measurement = name,
            (FIELD, Some(name)) => field = name,
            (key, Some(value)) if !value.is_empty() => tags.push((key, value)),
            _ => {}
        }
    }
    tags.sort_unstable();

    let mut subject = format!("{measurement} {field}");
    for (key, value) in tags {
        subject.extend([" ", key, "=", value]);
    }
    to_tag_value(&subject)
}

/// Listeners accept names that `to` refuses. One such series would keep the state of all others from being stored.
fn to_tag_value(text: &str) -> String {
    let ending = if text.ends_with('\\') { " " } else { "" };
    text.replace('\n', " ") + ending
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn subject_has_sorted_tags_and_neither_a_line_feed_nor_a_final_backslash() {
        let key = [
            ("path", "C:\\"),
            (FIELD, "free"),
            ("note", "a\nb"),
            ("absent", ""),
            (MEASUREMENT, "disk"),
        ];
        let columns = key.map(|(name, value)| Column::key(name, value.into()));

        let table = Table::new(columns.into(), 1);
        assert_eq!(subject(&table), "disk free note=a b path=C:\\ ");
    }
}
