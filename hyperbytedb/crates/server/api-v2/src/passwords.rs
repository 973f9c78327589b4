//! New passwords, and `me/password`, with which users change their own.

use api_types::PasswordBody;
use auth::{Credentials, Identity};
use migration_protocol::COPY_USER;
use storage::{Schema, SchemaChange, User};
use tokio::sync::Semaphore;

use crate::users::may_be_migrated_login;
use crate::{ApiError, ApiRequest, ApiResponse, ErrorCode, Management};

type Result<T> = std::result::Result<T, ApiError>;

/// The limits of InfluxDB.
const PASSWORD_BYTES: std::ops::RangeInclusive<usize> = 8..=72;

/// Any user may change their password, and each change takes a core and 19 MiB.
static RUNNING_CHANGES: Semaphore = Semaphore::const_new(4);

/// Validates and hashes the password in the body of a request.
pub(crate) fn hash_new_password(request: &ApiRequest) -> Result<String> {
    let password = request.json::<PasswordBody>()?.password.unwrap_or_default();
    if !PASSWORD_BYTES.contains(&password.len()) {
        return Err(ApiError::invalid(
            "passwords must be between 8 and 72 characters long",
        ));
    }
    auth::hash_password(&password).map_err(|error| {
        ApiError::new(
            ErrorCode::Internal,
            format!("cannot hash the password: {error}"),
        )
    })
}

/// Changes the password of the sender, who must give the current one. A session or a JSON Web Token is not enough.
pub(crate) fn change_own(node: &Management, request: &ApiRequest) -> Result<ApiResponse> {
    let Some(Credentials::Password {
        user: name,
        password,
    }) = &request.credentials
    else {
        return Err(wrong_credentials());
    };
    let find = || {
        node.read(request, |schema, identity| {
            find_sender(name, identity, schema)
        })
    };
    let mut user = find()?;
    let _permit = RUNNING_CHANGES.try_acquire().map_err(|_| {
        ApiError::new(
            ErrorCode::Unavailable,
            "too many concurrent changes of passwords; try again",
        )
    })?;
    let hash = hash_new_password(request)?;

    // The change must not overwrite an admin's, so it applies only to the hash that was checked. It is repeated once,
    // because the first request of a migrated user replaces the hash with a stronger one of the same password.
    for _ in 0..2 {
        if !auth::verify_password(password, &user.hash) {
            return Err(wrong_credentials());
        }
        node.changes.apply(
            &SchemaChange::SetPassword {
                name: user.name,
                hash: hash.clone(),
                expected_hash: Some(user.hash),
            },
            &request.actor(),
        )?;
        user = find()?;
        if user.hash == hash {
            return Ok(ApiResponse::no_content());
        }
    }
    Err(ApiError::new(
        ErrorCode::Conflict,
        "the password has just been changed by another request",
    ))
}

/// Finds the user `name`, provided that it has sent the request and may choose its password.
fn find_sender(name: &str, identity: &Identity, schema: &Schema) -> Result<User> {
    let is_sender = *identity == Identity::Server || identity.is_user(name);
    let user = match schema.user(name) {
        Ok(user) if is_sender => user,
        _ => return Err(wrong_credentials()),
    };
    // Programs share these passwords, so whoever reads one must not be able to lock the others out.
    if user.login.is_some() || may_be_migrated_login(user) || name == COPY_USER {
        return Err(ApiError::new(
            ErrorCode::Unauthorized,
            "only an admin may change the password of a login, or of a user whose rights are all on single buckets",
        ));
    }
    Ok(user.clone())
}

fn wrong_credentials() -> ApiError {
    ApiError::new(
        ErrorCode::Unauthorized,
        "send the name and the current password of your user in the header Authorization: Basic",
    )
}
