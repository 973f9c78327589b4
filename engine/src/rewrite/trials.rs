//! Edits that suit only some types. Tokens do not tell a type, so ClickHouse is asked whether the statement stays valid.

use std::collections::BTreeMap;

use sql_protocol::EngineError;

use super::Rewriter;
use super::edits::Edits;
use super::outline::Span;

pub(super) trait Trial: Clone {
    /// The function, and the argument whose type decides.
    fn call(&self) -> (&'static str, Span);

    fn edit(&self, edits: &mut Edits);
}

/// The trials with which the statement is valid. `None` if it is invalid without any, or fails on empty tables.
pub(super) fn passing<T: Trial>(
    rewriter: &mut Rewriter<'_>,
    trials: &[T],
) -> Result<Option<Vec<T>>, EngineError> {
    if trials.is_empty() || is_valid_with(rewriter, trials)? {
        return Ok(Some(trials.to_vec()));
    }
    if !is_valid_with::<T>(rewriter, &[])? {
        return Ok(None);
    }

    // Equal calls are tried together, since one of them may be the key of a group.
    let mut equal_calls: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for trial in trials {
        let (function, argument) = trial.call();
        let column = rewriter.outline.column(argument.clone());
        let argument = column.map_or_else(|| rewriter.text(argument), String::from);
        let key = (function, argument.replace(char::is_whitespace, ""));
        equal_calls.entry(key).or_default().push(trial.clone());
    }

    let mut passed = Vec::new();
    for trials in equal_calls.into_values() {
        if is_valid_with(rewriter, &trials)? {
            passed.extend(trials);
        }
    }
    Ok(Some(passed))
}

fn is_valid_with<T: Trial>(rewriter: &mut Rewriter<'_>, trials: &[T]) -> Result<bool, EngineError> {
    let mut edits = rewriter.edits.clone();
    for trial in trials {
        trial.edit(&mut edits);
    }
    rewriter.is_valid(&rewriter.query(&edits))
}
