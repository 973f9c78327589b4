//! Random conditions on the columns `time`, `host`, `region`, `v` and `n`.
//!
//! Generators are lists of templates. `<name>` in a template is replaced by a random piece of that kind, and `@` by the
//! qualifier of the table that the condition is about.

use process_tests::random::SeededRng;

use crate::random::{Choose, DAY, HOSTS, HOUR, MINUTE, REGIONS, SECOND, format_time};
use crate::request::literal;

/// The midnights before 2021, before the clock changes of Europe and America, and before the start of a quarter.
const ANCHORS: [i64; 5] = [
    1_609_459_200,
    1_616_889_600,
    1_617_235_200,
    1_635_638_400,
    1_636_243_200,
];
const ZONES: [&str; 7] = [
    "UTC",
    "Europe/Berlin",
    "America/New_York",
    "Asia/Kathmandu",
    "Australia/Lord_Howe",
    "Pacific/Kiritimati",
    "Pacific/Pago_Pago",
];

/// A few instants that both points and constants are drawn from, so that points lie exactly on bounds.
pub struct TimePool(Vec<i64>);

impl TimePool {
    pub fn random(rng: &mut SeededRng) -> Self {
        Self::around(&ANCHORS, rng)
    }

    /// Instants within three days of the anchors, which are in seconds.
    pub fn around(anchors: &[i64], rng: &mut SeededRng) -> Self {
        let instant = |_| {
            let (step, steps) = rng.pick(&[(15 * MINUTE, 24), (HOUR, 26), (DAY, 3)]);
            rng.pick(anchors) * SECOND + (rng.below(2 * steps) as i64 - steps as i64) * step
        };
        Self((0..100).map(instant).collect())
    }

    pub fn time(&self, rng: &mut SeededRng) -> i64 {
        let offsets = [
            0,
            0,
            0,
            1,
            -1,
            1_000_000,
            SECOND / 2,
            SECOND,
            -SECOND,
            7 * MINUTE,
        ];
        rng.pick(&self.0) + rng.pick(&offsets)
    }
}

/// Expressions of type `DateTime64`.
const EXACT_TIMES: &[&str] = &[
    "toTimeZone(@time, <zone>)",
    "toDateTime64(@time, 3)",
    "toDateTime64(@time, 0, <zone>)",
    "toStartOfSecond(@time)",
    "toStartOfMillisecond(@time)",
    "@time + INTERVAL 90 MINUTE",
    "@time - INTERVAL 1 DAY",
    "toStartOfInterval(@time, INTERVAL 2500 MILLISECOND)",
    "toNullable(@time)",
    "CAST(@time AS DateTime64(1, <zone>))",
    "greatest(@time, toDateTime64('2021-04-01', 9))",
];

/// Expressions of type `DateTime`.
const ROUNDED_TIMES: &[&str] = &[
    "toDateTime(@time)",
    "toDateTime(@time, <zone>)",
    "CAST(@time AS DateTime)",
    "toStartOfMinute(@time)",
    "toStartOfFiveMinutes(@time)",
    "toStartOfFifteenMinutes(@time)",
    "toStartOfHour(@time)",
    "toStartOfHour(@time, <zone>)",
    "toStartOfDay(@time)",
    "toStartOfDay(@time, <zone>)",
    "toStartOfDay(toTimeZone(@time, <zone>))",
    "toStartOfHour(toStartOfInterval(@time, <interval>))",
    "toStartOfInterval(@time, <interval>)",
    "toStartOfInterval(@time, <interval>, <zone>)",
    "toStartOfInterval(toDateTime(@time), <interval>)",
    "toStartOfInterval(toDateTime(@time), <interval>)",
    "toDateTime(toDate(@time), <zone>)",
    "toDateTime(toDate(@time, <zone>))",
    "date_trunc('hour', @time)",
    "date_trunc('day', @time, <zone>)",
    "timeSlot(@time)",
];

