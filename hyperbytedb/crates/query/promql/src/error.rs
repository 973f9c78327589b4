//! Why a query has no answer.

/// The result of parsing or evaluating.
pub type Result<T> = std::result::Result<T, Error>;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The expression is wrong whatever the data is.
    #[error("{0}")]
    Invalid(String),
    /// Names a part of the language that this crate lacks.
    #[error("{0} is not supported, because it is not part of the stable PromQL of Prometheus 3")]
    Unsupported(String),
    /// The expression does not fit the data, for example because two series get the same labels.
    #[error("{0}")]
    Execution(String),
    /// An error of [`Storage`](crate::Storage), which includes the limits of a query.
    #[error("{0}")]
    Storage(Box<dyn std::error::Error + Send + Sync>),
}
