//! Splits lists into pages.
//!
//! Items are ordered by id, and the link to the next page names the last id instead of an offset. Items that are
//! created or deleted between two requests therefore do not shift the others.

use api_types::Links;
use storage::ResourceId;
use url::form_urlencoded::Serializer;

use crate::{ApiError, ApiRequest};

/// InfluxDB's largest page. It is also the default here, because some applications read only the first page.
const MAX_LIMIT: usize = 100;
/// The parameters that links leave out: the position, and the credentials.
const UNLINKED_PARAMETERS: [&str; 4] = ["after", "offset", "u", "p"];

/// The part of a list that a request asks for with `limit`, `offset`, `after` and `descending`.
pub struct Page {
    limit: usize,
    offset: usize,
    after: Option<ResourceId>,
    is_descending: bool,
    /// The path with the other parameters, ready for one more.
    link: String,
}

impl Page {
    /// Reads the parameters. A `limit` that is missing, 0 or too large means the largest page.
    ///
    /// # Errors
    /// When one of the parameters is malformed.
    pub fn parse(request: &ApiRequest) -> Result<Self, ApiError> {
        let number = |name: &str| {
            let number = request.parameter(name).map(str::parse::<usize>).transpose();
            number.map_err(|_| ApiError::invalid(format!("{name} must be a whole number")))
        };
        let linked = request.parameters.iter();
        let linked = linked.filter(|(name, _)| !UNLINKED_PARAMETERS.contains(&name.as_str()));
        let query = Serializer::new(String::new()).extend_pairs(linked).finish();
        let separator = if query.is_empty() { "" } else { "&" };
        let limit = number("limit")?.filter(|limit| *limit > 0);
        Ok(Self {
            limit: limit.map_or(MAX_LIMIT, |limit| limit.min(MAX_LIMIT)),
            offset: number("offset")?.unwrap_or(0),
            after: request.id_parameter("after")?,
            is_descending: request.flag("descending")? == Some(true),
            link: format!("/api/v2/{}?{query}{separator}", request.path),
        })
    }

    /// Sorts the items by their ids, and returns those of the page with the member `links`. The item in `after` need
    /// not exist any more.
    pub fn select<T>(
        &self,
        items: impl IntoIterator<Item = T>,
        id: impl Fn(&T) -> ResourceId,
    ) -> (Vec<T>, Links) {
        let position = |id: ResourceId| if self.is_descending { !id.0 } else { id.0 };
        let mut items: Vec<T> = items.into_iter().collect();
        items.retain(|item| {
            self.after
                .is_none_or(|after| position(id(item)) > position(after))
        });
        items.sort_by_cached_key(|item| position(id(item)));
        items.drain(..self.offset.min(items.len()));
        let has_next = items.len() > self.limit;
        items.truncate(self.limit);
        let self_link = match self.after {
            Some(after) => format!("{}offset={}&after={after}", self.link, self.offset),
            None => format!("{}offset={}", self.link, self.offset),
        };
        let mut links = Links::new(self_link);
        if has_next && let Some(last) = items.last() {
            links.next = Some(format!("{}after={}", self.link, id(last)));
        }
        (items, links)
    }

    /// Like [`Page::select`], but sorts by any key. Such pages can only be counted, so their links have an offset.
    ///
    /// # Errors
    /// When the request has the parameter `after`.
    pub(crate) fn select_by<T, K: Ord>(
        &self,
        mut items: Vec<T>,
        key: impl Fn(&T) -> K,
    ) -> Result<(Vec<T>, Links), ApiError> {
        if self.after.is_some() {
            return Err(ApiError::invalid(
                "after works only in the order of the ids; use offset with this sortBy",
            ));
        }

        items.sort_by_cached_key(key);
        if self.is_descending {
            items.reverse();
        }
        items.drain(..self.offset.min(items.len()));

        let mut links = Links::new(format!("{}offset={}", self.link, self.offset));
        if items.len() > self.limit {
            links.next = Some(format!("{}offset={}", self.link, self.offset + self.limit));
        }
        items.truncate(self.limit);
        Ok((items, links))
    }
}
