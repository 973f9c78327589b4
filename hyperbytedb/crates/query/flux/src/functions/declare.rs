//! Declares native functions. One declaration gives the signature, the checks of the arguments and the manual's line:
//!
//! ```text
//! /// Keeps the first `n` rows of each table.
//! tables: Stream |> "limit"(n: Count, offset: Count = 0) => call.then(tables, Limit::new(n, offset));
//! ```
//!
//! The parameter before `|>` takes the piped input. The types are those of [`super::arguments`], a default is a literal of
//! Flux, and `Option` marks a parameter that is optional without one. The body gets a variable for each parameter.

/// Builds the list of some functions. It begins with their kind, a variant of [`Body`](super::Body), and with the name
/// that the bodies use for the [`Call`](super::Call).
macro_rules! declare {
    ($kind:ident, $call:ident; $(
        $(#[doc = $summary:literal])+
        $($piped:ident: $piped_type:ty |>)? $name:literal($($parameter:ident: $type:ty $(= $default:tt)?),*) =>
            $body:expr;
    )*) => {&[$(
        $crate::functions::Function {
            name: $name,
            summary: concat!($($summary),+),
            parameters: &[
                $($crate::functions::Parameter::new::<$piped_type>(stringify!($piped), true, &[]),)?
                $($crate::functions::Parameter::new::<$type>(
                    stringify!($parameter),
                    false,
                    &[$(stringify!($default))?]
                ),)*
            ],
            // Parameters have the names that scripts use, and some are accepted without having an effect.
            #[allow(non_snake_case, unused_variables, unused_mut)]
            body: $crate::functions::Body::$kind(|$call| {
                let mut indexes = 0..;
                $(let $piped = $call.argument::<$piped_type>(&mut indexes)?;)?
                $(let $parameter = $call.argument::<$type>(&mut indexes)?;)*
                $body
            }),
        },
    )*]};
}

/// Builds the list of some constants.
macro_rules! constants {
    ($(#[doc = $summary:literal] $name:literal => $value:expr;)*) => {&[$(
        $crate::functions::Function {
            name: $name,
            summary: $summary,
            parameters: &[],
            body: $crate::functions::Body::Constant(|| $value),
        },
    )*]};
}

pub(super) use {constants, declare};
