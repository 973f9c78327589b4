//! The syntax tree of InfluxQL, with one type for each statement.
//!
//! The tree represents the text, not its meaning: wildcards and regular expressions remain until the planner expands
//! them against the schema. Names and structure follow the query language of InfluxDB 1.8, so that a statement is
//! printed as InfluxDB prints it.

use crate::period::Period;

/// Statements separated by `;`.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Query {
    pub statements: Vec<Statement>,
}

#[derive(Debug, Clone, PartialEq)]
pub enum Statement {
    AlterMeasurement(AlterMeasurement),
    AlterRetentionPolicy(AlterRetentionPolicy),
    /// `BACKFILL CONTINUOUS QUERY name ON database [WHERE time …]`
    Backfill {
        name: String,
        database: String,
        condition: Option<Expr>,
    },
    CreateContinuousQuery(CreateContinuousQuery),
    CreateDatabase(CreateDatabase),
    CreateRetentionPolicy(CreateRetentionPolicy),
    CreateSubscription(CreateSubscription),
    CreateUser(CreateUser),
    Delete(DeleteSeries),
    DropContinuousQuery {
        name: String,
        database: String,
    },
    DropDatabase {
        name: String,
    },
    DropMeasurement {
        name: String,
    },
    DropRetentionPolicy {
        name: String,
        database: String,
    },
    DropSeries(DeleteSeries),
    DropShard {
        id: u64,
    },
    DropSubscription {
        name: String,
        database: String,
        retention_policy: String,
    },
    DropUser {
        name: String,
    },
    Explain {
        select: Box<SelectStatement>,
        analyze: bool,
    },
    Grant(Grant),
    /// `KILL BACKFILL name ON database`
    KillBackfill {
        name: String,
        database: String,
    },
    KillQuery {
        id: u64,
        host: Option<String>,
    },
    /// `ALTER DATABASE … RENAME TO …`, which InfluxDB does not have.
    RenameDatabase {
        from: String,
        to: String,
    },
    Revoke(Grant),
    Select(Box<SelectStatement>),
    SetPassword {
        user: String,
        password: String,
    },
    ShowBackfills,
    ShowContinuousQueries,
    ShowDatabases,
    ShowDiagnostics {
        module: Option<String>,
    },
    ShowFieldKeyCardinality(ShowCardinality),
    ShowFieldKeys(ShowClauses),
    ShowGrants {
        user: String,
    },
    ShowMeasurementCardinality(ShowCardinality),
    ShowMeasurements(ShowMeasurements),
    ShowQueries,
    ShowRetentionPolicies {
        database: Option<String>,
    },
    ShowSeries(ShowClauses),
    ShowSeriesCardinality(ShowCardinality),
    ShowShardGroups,
    ShowShards,
    ShowStats {
        module: Option<String>,
    },
    ShowSubscriptions,
    ShowTagKeyCardinality(ShowCardinality),
    ShowTagKeys(ShowTagKeys),
    ShowTagValues(ShowTagValues),
    ShowTagValuesCardinality(ShowTagValuesCardinality),
    ShowUsers,
}

/// `SELECT … [INTO …] FROM … [WHERE …] [GROUP BY …] [fill(…)] [ORDER BY …] [LIMIT …] … [tz(…)]`
#[derive(Debug, Clone, PartialEq, Default)]
pub struct SelectStatement {
    pub fields: Vec<Field>,
    /// `INTO` target.
    pub target: Option<Measurement>,
    pub sources: Vec<Source>,
    pub condition: Option<Expr>,
    /// The `GROUP BY` terms: tag references, wildcards, regular expressions and the `time(…)` call.
    pub dimensions: Vec<Expr>,
    pub fill: Fill,
    pub sort: Vec<SortField>,
    /// 0 means no limit, as in InfluxDB.
    pub limit: u64,
    pub offset: u64,
    pub slimit: u64,
    pub soffset: u64,
    /// The time zone of `tz('…')`. The parser checks that it exists.
    pub timezone: Option<String>,
}

