//! The order of a list of dashboards, which the parameter `sortBy` chooses.

use super::store::Record;
use crate::{ApiError, ApiRequest};

/// An order other than that of the ids.
#[derive(Clone, Copy)]
pub(super) enum Order {
    Name,
    CreatedAt,
    UpdatedAt,
}

/// What a dashboard is sorted by. A damaged one has no key, and so comes first.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum SortKey {
    Name(String),
    Time(i64),
}

impl Order {
    /// Returns `None` for the order of the ids.
    pub fn parse(request: &ApiRequest) -> Result<Option<Self>, ApiError> {
        match request
            .parameter("sortBy")
            .map(str::to_ascii_lowercase)
            .as_deref()
        {
            None | Some("id") => Ok(None),
            Some("name") => Ok(Some(Self::Name)),
            Some("createdat") => Ok(Some(Self::CreatedAt)),
            Some("updatedat") => Ok(Some(Self::UpdatedAt)),
            Some(_) => Err(ApiError::invalid(
                "sortBy must be ID, Name, CreatedAt or UpdatedAt",
            )),
        }
    }

    pub fn key(self, record: &Record) -> SortKey {
        match self {
            Self::Name => SortKey::Name(record.dashboard.name.to_lowercase()),
            Self::CreatedAt => SortKey::Time(record.created_ns),
            Self::UpdatedAt => SortKey::Time(record.updated_ns),
        }
    }
}
