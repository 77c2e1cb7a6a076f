//! The suites that a caller knows. A client rejects a whole list for one order that it cannot
//! parse, so servers leave the orders of later suites out.

use crate::version;
use quorate_types::{
    Committee, Format, Order, SignedOrder, Suite, Terms,
    mandate::{Warrant, is_mandated},
};
use tonic::metadata::{MetadataMap, MetadataValue};

/// The highest code of a suite that the caller can parse, whether it can parse holders' orders, and
/// the highest code of a layer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KnownSuites(u8, bool, u8);

impl KnownSuites {
    const ALL: Self = Self(Suite::ALL[Suite::ALL.len() - 1].code(), true, OAEP_LAYER);

    /// Reads the statement of a call.
    #[must_use]
    pub fn from_metadata(metadata: &MetadataMap) -> Self {
        let stated = |name: &str| metadata.get(name)?.to_str().ok()?.parse::<u8>().ok();
        match stated(HEADER) {
            Some(code) => Self(
                code,
                metadata.contains_key(MANDATES_HEADER),
                stated(LAYERS_HEADER).unwrap_or(0),
            ),
            // The releases before ECDSA state only their protocol.
            None if metadata.contains_key(version::HEADER) => {
                Self(Suite::VoprfRistretto255.code(), false, 0)
            }
            // Generic gRPC tools state nothing, and parse no orders.
            None => Self::ALL,
        }
    }

    /// Removes the encoded orders that name a suite or a layer which the caller does not know, and
    /// those under a mandate if it knows none.
    pub fn retain_orders(self, orders: &mut Vec<Vec<u8>>) {
        if !self.1 {
            orders.retain(|o| !SignedOrder::from_bytes(o).is_ok_and(|o| is_mandated(&o.0.body)));
        }
        if self.2 < Self::ALL.2 {
            orders.retain(|order| layer_of(order).is_none_or(|code| code <= self.2));
        }
        if self.0 < Self::ALL.0 {
            orders.retain(|order| suite_of(order).is_none_or(|suite| suite.code() <= self.0));
        }
    }
}

/// Adds the suites of this build to a call.
pub(crate) fn state(metadata: &mut MetadataMap) {
    metadata.insert(HEADER, MetadataValue::from(u16::from(KnownSuites::ALL.0)));
    metadata.insert(MANDATES_HEADER, MetadataValue::from(1_u16));
    metadata.insert(LAYERS_HEADER, MetadataValue::from(u16::from(KnownSuites::ALL.2)));
}

/// Returns the highest code of a layer in an order. A holder's order includes its mandate's committees.
fn layer_of(order: &[u8]) -> Option<u8> {
    let code = |committee: &Committee| {
        committee.layer().map(|_| committee.seating().map_or(RSA_LAYER, |_| HYBRID_LAYER))
    };
    let signed = SignedOrder::from_bytes(order).ok()?;
    let action = Order::from_bytes(&signed.0.body).ok()?.action;
    let mandated = Warrant::from_order(&signed)
        .and_then(|w| w.mandate().seats.iter().filter_map(|seat| code(&seat.committee)).max());
    let own = Terms::stated(&action).and_then(|terms| {
        if terms.scheme().is_rsa_oaep() { Some(OAEP_LAYER) } else { code(terms.committee) }
    });
    own.max(mandated)
}

fn suite_of(order: &[u8]) -> Option<Suite> {
    Order::from_bytes(&SignedOrder::from_bytes(order).ok()?.0.body).ok()?.action.suite()
}

const RSA_LAYER: u8 = 1;
const HYBRID_LAYER: u8 = 2;
/// RSA's layer on a key that decrypts. It is encoded like the first, but earlier releases refuse it.
pub(crate) const OAEP_LAYER: u8 = 3;

const HEADER: &str = "quorate-suites";
const MANDATES_HEADER: &str = "quorate-mandates";
pub(crate) const LAYERS_HEADER: &str = "quorate-layers";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_earlier_releases_lack_the_ecdsa_suites() {
        let mut metadata = MetadataMap::new();
        assert_eq!(KnownSuites::from_metadata(&metadata), KnownSuites(5, true, 3));
        version::state(&mut metadata);
        assert_eq!(KnownSuites::from_metadata(&metadata), KnownSuites(3, false, 0));
        state(&mut metadata);
        assert_eq!(KnownSuites::from_metadata(&metadata), KnownSuites(5, true, 3));
    }
}