/// Expressions of type `Date` or `Date32`.
const DATES: &[&str] = &[
    "toDate(@time)",
    "toDate(@time, <zone>)",
    "toDate(toTimeZone(@time, <zone>))",
    "toDate32(@time)",
    "CAST(@time AS Date)",
    "toMonday(@time)",
    "toStartOfWeek(@time)",
    "toStartOfWeek(@time, 1, <zone>)",
    "date_trunc('month', @time)",
    "toStartOfMonth(@time)",
    "toStartOfMonth(@time, <zone>)",
    "toStartOfQuarter(@time)",
    "toStartOfYear(@time)",
    "toLastDayOfMonth(@time)",
    "toStartOfInterval(@time, INTERVAL 2 WEEK)",
    "toStartOfInterval(@time, INTERVAL 5 MONTH)",
];

const INTERVALS: &[&str] = &[
    "INTERVAL 20 second",
    "INTERVAL 3600 second",
    "INTERVAL 7 MINUTE",
    "INTERVAL 90 MINUTE",
    "INTERVAL 1 HOUR",
    "INTERVAL 5 HOUR",
    "INTERVAL 1 DAY",
    "INTERVAL 3 DAY",
];

/// Constants that can be compared with every kind of time.
const CONSTANTS: &[&str] = &[
    "'<day>'",
    "toDate('<day>')",
    "toDate32('<day>')",
    "toDateTime(<epoch>)",
    "toDateTime(<epoch>, <zone>)",
    "toDateTime('<second>')",
    "toDateTime('<second>', <zone>)",
    "toDateTime('<second>') - <interval>",
    "toDateTime64('<nanosecond>', 3)",
    "toDateTime64('<nanosecond>', 9)",
    "toDateTime64('<nanosecond>', 6, <zone>)",
    "CAST('<nanosecond>' AS Nullable(DateTime64(9)))",
    "fromUnixTimestamp64Milli(<epoch>500)",
    "fromUnixTimestamp64Nano(<epoch>000000001)",
    "parseDateTime64BestEffort('<second>+05:45')",
    "<time parameter>",
    "<time parameter>",
];

const TIME_COMPARISONS: &[&str] = &[
    "@time <compare> <constant>",
    "@time <compare> <constant>",
    "<constant> <compare> @time",
    "@time <compare> '<second>'",
    "@time <compare> '<nanosecond>'",
    "@time <compare> <epoch>",
    "@time <compare> <epoch>.5",
    "@time BETWEEN <range>",
    "@time NOT BETWEEN <range>",
    "@time IN ('<nanosecond>', '<nanosecond>', '<second>')",
    "@time <compare> <distant constant>",
    "<rounded time> <compare> <distant constant>",
    "<date> <compare> <distant constant>",
    "<exact time> <compare> <constant>",
    "<exact time> <compare> '<nanosecond>'",
    "<rounded time> <compare> <constant>",
    "<rounded time> <compare> <constant>",
    "<constant> <compare> <rounded time>",
    "<rounded time> <compare> '<second>'",
    "<rounded time> <compare> <epoch>",
    "<rounded time> BETWEEN <range>",
    "<date> <compare> <constant>",
    "<date> <compare> '<day>'",
    "toDate(@time) IN ('<day>', '<day>')",
    "toUnixTimestamp(@time) <compare> <epoch>",
    "toUnixTimestamp(<rounded time>) <compare> <epoch>",
    "toUnixTimestamp64Milli(@time) <compare> <epoch>001",
    "toUnixTimestamp64Nano(@time) <compare> <epoch>000000000",
    "toUInt32(@time) <compare> <epoch>",
    "toInt64(<exact time>) <compare> <epoch>.5",
    "toHour(@time) <compare> 12",
];

const DISTANT_CONSTANTS: &[&str] = &[
    "now()",
    "now64() - INTERVAL 1 DAY",
    "today()",
    "toDateTime(0)",
    "toDate('2149-06-06')",
    "toDateTime64('1969-12-31 23:59:59.5', 3)",
    "toDateTime64('1950-01-01', 0)",
    "toDateTime64('2200-01-01', 3)",
];

