//! Sections of the configuration. Each key is declared once, with its type, its default and its description;
//! `docs/reference/configuration.md` is generated from these declarations.

/// A key and its description.
#[derive(Debug, Clone, Copy)]
pub struct ConfigKey {
    pub name: &'static str,
    /// The lines of the key's doc comment.
    pub lines: &'static [&'static str],
}

/// A section with its keys.
#[derive(Debug, Clone, Copy)]
pub struct ConfigSection {
    /// The section's doc comment.
    pub about: &'static str,
    pub keys: &'static [ConfigKey],
}

/// Declares a section: a struct with its defaults, and a `SECTION` constant with its doc comments.
#[macro_export]
macro_rules! section {
    (
        #[doc = $about:literal]
        $(#[$attribute:meta])*
        pub struct $section:ident {
            $(
                $(#[doc = $line:literal])+
                pub $key:ident: $type:ty = $default:expr,
            )+
        }
    ) => {
        #[doc = $about]
        $(#[$attribute])*
        pub struct $section {
            $(
                $(#[doc = $line])+
                pub $key: $type,
            )+
        }

        impl Default for $section {
            fn default() -> Self {
                Self {
                    $($key: $default,)+
                }
            }
        }

        impl $section {
            /// The descriptions of the section and its keys.
            pub const SECTION: $crate::config::ConfigSection = $crate::config::ConfigSection {
                about: $about,
                keys: &[
                    $($crate::config::ConfigKey {
                        name: stringify!($key),
                        lines: &[$($line),+],
                    },)+
                ],
            };
        }
    };
}
