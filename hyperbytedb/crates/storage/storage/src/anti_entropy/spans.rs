//! Divides time into spans with the same set of files. Does no I/O.

/// Consecutive hours in which the same files may have rows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HourSpan {
    /// Both ends included.
    pub hours: (i64, i64),
    /// Indexes into the list of files, ascending.
    pub files: Vec<usize>,
}

/// Splits time into spans wherever a file begins or ends. `files` holds each file's inclusive range of hours.
pub fn split_into_spans(files: &[(i64, i64)]) -> Vec<HourSpan> {
    let mut by_start: Vec<usize> = (0..files.len()).collect();
    by_start.sort_unstable_by_key(|file| files[*file]);
    let mut upcoming = by_start.into_iter().peekable();
    let mut open: Vec<usize> = Vec::new();
    let mut spans = Vec::new();
    let mut hour = i64::MIN;
    loop {
        open.retain(|file| files[*file].1 >= hour);
        if open.is_empty() {
            let Some(next) = upcoming.peek() else {
                return spans;
            };
            hour = files[*next].0;
        }
        while let Some(next) = upcoming.next_if(|file| files[*file].0 <= hour) {
            open.push(next);
        }
        let first_end = open.iter().map(|file| files[*file].1).min();
        let before_next_start = upcoming.peek().map(|file| files[*file].0 - 1);
        let last = first_end
            .into_iter()
            .chain(before_next_start)
            .min()
            .unwrap_or(hour);
        let mut span_files = open.clone();
        span_files.sort_unstable();
        spans.push(HourSpan {
            hours: (hour, last),
            files: span_files,
        });
        match last.checked_add(1) {
            Some(next) => hour = next,
            None => return spans,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn each_hour_belongs_to_one_span_that_lists_its_files(
            files in proptest::collection::vec((0..40_i64, 0..12_i64), 0..12)
        ) {
            let files: Vec<(i64, i64)> =
                files.into_iter().map(|(first, length)| (first, first + length)).collect();
            let spans = split_into_spans(&files);
            for hour in -1..60 {
                let is_within = |hours: &(i64, i64)| hours.0 <= hour && hour <= hours.1;
                let expected: Vec<usize> =
                    (0..files.len()).filter(|file| is_within(&files[*file])).collect();
                let mut matching = spans.iter().filter(|span| is_within(&span.hours));
                prop_assert_eq!(
                    matching.next().map_or(Vec::new(), |span| span.files.clone()),
                    expected
                );
                prop_assert!(matching.next().is_none());
            }
            prop_assert!(spans.len() <= 2 * files.len());
        }
    }
}
