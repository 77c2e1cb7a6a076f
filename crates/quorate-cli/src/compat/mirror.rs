//! Declares released argument types as mirrors of the private ones.
//!
//! A mirror lists the released fields. Its help and its parser are those of the private type, and
//! a field that only the private type has gets its default.

use crate::failure::Failure;
use clap::{ArgMatches, Error, error::ErrorKind};
use quorate_types::Scheme;
use std::convert::Infallible;

/// A command that only one side has.
#[derive(Debug)]
pub(crate) struct Unmatched;

impl From<Infallible> for Unmatched {
    fn from(never: Infallible) -> Self {
        match never {}
    }
}

impl From<Unmatched> for Error {
    fn from(_: Unmatched) -> Self {
        Self::raw(ErrorKind::InvalidSubcommand, UNMATCHED)
    }
}

impl From<Unmatched> for Failure {
    fn from(_: Unmatched) -> Self {
        Self::usage(UNMATCHED)
    }
}

const UNMATCHED: &str = "only the program `quorate` has this command";

/// Refuses `--suite rsa-…` and hybrid keys, which a released type would take for their carrier.
pub(crate) fn refuse_layers(matches: &ArgMatches) -> Result<(), Unmatched> {
    match (matches.subcommand(), matches.try_get_one::<Scheme>("suite")) {
        (Some((_, inner)), _) => refuse_layers(inner),
        (None, Ok(Some(scheme))) if !matches!(scheme, Scheme::Suite(_)) => Err(Unmatched),
        _ if matches!(matches.try_get_one("hybrid"), Ok(Some(true))) => Err(Unmatched),
        _ => Ok(()),
    }
}

/// Declares structs: `Released = Private { fields }`. `field: Type = function` converts the private value.
macro_rules! arguments {
    ($(
        $(#[$attribute:meta])*
        $name:ident = $own:ty { $($field:ident: $ty:ty $(= $convert:path)?),* $(,)? }
    )*) => {$(
        #[derive(Debug, Clone)]
        $(#[$attribute])*
        pub struct $name {
            $(pub $field: $ty,)*
        }

        impl From<$name> for $own {
            fn from(args: $name) -> Self {
                Self { $($field: args.$field.into(),)* ..Default::default() }
            }
        }

        impl From<$own> for $name {
            fn from(args: $own) -> Self {
                Self { $($field: $($convert)?(args.$field).into(),)* }
            }
        }

        impl From<Box<$name>> for Box<$own> {
            fn from(args: Box<$name>) -> Self {
                Self::new((*args).into())
            }
        }

        impl From<Box<$own>> for Box<$name> {
            fn from(args: Box<$own>) -> Self {
                Self::new((*args).into())
            }
        }

        impl clap::Args for $name {
            fn group_id() -> Option<clap::Id> {
                <$own>::group_id()
            }

            fn augment_args(command: clap::Command) -> clap::Command {
                <$own>::augment_args(command)
            }

            fn augment_args_for_update(command: clap::Command) -> clap::Command {
                <$own>::augment_args_for_update(command)
            }
        }

        parsed_as!($name, $own);
    )*};
}

/// Declares an enum. A variant has the shape of the private one, or names the private struct with
/// its fields. `other` has the remaining variants, and two lists of arms convert those.
macro_rules! subcommands {
    (
        $(#[$attribute:meta])*
        $name:ident = $own:ty {$(
            $variant:ident
            $(($args:ident: $ty:ty))?
            $({ $($field:ident: $field_ty:ty),* $(,)? } = $module:ident::$fields:ident)?,
        )*}
        $(other { $($other:tt)* } to_own { $($to:tt)* } from_own { $($from:tt)* })?
    ) => {
        #[derive(Debug, Clone)]
        $(#[$attribute])*
        pub enum $name {
            $($variant $(($ty))? $({ $($field: $field_ty),* })?,)*
            $($($other)*)?
        }

        impl TryFrom<$name> for $own {
            type Error = Unmatched;

            fn try_from(command: $name) -> Result<Self, Unmatched> {
                type Own = $own;
                Ok(match command {
                    $($name::$variant $(($args))? $({ $($field),* })? => Own::$variant
                        $(($args.try_into()?))?
                        $(($module::$fields { $($field: $field.into(),)* ..Default::default() }))?,)*
                    $($($to)*)?
                })
            }
        }

        impl TryFrom<$own> for $name {
            type Error = Unmatched;

            fn try_from(command: $own) -> Result<Self, Unmatched> {
                type Own = $own;
                Ok(match command {
                    $(Own::$variant $(($args))? $(($module::$fields { $($field,)* .. }))? => Self::$variant
                        $(($args.try_into()?))?
                        $({ $($field: $field.try_into()?),* })?,)*
                    $($($from)*)?
                    _ => return Err(Unmatched),
                })
            }
        }

        impl clap::Subcommand for $name {
            fn augment_subcommands(command: clap::Command) -> clap::Command {
                <$own>::augment_subcommands(command)
            }

            fn augment_subcommands_for_update(command: clap::Command) -> clap::Command {
                <$own>::augment_subcommands_for_update(command)
            }

            fn has_subcommand(name: &str) -> bool {
                <$own>::has_subcommand(name)
            }
        }

        parsed_as!($name, $own);
    };
}

/// Parses a released type through the private one.
macro_rules! parsed_as {
    ($name:ident, $own:ty) => {
        impl clap::FromArgMatches for $name {
            fn from_arg_matches(matches: &clap::ArgMatches) -> Result<Self, clap::Error> {
                $crate::compat::mirror::refuse_layers(matches)?;
                Ok(Self::try_from(<$own>::from_arg_matches(matches)?).map_err(Unmatched::from)?)
            }

            fn update_from_arg_matches(
                &mut self,
                matches: &clap::ArgMatches,
            ) -> Result<(), clap::Error> {
                $crate::compat::mirror::refuse_layers(matches)?;
                let mut own = <$own>::try_from(self.clone()).map_err(Unmatched::from)?;
                own.update_from_arg_matches(matches)?;
                *self = Self::try_from(own).map_err(Unmatched::from)?;
                Ok(())
            }
        }
    };
}
