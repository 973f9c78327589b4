//! The shapes of data, and the statements that are tried on each.

use std::fmt;

use process_tests::random::SeededRng;
use process_tests::setting;

/// The cases of a shape that the seed adds at the usual size.
const RANDOM_CASES: usize = 1;
const DAY_SECONDS: u64 = 86_400;

/// The measurement `m`, with a point of each series in each of its first minutes. Its fields are `f0`, `f1` and so on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Shape {
    /// Also has the measurement `narrow`, with one field.
    Wide,
    ManySeries,
    ManyWideSeries,
    LongTexts,
}

pub const SHAPES: [Shape; 4] = [
    Shape::Wide,
    Shape::ManySeries,
    Shape::ManyWideSeries,
    Shape::LongTexts,
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    Json,
    ChunkedJson,
    Csv,
    MessagePack,
}

const FORMATS: [Format; 4] = [
    Format::Json,
    Format::ChunkedJson,
    Format::Csv,
    Format::MessagePack,
];

impl Format {
    pub fn media_type(self) -> &'static str {
        match self {
            Format::Json | Format::ChunkedJson => "application/json",
            Format::Csv => "application/csv",
            Format::MessagePack => "application/x-msgpack",
        }
    }

    pub fn parameters(self) -> &'static str {
        match self {
            Format::ChunkedJson => "&chunked=true&chunk_size=5000000",
            _ => "",
        }
    }
}

/// What a statement must do. An answer has at least one byte for each of its `cells`.
#[derive(Debug, Clone, Copy)]
pub enum Outcome {
    Answer {
        cells: u64,
    },
    AnswerOrRefusal {
        cells: u64,
    },
    /// Writes this many points with the field `f0` to the database `copy`.
    Copy {
        points: u64,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    AllRows,
    AllMeasurements,
    ComputedColumns,
    FilledSeconds,
    FilledMinutes,
    RepeatedValues,
    LastOfEachSeries,
    Subquery,
    Copy,
    RollUp,
    ShowSeries,
    ShowGroups,
    ShowTenthOfGroups,
}

const KINDS: [Kind; 13] = [
    Kind::AllRows,
    Kind::AllMeasurements,
    Kind::ComputedColumns,
    Kind::FilledSeconds,
    Kind::FilledMinutes,
    Kind::RepeatedValues,
    Kind::LastOfEachSeries,
    Kind::Subquery,
    Kind::Copy,
    Kind::RollUp,
    Kind::ShowSeries,
    Kind::ShowGroups,
    Kind::ShowTenthOfGroups,
];

pub struct Case {
    pub shape: Shape,
    kind: Kind,
    pub format: Format,
    pub statement: String,
    pub outcome: Outcome,
}

impl fmt::Display for Case {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            out,
            "{:?} of {:?} as {:?}",
            self.kind, self.shape, self.format
        )
    }
}

impl Shape {
    fn series(self) -> u64 {
        match self {
            Shape::Wide | Shape::LongTexts => 1,
            Shape::ManySeries => setting::size(100_000, 400_000),
            Shape::ManyWideSeries => setting::size(4_000, 10_000),
        }
    }

    pub fn fields(self) -> u64 {
        match self {
            Shape::Wide => 1_000,
            Shape::ManyWideSeries => 100,
            Shape::ManySeries | Shape::LongTexts => 1,
        }
    }

    fn minutes(self) -> u64 {
        match self {
            Shape::Wide => setting::size(3_000, 10_000),
            Shape::ManySeries | Shape::ManyWideSeries => 1,
            Shape::LongTexts => setting::size(8_000, 20_000),
        }
    }

    fn text_bytes(self) -> u64 {
        if self == Shape::LongTexts { 4_000 } else { 0 }
    }

    fn narrow_rows(self) -> u64 {
        if self == Shape::Wide { 5_000 } else { 0 }
    }

    fn points(self) -> u64 {
        self.series() * self.minutes()
    }

    /// The size of all rows, each with a time, a series and a version.
    pub fn memtable_mib(self) -> u64 {
        (self.points() * (20 + 8 * self.fields() + self.text_bytes())).div_ceil(1 << 20)
    }

    pub fn lines(self) -> impl Iterator<Item = String> {
        let value = match self {
            Shape::LongTexts => format!("\"{}\"", "x".repeat(self.text_bytes() as usize)),
            _ => "0.5".to_string(),
        };
        let fields: Vec<String> = (0..self.fields())
            .map(|field| format!("f{field}={value}"))
            .collect();
        let fields = fields.join(",");

        let narrow = (0..self.narrow_rows()).map(|time| format!("narrow other=1 {time}\n"));
        let points = (0..self.points()).map(move |point| {
            let pod = point % self.series();
            let seconds = point / self.series() * 60;
            format!(
                "m,app=web,container=c{},namespace=team-{},node=worker-{}.internal,pod=web-7d9f8c6b5d-{pod:07},zone=a {fields} {seconds}000000000\n",
                pod % 5,
                pod % 50,
                pod % 200
            )
        });
        narrow.chain(points)
    }

