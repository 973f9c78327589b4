//! The corrections that a statement can do without, and the search for those that it must.
//!
//! A correction may give a value a type that the statement cannot use, as `DateTime64` for the key of a `RANGE` frame.
//! If a statement fails with such an error, it is rehearsed with fewer corrections, and runs without those that cause
//! the error. What is left out there has ClickHouse's meaning.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};

use sql_protocol::EngineError;

use super::outline::{Outline, Span};
use crate::error::is_type_error;

/// Each rewrites and plans the whole statement. These suffice to find a dozen faulty corrections among hundreds.
const REHEARSALS_MAX: usize = 200;
/// The error of a statement that no choice of corrections can mend must not take long.
const GUESSES_MAX: usize = 32;

/// Where dropping either of two corrections would do, the earlier rule is kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Rule {
    MixedNumbers,
    Decimals,
    Products,
    NullForEmpty,
    NullableAggregate,
    NullKeysOfTotals,
    NullKeysInRange,
    NullableNeighbour,
    QuantifiedComparison,
    SimpleCase,
    ConcatWs,
    Characters,
    StableStatistic,
    NullableStatistic,
    TextCast,
    NullableCast,
    TimeConstant,
    TimestampFraction,
    WideDate,
    Epoch,
}

/// One use of a rule.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Correction {
    pub(super) rule: Rule,
    /// The same for equal expressions. One of them may be the key of a group, and so they may have to agree.
    expression: u64,
    tokens: (usize, usize),
}

pub type Corrections = BTreeSet<Correction>;

impl Correction {
    pub(super) fn new(rule: Rule, outline: &Outline<'_>, span: Span) -> Self {
        let is_qualifier =
            |index: usize| outline.is_symbol(index, '.') || outline.is_symbol(index + 1, '.');
        let mut hasher = DefaultHasher::new();
        for index in span.clone().filter(|&index| !is_qualifier(index)) {
            let text = outline.tokens[index].value().to_ascii_lowercase();
            text.hash(&mut hasher);
        }

        Self {
            rule,
            expression: hasher.finish(),
            tokens: (span.start, span.end),
        }
    }

    /// That of a rule which is a setting.
    pub(super) fn of_statement(rule: Rule) -> Self {
        Self {
            rule,
            expression: 0,
            tokens: (0, 0),
        }
    }
}

/// The corrections among `made` that cause a type error; `None` if the error has another cause. `rehearse` plans the
/// statement without some corrections, and returns its error.
pub fn faulty_corrections(
    made: &Corrections,
    mut rehearse: impl FnMut(&Corrections) -> Option<EngineError>,
) -> Option<Corrections> {
    if made.is_empty() {
        return None;
    }
    let mut type_error = |dropped: &Corrections| rehearse(dropped).filter(is_type_error);

    // An error that planning does not show lies in the data.
    let error = type_error(&Corrections::new())?;
    let mut dropped = match type_error(made) {
        None => made.clone(),
        Some(other) if cause(&other) == cause(&error) => return None,
        // The statement needs some of its corrections.
        Some(_) => guesses(made).find(|guess| type_error(guess).is_none())?,
    };

    let mut parts = Vec::from_iter(
        halves(dropped.iter().copied().collect())
            .into_iter()
            .flatten(),
    );
    for _ in 0..REHEARSALS_MAX {
        let Some(part) = parts.pop() else {
            break;
        };
        let rest = &dropped - &part.iter().copied().collect();
        if type_error(&rest).is_none() {
            dropped = rest;
        } else {
            parts.extend(halves(part).into_iter().flatten());
        }
    }
    Some(dropped)
}

/// The message without the part of the statement that it quotes.
fn cause(error: &EngineError) -> &str {
    let quotations = ["n scope ", "while executing "].iter();
    let end = quotations
        .filter_map(|words| error.message.find(words))
        .min();
    &error.message[..end.unwrap_or(error.message.len())]
}

/// The corrections of one rule and all the others, then each single one and all the others.
fn guesses(made: &Corrections) -> impl Iterator<Item = Corrections> {
    let all: Vec<_> = made.iter().copied().collect();
    let rules = all.chunk_by(|a, b| a.rule == b.rule);
    let mut seen = BTreeSet::from([Corrections::new(), made.clone()]);

    let guesses: Vec<_> = (rules.chain(all.chunks(1)))
        .map(|part| part.iter().copied().collect::<Corrections>())
        .flat_map(|part| [made - &part, part])
        .filter(|guess| seen.insert(guess.clone()))
        .take(GUESSES_MAX)
        .collect();
    guesses.into_iter()
}

/// The second half and the first. Equal expressions are parted only if there are no others.
fn halves(mut corrections: Vec<Correction>) -> Option<[Vec<Correction>; 2]> {
    let key = |position: usize| (corrections[position].rule, corrections[position].expression);
    let middle = corrections.len() / 2;
    let boundary = (1..corrections.len()).min_by_key(|&position| {
        (
            key(position - 1) == key(position),
            position.abs_diff(middle),
        )
    })?;

    let second = corrections.split_off(boundary);
    Some([second, corrections])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::{code, engine_error};

    fn correction(number: usize) -> Correction {
        Correction {
            rule: Rule::Epoch,
            expression: number as u64 / 3,
            tokens: (number, number + 1),
        }
    }

    #[test]
    fn search_drops_exactly_the_faulty_corrections() {
        let made = (0..300).map(correction).collect();
        for (first, distance) in (0..300).step_by(7).zip(25..) {
            let faulty: Corrections = (first..300).step_by(distance).map(correction).collect();
            let rehearse = |dropped: &Corrections| {
                let message = format!("{:?}", faulty.difference(dropped).next()?);
                Some(engine_error(code::ILLEGAL_TYPE_OF_ARGUMENT, message))
            };

            assert_eq!(faulty_corrections(&made, rehearse), Some(faulty.clone()));
        }
    }
}