const TAG_COMPARISONS: &[&str] = &[
    "@host = <host>",
    "@host = <host>",
    "<host> = @host",
    "@host != <host>",
    "@host <compare> <host>",
    "@host = <host parameter>",
    "@host IN <hosts parameter>",
    "@host IN (<host>)",
    "@host IN (<host>, <host>, <host>)",
    "@host IN (<host>, <host>, <host>)",
    "@host IN [<host>, <host>]",
    "@host IN (<host>, NULL, concat('a', 'b'))",
    "@host NOT IN (<host>, <host>)",
    "(@host = <host> OR @host = <host> OR @host = <host> OR @host = <host>)",
    "(@host != <host> AND @host != <host> AND @host != <host>)",
    "(@host, @region) IN ((<host>, <region>), (<host>, <region>), (<region>, <host>))",
    "has([<host>, <host>], @host)",
    "@host = toFixedString('a', 2)",
    "@host = toNullable(<host>)",
    "@host = CAST('b' AS Enum('b' = 42))",
    "toString(@host) = <host>",
    "CAST(@host AS Nullable(String)) IN (<host>, <host>)",
    "arrayExists(x -> x = @host, [<host>, <host>])",
    "lower(@host) = <host>",
    "lower(@host) IN (<host>, 'a')",
    "@host LIKE <like>",
    "@host LIKE <like>",
    "@host NOT LIKE <like>",
    "@host ILIKE <like>",
    "match(@host, <pattern>)",
    "match(@host, <pattern>)",
    "NOT match(@host, <pattern>)",
    "startsWith(@host, <host>)",
    "endsWith(@host, <host>)",
    "notEmpty(@host)",
    "@host = @region",
    "empty(@host)",
    "@region = <region>",
    "@region = <region>",
    "@region != <region>",
    "@region IN (<region>, <region>)",
];

const OTHER_COMPARISONS: &[&str] = &[
    "@v <compare> 50",
    "@n % 3 = 1",
    "@v IS NULL",
    "@n IS NOT NULL",
    "@host IS NULL",
    "@time IS NULL",
];

const COMBINATIONS: &[&str] = &[
    "(<condition> AND <condition>)",
    "(<condition> AND <condition>)",
    "(<condition> AND <condition>)",
    "(<condition> OR <condition>)",
    "(<condition> OR <condition>)",
    "(<condition> OR <condition> OR <condition>)",
    "(NOT (<condition>))",
    "(NOT (<condition> AND <condition>))",
    "((<condition>) = 0)",
    "xor(<condition>, <condition>)",
    "if(<condition>, <condition>, <condition>)",
    "ifNull(<condition>, 1)",
];

const LIKE_PATTERNS: &[&str] = &[
    "a%",
    "%",
    "",
    "_",
    "%b",
    "%_%_",
    "a",
    "%\\_S%",
    "%\\\\%",
    "%k\\s%",
    "Z_rich __",
    "%(1)%",
    "x.%",
    "%'%",
];
const REGULAR_EXPRESSIONS: &[&str] = &[
    "^a",
    "b$",
    "^(a|b)$",
    "a|^$",
    "",
    "^.$",
    "^..$",
    "^ab?$",
    "[A-Z]",
    "^[^a]*$",
    "\\d{2}",
    "^\\w+$",
    "\\(1\\)",
    "\\\\n$",
    "h.*東",
    "(?i)^a$",
    "^(?:it|x,)",
    "\\by",
    "ü|,",
];

const OPERATORS: &[&str] = &["<", "<=", ">", ">=", "<", "<=", ">", ">=", "=", "!="];
/// The depth of templates below which conditions and sources contain no further ones.
pub const DEPTH_MAX: usize = 4;

/// Generates one statement.
pub struct Generator<'a> {
    pub rng: &'a mut SeededRng,
    pool: &'a TimePool,
    /// The URL parameters that the statement needs.
    pub parameters: Vec<(String, String)>,
}