impl SelectStatement {
    /// Returns a copy with different sources. Unlike `clone`, this does not copy the subqueries.
    #[must_use]
    pub fn with_sources(&self, sources: Vec<Source>) -> Self {
        Self {
            sources,
            fields: self.fields.clone(),
            target: self.target.clone(),
            condition: self.condition.clone(),
            dimensions: self.dimensions.clone(),
            sort: self.sort.clone(),
            timezone: self.timezone.clone(),
            ..*self
        }
    }
}

/// An item of the select list.
#[derive(Debug, Clone, PartialEq)]
pub struct Field {
    pub expr: Expr,
    pub alias: Option<String>,
    /// `AS *`: each column has the name of its field.
    pub keep_field_names: bool,
}

/// An item of the `FROM` clause.
#[derive(Debug, Clone, PartialEq)]
pub enum Source {
    Measurement(Measurement),
    Subquery(Box<SelectStatement>),
}

/// `[[database.]retention_policy.]name`. The name is a literal, a regular expression, or (in `INTO` only) the
/// back-reference `:MEASUREMENT`.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Measurement {
    pub database: Option<String>,
    pub retention_policy: Option<String>,
    pub name: MeasurementName,
}

#[derive(Debug, Clone, PartialEq)]
pub enum MeasurementName {
    Name(String),
    Regex(String),
    /// `:MEASUREMENT` of `INTO db.rp.:MEASUREMENT`.
    BackReference,
}

impl Default for MeasurementName {
    fn default() -> Self {
        MeasurementName::Name(String::new())
    }
}

/// The fill mode for empty buckets of `GROUP BY time(…)`.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub enum Fill {
    /// The default: null values.
    #[default]
    Null,
    /// `fill(none)`: no row.
    None,
    /// `fill(5)` or `fill(7.9)`. An integer literal stays an integer.
    Number(FillNumber),
    Previous,
    Linear,
    /// `fill(hold, 1d)`: a value lasts until the next point of its series, but at most for the limit, which is positive.
    /// Buckets in which nothing holds are null.
    Hold {
        limit_ns: i64,
    },
}

