//! How clients use keys: operations, requests and answers.

pub mod answer;
#[doc(hidden)]
pub mod bundle_answer;
pub mod ciphertext;
pub mod claims;
pub mod ecdsa;
pub mod legal;
pub mod reply_card;
pub mod request;
pub mod rsa_signing;
pub mod scheme;
pub mod signing;
pub mod suite;
