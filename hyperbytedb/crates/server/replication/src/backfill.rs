//! Converts backfill changes to and from protobuf messages.

use proto::v1::{self, backfill::Step, change::Kind};
use storage::{
    BackfillProgress, BackfillRange, BackfillState, BackfillStep, SchemaChange, Version,
};

use super::error::ChangeDecodeError;

/// Converts a change of a backfill to its message.
pub fn encode(database: String, query: String, step: BackfillStep) -> Kind {
    let step = match step {
        BackfillStep::Start {
            range,
            if_never_run,
        } => Step::Start(v1::StartBackfill {
            from_ns: range.from_ns,
            to_ns: range.to_ns,
            only_first: if_never_run,
        }),
        BackfillStep::Progress { created, progress } => Step::Progress(v1::BackfillProgress {
            of: created.0,
            state: encode_state(progress.state).into(),
            start_ns: progress.times.map(|(start, _)| start),
            end_ns: progress.times.map_or(0, |(_, end)| end),
            done_ns: progress.done_ns,
            points: progress.points,
            error: progress.error,
            refused: progress.rejection,
        }),
        BackfillStep::Cancel => Step::Cancel(v1::CancelBackfill {}),
    };
    Kind::Backfill(v1::Backfill {
        database,
        query,
        step: Some(step),
    })
}

/// Converts a message to a change.
///
/// # Errors
/// When this version does not know the step.
pub fn decode(message: v1::Backfill) -> Result<SchemaChange, ChangeDecodeError> {
    let step = match message.step.ok_or(ChangeDecodeError::UnknownBackfillStep)? {
        Step::Start(start) => BackfillStep::Start {
            range: BackfillRange {
                from_ns: start.from_ns,
                to_ns: start.to_ns,
            },
            if_never_run: start.only_first,
        },
        Step::Progress(progress) => BackfillStep::Progress {
            created: Version(progress.of),
            progress: BackfillProgress {
                state: decode_state(progress.state)?,
                times: progress.start_ns.map(|start| (start, progress.end_ns)),
                done_ns: progress.done_ns,
                points: progress.points,
                error: progress.error,
                rejection: progress.refused,
            },
        },
        Step::Cancel(v1::CancelBackfill {}) => BackfillStep::Cancel,
    };
    Ok(SchemaChange::Backfill {
        database: message.database,
        query: message.query,
        step,
    })
}

fn encode_state(state: BackfillState) -> v1::BackfillState {
    match state {
        BackfillState::Running => v1::BackfillState::Running,
        BackfillState::Finished => v1::BackfillState::Finished,
        BackfillState::Cancelled => v1::BackfillState::Cancelled,
        BackfillState::Failed => v1::BackfillState::Failed,
    }
}

fn decode_state(number: i32) -> Result<BackfillState, ChangeDecodeError> {
    match v1::BackfillState::try_from(number) {
        Ok(v1::BackfillState::Running) => Ok(BackfillState::Running),
        Ok(v1::BackfillState::Finished) => Ok(BackfillState::Finished),
        Ok(v1::BackfillState::Cancelled) => Ok(BackfillState::Cancelled),
        Ok(v1::BackfillState::Failed) => Ok(BackfillState::Failed),
        Ok(v1::BackfillState::Unspecified) | Err(_) => {
            Err(ChangeDecodeError::UnknownBackfillState(number))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backfill_steps_survive_encoding_and_decoding() {
        let start = |from_ns| BackfillStep::Start {
            range: BackfillRange { from_ns, to_ns: 9 },
            if_never_run: true,
        };
        let progress = |state, times| BackfillStep::Progress {
            created: Version(7),
            progress: BackfillProgress {
                state,
                times,
                done_ns: 5,
                points: 3,
                error: Some("e".to_string()),
                rejection: Some("r".to_string()),
            },
        };
        for step in [
            start(None),
            start(Some(0)),
            progress(BackfillState::Running, None),
            progress(BackfillState::Running, Some((0, 9))),
            progress(BackfillState::Finished, Some((1, 9))),
            progress(BackfillState::Failed, None),
            progress(BackfillState::Cancelled, None),
            BackfillStep::Cancel,
        ] {
            let encoded = encode("db".to_string(), "q".to_string(), step.clone());
            let Kind::Backfill(encoded) = encoded else {
                panic!("{encoded:?}");
            };
            let decoded = decode(encoded).unwrap();
            let expected = SchemaChange::Backfill {
                database: "db".to_string(),
                query: "q".to_string(),
                step,
            };
            assert_eq!(decoded, expected);
        }
    }
}