impl Fill {
    /// The limit of `fill(hold, …)` in nanoseconds; `None` for the other modes.
    #[must_use]
    pub fn hold_limit_ns(self) -> Option<i64> {
        match self {
            Fill::Hold { limit_ns } => Some(limit_ns),
            _ => None,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub enum FillNumber {
    Float(f64),
    Integer(i64),
}

/// `ORDER BY name [ASC|DESC]`. Only `time` can be executed.
#[derive(Debug, Clone, PartialEq)]
pub struct SortField {
    pub name: String,
    pub ascending: bool,
}

/// An expression in a select list, a condition or a `GROUP BY` clause. See `depth.rs` for how it is cloned, compared
/// and dropped.
#[derive(Debug)]
pub enum Expr {
    /// A field, tag or `time`, with an optional `::type`.
    VarRef {
        name: String,
        cast: Option<DataType>,
    },
    Call {
        name: String,
        args: Vec<Expr>,
    },
    /// `DISTINCT name` without parentheses.
    Distinct(String),
    /// `*`, `*::tag`, `*::field`.
    Wildcard(WildcardKind),
    Number(f64),
    Integer(i64),
    /// An integer literal above `i64::MAX`.
    Unsigned(u64),
    String(String),
    Boolean(bool),
    /// In nanoseconds.
    Duration(i64),
    /// A number of calendar months (`1y` is 12). Only `GROUP BY time(…)` accepts this.
    Months(u32),
    Regex(String),
    /// `$name`, replaced by its value before the statement is planned.
    BoundParameter(String),
    Binary {
        op: BinaryOp,
        lhs: Box<Expr>,
        rhs: Box<Expr>,
    },
    Paren(Box<Expr>),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WildcardKind {
    Any,
    Tag,
    Field,
}

/// The types of `::type` casts and of columns.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum DataType {
    Float,
    Integer,
    Unsigned,
    String,
    Boolean,
    Tag,
    /// `::field`: any field.
    AnyField,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum BinaryOp {
    Add,
    Sub,
    Mul,
    Div,
    Mod,
    BitAnd,
    BitOr,
    BitXor,
    And,
    Or,
    Eq,
    NotEq,
    EqRegex,
    NotEqRegex,
    Lt,
    LtEq,
    Gt,
    GtEq,
}

#[derive(Debug, Clone, PartialEq, Default)]
pub struct CreateDatabase {
    pub name: String,
    /// The options of the first retention policy, if there is a `WITH` clause.
    pub policy: Option<PolicyOptions>,
}

/// The options of a retention policy; `None` for those that the statement does not set.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct PolicyOptions {
    pub name: Option<String>,
    /// In nanoseconds; 0 means infinite.
    pub duration: Option<i64>,
    pub replication: Option<u64>,
    /// In nanoseconds.
    pub shard_duration: Option<i64>,
    /// In nanoseconds (InfluxDB 1.12).
    pub future_limit: Option<i64>,
    /// In nanoseconds (InfluxDB 1.12).
    pub past_limit: Option<i64>,
}

#[derive(Debug, Clone, PartialEq, Default)]
pub struct CreateRetentionPolicy {
    pub name: String,
    pub database: String,
    pub options: PolicyOptions,
    pub default: bool,
}

/// `ALTER MEASUREMENT …`, which InfluxDB does not have.
#[derive(Debug, Clone, PartialEq)]
pub struct AlterMeasurement {
    pub name: String,
    pub database: Option<String>,
    pub change: MeasurementChange,
}

#[derive(Debug, Clone, PartialEq)]
pub enum MeasurementChange {
    /// `DROP FIELD …, …`: at least one.
    DropFields(Vec<String>),
    AlterField(AlterField),
    /// `RENAME TO …`
    Rename(String),
}

/// `ALTER FIELD … TYPE … [FORCE]`
#[derive(Debug, Clone, PartialEq)]
pub struct AlterField {
    pub name: String,
    /// One of [`DataType::FIELD_TYPES`].
    pub data_type: DataType,
    /// Accept that the cast changes or hides values.
    pub force: bool,
}

#[derive(Debug, Clone, PartialEq, Default)]
pub struct AlterRetentionPolicy {
    pub name: String,
    pub database: String,
    pub options: PolicyOptions,
    pub default: bool,
}

#[derive(Debug, Clone, PartialEq)]
pub struct CreateContinuousQuery {
    pub name: String,
    pub database: String,
    /// `RESAMPLE EVERY`
    pub resample_every: Option<Period>,
    /// `RESAMPLE FOR`
    pub resample_for: Option<Period>,
    pub backfill: Option<BackfillClause>,
    pub select: Box<SelectStatement>,
}

/// `BACKFILL [WHERE time …]` of `CREATE CONTINUOUS QUERY`.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct BackfillClause {
    pub condition: Option<Expr>,
}

#[derive(Debug, Clone, PartialEq, Default)]
pub struct CreateSubscription {
    pub name: String,
    pub database: String,
    pub retention_policy: String,
    /// `ALL` or `ANY`.
    pub mode: String,
    pub destinations: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Default)]
pub struct CreateUser {
    pub name: String,
    pub password: String,
    /// True if `password` is a hash of the password.
    pub is_hash: bool,
    pub admin: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Privilege {
    Read,
    Write,
    All,
}

/// `GRANT` and `REVOKE`: privileges on a database, or admin rights if there is no `database`.
#[derive(Debug, Clone, PartialEq)]
pub struct Grant {
    pub privilege: Privilege,
    pub database: Option<String>,
    pub user: String,
}

/// `DELETE` and `DROP SERIES`: `[FROM …] [WHERE …]`.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct DeleteSeries {
    pub sources: Vec<Source>,
    pub condition: Option<Expr>,
}

/// The clauses that `SHOW SERIES` and `SHOW FIELD KEYS` share.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct ShowClauses {
    pub database: Option<String>,
    pub sources: Vec<Source>,
    pub condition: Option<Expr>,
    pub sort: Vec<SortField>,
    pub limit: u64,
    pub offset: u64,
}

/// The `WITH KEY` clause of `SHOW TAG VALUES` and `SHOW TAG KEYS`.
#[derive(Debug, Clone, PartialEq)]
pub enum TagKeyFilter {
    Eq(String),
    NotEq(String),
    EqRegex(String),
    NotEqRegex(String),
    In(Vec<String>),
}

