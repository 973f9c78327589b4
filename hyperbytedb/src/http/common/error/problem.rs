//! What the list of clients shows for the error of a write.

use api_v2::{ApiError, ErrorCode};
use auth::AuthError;
use hyper::StatusCode;
use services::clients::{Problem, Receipt};

use super::HttpError;

/// The end of the message with which InfluxDB 2.x refuses the write of an inactive token.
pub const INACTIVE_TOKEN: &str = "token is inactive";

impl HttpError {
    pub(super) fn receipt(&self) -> Receipt {
        let refused_points = self.rejected_lines().unwrap_or_default();
        Receipt::refusal(self.problem(), refused_points as usize)
    }

    fn problem(&self) -> Problem {
        match self {
            HttpError::Write(error) | HttpError::PartialV2(error) => error.problem(),
            HttpError::RateLimited(_) => Problem::RateLimit,
            _ if self.status().is_server_error() => Problem::Unavailable,
            _ if self.status() == StatusCode::PAYLOAD_TOO_LARGE => Problem::BodyTooLarge,
            HttpError::Auth(AuthError::Missing) => Problem::MissingCredentials,
            HttpError::Auth(AuthError::Failed | AuthError::UsernameRequired) => {
                Problem::WrongPassword
            }
            HttpError::Auth(AuthError::InactiveToken) => Problem::InactiveToken,
            HttpError::Auth(AuthError::AdminRequired { .. } | AuthError::FirstAdminMustBeLocal)
            | HttpError::Forbidden(_) => Problem::MissingRight,
            HttpError::Auth(_) => Problem::UnknownToken,
            HttpError::V2(ApiError { code, message, .. }) => match code {
                ErrorCode::Forbidden if message.ends_with(INACTIVE_TOKEN) => Problem::InactiveToken,
                ErrorCode::Forbidden => Problem::MissingRight,
                ErrorCode::NotFound => Problem::UnknownDatabase,
                _ => Problem::Other,
            },
            HttpError::Origin(_) => Problem::ForeignOrigin,
            HttpError::Bucket(_) => Problem::UnknownDatabase,
            HttpError::Parameter(_) => Problem::Parameters,
            HttpError::Body(_)
            | HttpError::Receive(_)
            | HttpError::Prometheus(_)
            | HttpError::UnsupportedMediaType(_)
            | HttpError::UnsupportedEncoding(_) => Problem::BodyFormat,
            _ => Problem::Other,
        }
    }
}
