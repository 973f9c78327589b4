//! Routes without authentication.

/// The routes that the configuration opens to everybody.
#[derive(Debug, Clone, Copy, Default)]
pub struct PublicRoutes {
    pub metrics: bool,
    pub statements: bool,
}