#[derive(Debug, Clone, PartialEq, Default)]
pub struct ShowTagKeys {
    pub show: ShowClauses,
    /// Since InfluxDB 1.9.
    pub key: Option<TagKeyFilter>,
    pub slimit: u64,
    pub soffset: u64,
}

#[derive(Debug, Clone, PartialEq)]
pub struct ShowTagValues {
    pub show: ShowClauses,
    pub key: TagKeyFilter,
}

#[derive(Debug, Clone, PartialEq, Default)]
pub struct ShowMeasurements {
    pub database: Option<String>,
    /// `ON db.rp`, since InfluxDB 1.10.
    pub retention_policy: Option<String>,
    /// `ON *`
    pub wildcard_database: bool,
    /// `ON db.*`
    pub wildcard_policy: bool,
    /// `WITH MEASUREMENT = …` or `=~ …`
    pub source: Option<Measurement>,
    pub condition: Option<Expr>,
    pub sort: Vec<SortField>,
    pub limit: u64,
    pub offset: u64,
}

#[derive(Debug, Clone, PartialEq, Default)]
pub struct ShowCardinality {
    pub exact: bool,
    pub database: Option<String>,
    pub sources: Vec<Source>,
    pub condition: Option<Expr>,
    pub dimensions: Vec<Expr>,
    pub limit: u64,
    pub offset: u64,
}

#[derive(Debug, Clone, PartialEq)]
pub struct ShowTagValuesCardinality {
    pub show: ShowCardinality,
    pub key: TagKeyFilter,
}

impl BinaryOp {
    /// The operator as written.
    pub fn symbol(self) -> &'static str {
        match self {
            BinaryOp::Add => "+",
            BinaryOp::Sub => "-",
            BinaryOp::Mul => "*",
            BinaryOp::Div => "/",
            BinaryOp::Mod => "%",
            BinaryOp::BitAnd => "&",
            BinaryOp::BitOr => "|",
            BinaryOp::BitXor => "^",
            BinaryOp::And => "AND",
            BinaryOp::Or => "OR",
            BinaryOp::Eq => "=",
            BinaryOp::NotEq => "!=",
            BinaryOp::EqRegex => "=~",
            BinaryOp::NotEqRegex => "!~",
            BinaryOp::Lt => "<",
            BinaryOp::LtEq => "<=",
            BinaryOp::Gt => ">",
            BinaryOp::GtEq => ">=",
        }
    }

    /// The precedence of the operator, from 1 (`OR`) to 5 (`*`). As in InfluxQL, `&` has the precedence of `*`, and `|`
    /// and `^` have that of `+`.
    pub fn precedence(self) -> u8 {
        match self {
            BinaryOp::Or => 1,
            BinaryOp::And => 2,
            BinaryOp::Add | BinaryOp::Sub | BinaryOp::BitOr | BinaryOp::BitXor => 4,
            BinaryOp::Mul | BinaryOp::Div | BinaryOp::Mod | BinaryOp::BitAnd => 5,
            _ => 3,
        }
    }

    /// Returns true if the result is a boolean, so that the operator belongs in a `WHERE` clause.
    pub fn is_condition(self) -> bool {
        self.precedence() <= 3
    }

    /// Returns true if the right side must be a regular expression.
    pub fn expects_regex(self) -> bool {
        matches!(self, BinaryOp::EqRegex | BinaryOp::NotEqRegex)
    }
}

impl DataType {
    /// The types that a field can have.
    pub const FIELD_TYPES: [Self; 5] = [
        Self::Float,
        Self::Integer,
        Self::Unsigned,
        Self::String,
        Self::Boolean,
    ];

    /// The name in a `::type` cast.
    pub fn name(self) -> &'static str {
        match self {
            DataType::Float => "float",
            DataType::Integer => "integer",
            DataType::Unsigned => "unsigned",
            DataType::String => "string",
            DataType::Boolean => "boolean",
            DataType::Tag => "tag",
            DataType::AnyField => "field",
        }
    }
}
