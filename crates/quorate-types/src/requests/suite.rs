//! Suites, purposes and operations. A key has one suite and one purpose, and never another.

use crate::{
    encoding::codec::{CodecError, Part, Reader, Writer},
    requests::{request::MAX_ITEM, signing::MAX_SIGN_ITEM},
};
use quorate_crypto::{curve::Curve, group::Group, tdh2::hybrid::MAX_SLOTS_LEN};
use std::{fmt, str::FromStr};

/// Defines an enum whose values have a fixed byte and a fixed name.
macro_rules! named_codes {
    ($(#[$doc:meta])* $name:ident, $what:literal { $($(#[$vdoc:meta])* $variant:ident = $code:literal, $text:literal;)* }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[repr(u8)]
        pub enum $name { $($(#[$vdoc])* $variant = $code),* }

        impl $name {
            /// All values, in the order of their codes.
            pub const ALL: &[Self] = &[$(Self::$variant),*];

            /// Returns the name in commands, files and protocols.
            #[must_use]
            pub const fn as_str(self) -> &'static str {
                match self { $(Self::$variant => $text),* }
            }

            /// Returns the byte that encodings use.
            #[must_use]
            pub const fn code(self) -> u8 {
                self as u8
            }

            /// Returns the value with this byte, if there is one.
            #[must_use]
            pub const fn from_code(code: u8) -> Option<Self> {
                match code { $($code => Some(Self::$variant),)* _ => None }
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(self.as_str())
            }
        }

        impl FromStr for $name {
            type Err = String;
            fn from_str(s: &str) -> Result<Self, String> {
                Self::ALL.iter().copied().find(|v| v.as_str() == s).ok_or_else(|| {
                    let names: Vec<_> = Self::ALL.iter().map(|v| v.as_str()).collect();
                    format!(concat!($what, " must be one of: {}"), names.join(", "))
                })
            }
        }

        impl Part for $name {
            fn write(&self, w: &mut Writer) {
                w.u8(self.code());
            }
            fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
                let code = r.u8($what)?;
                Self::from_code(code)
                    .ok_or_else(|| CodecError::invalid($what, format!("{code} is not known here")))
            }
        }
    };
}

named_codes! {
    /// The cryptographic scheme of a key.
    Suite, "suite" {
        /// Threshold decryption (TDH2 over ristretto255).
        Tdh2Ristretto255 = 1, "tdh2-ristretto255";
        /// Threshold signatures that are Ed25519 signatures (FROST, RFC 9591).
        FrostEd25519 = 2, "frost-ed25519";
        /// Verifiable oblivious pseudorandom function (RFC 9497 over ristretto255, SHA-512).
        VoprfRistretto255 = 3, "voprf-ristretto255";
        /// Threshold signatures that are ECDSA signatures over P-256, with SHA-256.
        EcdsaP256 = 4, "ecdsa-p256";
        /// Threshold signatures that are ECDSA signatures over secp256k1, with SHA-256.
        EcdsaSecp256k1 = 5, "ecdsa-secp256k1";
    }
}

named_codes! {
    /// The use that a key is created for. Every transcript binds it.
    Purpose, "purpose" {
        /// Clients encrypt locally; a quorum decrypts.
        Decrypt = 1, "decrypt";
        /// A quorum signs messages.
        Sign = 2, "sign";
        /// A quorum derives secrets from inputs that no node sees.
        Derive = 3, "derive";
        /// A quorum derives one-time keys from public nonces, to encrypt and to decrypt.
        Wrap = 4, "wrap";
    }
}

named_codes! {
    /// The operation that a request asks nodes for.
    Operation, "operation" {
        /// Partial decryptions of ciphertext headers.
        Decrypt = 1, "decrypt";
        /// Signature shares, each under a nonce pair that the node has committed to.
        Sign = 2, "sign";
        /// Partial evaluations of blinded elements.
        Derive = 3, "derive";
        /// Commitments to fresh nonces, or presignatures, for later signatures.
        SignCommit = 4, "sign-commit";
        /// Partial one-time keys for nonces. Nodes cannot distinguish wrapping from unwrapping.
        Wrap = 5, "wrap";
        /// Shares of ECDSA signatures over digests, whose messages the nodes do not see.
        SignDigest = 6, "sign-digest";
    }
}

impl Suite {
    /// Returns whether a key of this suite may have this purpose.
    #[must_use]
    pub const fn allows(self, purpose: Purpose) -> bool {
        matches!(
            (self, purpose),
            // A share that served two schemes could answer for one what the other must refuse.
            (Self::Tdh2Ristretto255, Purpose::Decrypt)
                | (Self::FrostEd25519 | Self::EcdsaP256 | Self::EcdsaSecp256k1, Purpose::Sign)
                | (Self::VoprfRistretto255, Purpose::Derive | Purpose::Wrap)
        )
    }

    /// Returns the default purpose of a key of this suite.
    #[must_use]
    pub const fn purpose(self) -> Purpose {
        match self {
            Self::Tdh2Ristretto255 => Purpose::Decrypt,
            Self::FrostEd25519 | Self::EcdsaP256 | Self::EcdsaSecp256k1 => Purpose::Sign,
            Self::VoprfRistretto255 => Purpose::Derive,
        }
    }

    /// Returns the group over which a key of this suite is shared.
    #[must_use]
    pub const fn group(self) -> Group {
        match self {
            Self::Tdh2Ristretto255 | Self::VoprfRistretto255 => Group::Ristretto255,
            Self::FrostEd25519 => Group::Edwards25519,
            Self::EcdsaP256 => Group::P256,
            Self::EcdsaSecp256k1 => Group::Secp256k1,
        }
    }

    /// Returns the curve, if this is a suite of ECDSA.
    #[must_use]
    pub const fn curve(self) -> Option<Curve> {
        self.group().curve()
    }

    /// Returns the suite of ECDSA over this curve.
    #[must_use]
    pub fn ecdsa(curve: Curve) -> Self {
        let suite = Self::ALL.iter().find(|suite| suite.curve() == Some(curve));
        *suite.expect("every curve has a suite")
    }
}

impl Purpose {
    /// The advice for a new key without a purpose. There is no default, since the choice is
    /// permanent, and decides who can write values that the key's clients accept.
    pub const ADVICE: &'static str = "To encrypt data, choose `wrap`: only granted clients can \
        then write ciphertexts. Choose `decrypt` only if senders must encrypt offline or without a \
        grant: anybody can then write ciphertexts. The other purposes are `sign` and `derive`";

    /// Returns whether a key of this purpose permits this operation.
    #[must_use]
    pub const fn allows(self, operation: Operation) -> bool {
        matches!(
            (self, operation),
            (Self::Decrypt, Operation::Decrypt)
                | (Self::Sign, Operation::Sign | Operation::SignCommit | Operation::SignDigest)
                // These two share a suite but never a key. A client that may derive could have a
                // wrap point evaluated blinded, and unwrap under any context.
                | (Self::Derive, Operation::Derive)
                | (Self::Wrap, Operation::Wrap)
        )
    }

    /// Returns whether a key of this purpose can be hybrid.
    #[must_use]
    pub const fn can_be_hybrid(self) -> bool {
        matches!(self, Self::Decrypt | Self::Wrap)
    }

    /// Returns the default suite of a new key with this purpose.
    #[must_use]
    pub const fn suite(self) -> Suite {
        match self {
            Self::Decrypt => Suite::Tdh2Ristretto255,
            Self::Sign => Suite::FrostEd25519,
            Self::Derive | Self::Wrap => Suite::VoprfRistretto255,
        }
    }
}

impl Operation {
    /// Returns the size limit for one item of a request, in bytes.
    #[must_use]
    pub const fn max_item(self) -> usize {
        match self {
            Self::Derive | Self::SignCommit | Self::Wrap | Self::SignDigest => MAX_ITEM,
            // The head of a hybrid ciphertext has a capsule for each seat.
            Self::Decrypt => MAX_ITEM + MAX_SLOTS_LEN,
            // Nodes receive and hash the whole message.
            Self::Sign => MAX_SIGN_ITEM,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// One key, one suite, one purpose, one operation: all other pairs are refused.
    #[test]
    fn nothing_is_allowed_across_purposes() {
        for purpose in Purpose::ALL {
            for suite in Suite::ALL {
                let is_ecdsa = suite.curve().is_some() && *purpose == Purpose::Sign;
                assert_eq!(suite.allows(*purpose), *suite == purpose.suite() || is_ecdsa);
                assert!(suite.allows(suite.purpose()));
            }
            for operation in Operation::ALL {
                // Signing has three operations. Every other operation has the name of its purpose.
                let named = operation.as_str().split('-').next().unwrap();
                assert_eq!(purpose.allows(*operation), purpose.as_str() == named);
            }
        }
    }
}
