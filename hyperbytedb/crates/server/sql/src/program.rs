//! Finds the engine program and its library. The search is repeated for each process, so installing the engine needs no
//! restart of the node.

use std::env;
use std::path::{Path, PathBuf};

use sql_protocol::CHDB_VERSION;

use crate::error::SqlError;

const PROGRAM_NAME: &str = "hyperbytedb-engine";
const LIBRARY_NAME: &str = "libchdb.so";

pub(crate) struct EngineProgram {
    pub path: PathBuf,
    pub library_dir: PathBuf,
}

impl EngineProgram {
    /// Looks for the program next to the node's and on `PATH`, and for the library next to it and in the cache.
    pub fn find() -> Result<Self, SqlError> {
        let node = env::current_exe().ok();
        let node_dir = node
            .as_deref()
            .and_then(Path::parent)
            .map(Path::to_path_buf);
        let search_path = env::var_os("PATH").unwrap_or_default();
        let directories = node_dir.into_iter().chain(env::split_paths(&search_path));
        let path = directories
            .filter(|directory| directory.is_absolute())
            .find_map(|directory| directory.join(PROGRAM_NAME).canonicalize().ok())
            .ok_or(SqlError::EngineMissing)?;
        let cache = cache_dir();
        let library_dir = [path.parent(), Some(&cache)]
            .into_iter()
            .flatten()
            .filter(|directory| directory.join(LIBRARY_NAME).is_file())
            .find_map(|directory| directory.canonicalize().ok());
        let library_dir = library_dir.ok_or(SqlError::LibraryMissing(cache))?;
        Ok(Self { path, library_dir })
    }
}

/// The directory where `scripts/setup` keeps the library. Users may put it there themselves.
fn cache_dir() -> PathBuf {
    let variable = |name| {
        env::var_os(name)
            .filter(|value| !value.is_empty())
            .map(PathBuf::from)
    };
    let user_cache = || {
        variable("XDG_CACHE_HOME")
            .unwrap_or_else(|| env::home_dir().unwrap_or_default().join(".cache"))
    };
    variable("HYPERBYTEDB_CACHE")
        .unwrap_or_else(|| user_cache().join("hyperbytedb"))
        .join(format!("libchdb/{CHDB_VERSION}-{}", env::consts::ARCH))
}
