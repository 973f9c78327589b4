//! The passwords of senders, from a file with lines of `user: password`.
//!
//! The file is read again when a password is needed and the last read is at least a second old. Comparing its content
//! notices changes that a modification time hides, such as a restored backup or two edits within one clock tick. While
//! the file cannot be read there are no users, so removing it revokes access.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::{fmt, io};

use super::read_limited;

pub(super) const RELOAD_INTERVAL_NS: u64 = 1_000_000_000;

/// Passwords by user. It has no `Debug`, so that it cannot be logged.
#[derive(Default)]
pub(super) struct Passwords(HashMap<Vec<u8>, Vec<u8>>);

impl Passwords {
    /// Skips comments and lines without a user or a password, as collectd does. The last line of a user wins.
    fn parse(content: &[u8]) -> Self {
        let entries = content.split(|&byte| byte == b'\n').filter_map(|line| {
            let colon = memchr::memchr(b':', line)?;
            let user = line[..colon].trim_ascii();
            let password = line[colon + 1..].trim_ascii();
            let is_entry = !user.is_empty() && !user.starts_with(b"#") && !password.is_empty();
            is_entry.then(|| (user.to_vec(), password.to_vec()))
        });
        Self(entries.collect())
    }

    pub(super) fn get(&self, user: &[u8]) -> Option<&[u8]> {
        self.0.get(user).map(Vec::as_slice)
    }
}

pub(super) struct AuthFile {
    path: PathBuf,
    /// The result of the last read. A change is logged once.
    content: Option<Result<Vec<u8>, io::ErrorKind>>,
    last_read_ns: Option<i64>,
    passwords: Passwords,
}

impl AuthFile {
    /// Does not read the file until a password is needed.
    pub(super) fn new(path: &Path) -> Self {
        Self {
            path: path.to_owned(),
            content: None,
            last_read_ns: None,
            passwords: Passwords::default(),
        }
    }

    /// Reads the file at once.
    pub(super) fn open(path: &Path) -> io::Result<Self> {
        let mut file = Self::new(path);
        file.update(Ok(read_limited(path)?));
        Ok(file)
    }

    /// The passwords that the file held at most a second ago.
    pub(super) fn passwords(&mut self, now_ns: i64) -> &Passwords {
        // The distance is absolute because the clock may be set back.
        let is_due = |last_ns: i64| last_ns.abs_diff(now_ns) >= RELOAD_INTERVAL_NS;
        if self.last_read_ns.is_none_or(is_due) {
            self.last_read_ns = Some(now_ns);
            self.update(read_limited(&self.path));
        }
        &self.passwords
    }

    fn update(&mut self, result: io::Result<Vec<u8>>) {
        let previous = self.content.as_ref().map(Result::as_ref);
        if previous.map(|read| read.map_err(|kind| *kind))
            == Some(result.as_ref().map_err(io::Error::kind))
        {
            return;
        }
        self.passwords = Passwords::parse(result.as_deref().unwrap_or_default());
        let path = self.path.display();
        match (&result, self.passwords.0.len()) {
            (Err(error), _) => tracing::warn!(
                "cannot read collectd.auth_file {path}: {error}; signed and encrypted datagrams are dropped until it is readable"
            ),
            (Ok(_), 0) => tracing::warn!(
                "collectd.auth_file {path} has no users; signed and encrypted datagrams are dropped until it has a line `user: password`"
            ),
            (Ok(_), users) => tracing::info!("read collectd.auth_file {path}; users: {users}"),
        }
        self.content = Some(result.map_err(|error| error.kind()));
    }
}

impl fmt::Debug for AuthFile {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut output = formatter.debug_struct("AuthFile");
        output.field("path", &self.path).finish_non_exhaustive()
    }
}