    /// The cases that took the most memory without a bound in bytes.
    fn largest_cases(self) -> Vec<(Kind, Format)> {
        match self {
            Shape::Wide => vec![
                (Kind::Copy, Format::Json),
                (Kind::AllMeasurements, Format::ChunkedJson),
                (Kind::ComputedColumns, Format::Csv),
            ],
            Shape::ManySeries => vec![
                (Kind::ShowSeries, Format::Csv),
                (Kind::ShowGroups, Format::Json),
                (Kind::ShowTenthOfGroups, Format::MessagePack),
            ],
            Shape::ManyWideSeries => vec![
                (Kind::RollUp, Format::Json),
                (Kind::FilledSeconds, Format::Json),
                (Kind::FilledMinutes, Format::Csv),
            ],
            Shape::LongTexts => vec![
                (Kind::AllRows, Format::MessagePack),
                (Kind::RepeatedValues, Format::Json),
            ],
        }
    }

    pub fn cases(self, rng: &mut SeededRng) -> Vec<Case> {
        let all: Vec<(Kind, Format)> = KINDS
            .into_iter()
            .flat_map(|kind| FORMATS.map(|format| (kind, format)))
            .collect();
        let mut usual = self.largest_cases();
        usual.extend((0..RANDOM_CASES).map(|_| all[rng.below(all.len())]));

        setting::size(usual, all)
            .into_iter()
            .map(|(kind, format)| {
                let (statement, outcome) = self.statement(kind);
                Case {
                    shape: self,
                    kind,
                    format,
                    statement,
                    outcome,
                }
            })
            .collect()
    }

    fn statement(self, kind: Kind) -> (String, Outcome) {
        let answer = |cells| Outcome::Answer { cells };
        let answer_or_refusal = |cells| Outcome::AnswerOrRefusal { cells };
        let values = self.points() * self.fields();
        let filled = |seconds: u64, interval: u64, fill: &str| {
            format!(
                "SELECT last(*) FROM m WHERE time >= 0 AND time < {seconds}s GROUP BY time({interval}s) fill({fill})"
            )
        };
        let day_of_seconds = answer_or_refusal(DAY_SECONDS * self.fields());

        match kind {
            Kind::AllRows => (
                "SELECT * FROM m GROUP BY *".into(),
                answer(values + self.points() * self.text_bytes()),
            ),
            Kind::AllMeasurements => {
                let cells = values + self.narrow_rows() * self.fields();
                ("SELECT * FROM /.*/ GROUP BY *".into(), answer(cells))
            }
            Kind::ComputedColumns => {
                let column = if self == Shape::LongTexts {
                    "f0"
                } else {
                    "abs(f0)"
                };
                let count = if self == Shape::Wide { 2_000 } else { 4 };
                let statement = format!(
                    "SELECT {} FROM m GROUP BY *",
                    vec![column; count].join(", ")
                );
                (statement, answer(self.points() * count as u64))
            }
            Kind::FilledSeconds => (filled(DAY_SECONDS, 1, "0"), day_of_seconds),
            Kind::RepeatedValues => (filled(DAY_SECONDS, 1, "previous"), day_of_seconds),
            Kind::FilledMinutes => {
                // With 100 fields, these take more than half of the limit, and must be answered.
                let days = setting::size(3, 10);
                let cells = days * 1_440 * self.fields();
                let outcome = if self == Shape::ManyWideSeries {
                    answer(cells)
                } else {
                    answer_or_refusal(cells)
                };
                (filled(days * DAY_SECONDS, 60, "0"), outcome)
            }
            Kind::LastOfEachSeries => (
                "SELECT last(*) FROM m GROUP BY *".into(),
                answer(self.series() * self.fields()),
            ),
            Kind::Subquery => (
                "SELECT * FROM (SELECT * FROM m GROUP BY *) GROUP BY *".into(),
                answer(values),
            ),
            Kind::Copy => (
                "SELECT * INTO copy..m FROM m GROUP BY *".into(),
                Outcome::Copy {
                    points: self.points(),
                },
            ),
            Kind::RollUp => {
                let statement = "SELECT last(*) AS * INTO copy..m FROM m WHERE time >= 0 AND time < 1m GROUP BY time(1m), *";
                (
                    statement.into(),
                    Outcome::Copy {
                        points: self.series(),
                    },
                )
            }
            Kind::ShowSeries => ("SHOW SERIES".into(), answer(self.series() * 50)),
            Kind::ShowTenthOfGroups => (
                "SHOW SERIES CARDINALITY WHERE namespace =~ /-[0-4]$/ GROUP BY *".into(),
                answer(self.series() * 5),
            ),
            Kind::ShowGroups => (
                "SHOW SERIES CARDINALITY GROUP BY *".into(),
                answer_or_refusal(self.series() * 50),
            ),
        }
    }
}