impl<'a> Generator<'a> {
    pub fn new(pool: &'a TimePool, rng: &'a mut SeededRng) -> Self {
        Self {
            rng,
            pool,
            parameters: Vec::new(),
        }
    }

    /// Picks a template and fills it in. `<a.name>` makes `a.` the qualifier within that piece.
    pub fn expand(&mut self, templates: &[&str], qualifier: &str, depth: usize) -> String {
        let template = self.rng.pick(templates).replace('@', qualifier);
        let mut pieces = template.split('<');
        let mut text = pieces.next().unwrap().to_string();
        for piece in pieces {
            let (kind, rest) = piece.split_once('>').unwrap();
            let (qualifier, kind) = match kind.find('.') {
                Some(dot) => kind.split_at(dot + 1),
                None => (qualifier, kind),
            };
            text.push_str(&self.piece(kind, qualifier, depth + 1));
            text.push_str(rest);
        }
        text
    }

    fn piece(&mut self, kind: &str, qualifier: &str, depth: usize) -> String {
        let templates = match kind {
            "condition" => match self.rng.below(if depth < DEPTH_MAX { 14 } else { 10 }) {
                0..5 => TIME_COMPARISONS,
                5..9 => TAG_COMPARISONS,
                9 => OTHER_COMPARISONS,
                _ => COMBINATIONS,
            },
            "exact time" => EXACT_TIMES,
            "rounded time" => ROUNDED_TIMES,
            "date" => DATES,
            "interval" => INTERVALS,
            "constant" => CONSTANTS,
            "distant constant" => DISTANT_CONSTANTS,
            "source" => return self.source(depth),
            "tag condition" => TAG_COMPARISONS,
            _ => match super::shortcuts::templates(kind)
                .or_else(|| super::rankings::templates(kind))
                .or_else(|| super::joins::templates(kind))
                .or_else(|| super::fields::templates(kind))
                .or_else(|| super::parts::templates(kind))
            {
                Some(templates) => templates,
                None => return self.token(kind),
            },
        };
        self.expand(templates, qualifier, depth)
    }

    fn token(&mut self, kind: &str) -> String {
        let time = self.pool.time(self.rng);
        let text = format_time(time);
        let host = self.rng.pick(&HOSTS);
        match kind {
            "compare" => self.rng.pick(OPERATORS).to_string(),
            "zone" => literal(self.rng.pick(&ZONES)),
            "host" => literal(host),
            "like" => literal(self.rng.pick(LIKE_PATTERNS)),
            "pattern" => literal(self.rng.pick(REGULAR_EXPRESSIONS)),
            "region" => literal(self.rng.pick(&REGIONS)),
            "epoch" => (time / SECOND).to_string(),
            "day" => text[..10].to_string(),
            "second" => text[..19].to_string(),
            "nanosecond" => text,
            "range" => {
                let end = time + self.rng.pick(&[HOUR, DAY, 5 * DAY, 220 * DAY]);
                format!(
                    "toDateTime({}) AND toDateTime({})",
                    time / SECOND,
                    end / SECOND
                )
            }
            "time parameter" => {
                let (type_name, length) = self.rng.pick(&[
                    ("Date", 10),
                    ("String", 10),
                    ("DateTime", 19),
                    ("DateTime('Asia/Tokyo')", 19),
                    ("DateTime64(3)", 23),
                    ("DateTime64(9)", 29),
                ]);
                self.bind(type_name, &text[..length])
            }
            "host parameter" => self.bind("String", &host.replace('\\', "\\\\")),
            "hosts parameter" => self.bind("Array(String)", &format!("[{}, 'b']", literal(host))),
            _ => panic!("no piece is called {kind}"),
        }
    }

    fn bind(&mut self, type_name: &str, value: &str) -> String {
        let name = format!("p{}", self.parameters.len());
        self.parameters
            .push((format!("param_{name}"), value.to_string()));
        format!("{{{name}:{type_name}}}")
    }
}
