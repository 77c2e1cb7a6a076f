//! Keeps a class's permits for the parties that run the cluster.
//!
//! A call holds its permit while its body arrives, before any service can refuse it. Without a
//! reservation, a stranger's stalled calls could keep out an order that revokes a client.

use crate::{Class, Peer};
use quorate_crypto::PublicKey;
use std::{fmt, sync::Arc};

pub(crate) struct Reservation {
    is_entitled: Box<dyn Fn(&PublicKey) -> bool + Send + Sync>,
    /// The class of all other callers.
    others: Class,
}

impl fmt::Debug for Reservation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Reservation").field("others", &self.others).finish_non_exhaustive()
    }
}

impl Class {
    /// Reserves a new class for the callers whose key `is_entitled` accepts. All others share a
    /// second class of the same size.
    #[must_use]
    pub fn reserved_for(
        self,
        is_entitled: impl Fn(&PublicKey) -> bool + Send + Sync + 'static,
    ) -> Self {
        // No call has used the class yet, so all its permits are available.
        let size = self.permits.available_permits();
        let mut shared_class = Self::new(self.name, size, self.max_wait, self.time_limit);
        // Metrics show both as one class.
        shared_class.shed = Arc::clone(&self.shed);
        let reservation = Reservation { is_entitled: Box::new(is_entitled), others: shared_class };
        Self { reservation: Some(Arc::new(reservation)), ..self }
    }

    /// Returns the class whose permits this caller competes for.
    pub(crate) fn for_caller(&self, peer: Option<&Peer>) -> &Self {
        let Some(reservation) = &self.reservation else { return self };
        // TLS or a pass has proved the key. A caller without one is a stranger.
        let is_entitled = peer.is_some_and(|peer| (reservation.is_entitled)(&peer.key));
        if is_entitled { self } else { &reservation.others }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::gate::Gate;
    use http::{Request, Response};
    use quorate_crypto::IdentityKey;
    use std::{convert::Infallible, time::Duration};
    use tonic::body::Body;
    use tower::ServiceExt;

    async fn is_served(class: &Class, key: PublicKey) -> bool {
        let service = tower::service_fn(|_: Request<Body>| async {
            Ok::<_, Infallible>(Response::new(Body::empty()))
        });
        let mut request = Request::new(Body::empty());
        request.extensions_mut().insert(Peer { key, addr: ([127, 0, 0, 1], 1).into() });
        let response = Gate::new(class.clone(), service).oneshot(request).await.unwrap();
        !response.headers().contains_key("grpc-status")
    }

    #[tokio::test]
    async fn strangers_cannot_fill_a_reserved_class() {
        let [operator, stranger] = [1, 2].map(|seed| IdentityKey::from_seed(&[seed; 32]).public());
        let class = Class::new("orders", 1, Duration::ZERO, Duration::from_secs(60))
            .reserved_for(move |key| *key == operator);
        assert!(is_served(&class, stranger).await);

        let _stalled = class.for_caller(None).permits.try_acquire().unwrap();
        assert!(!is_served(&class, stranger).await);
        assert!(is_served(&class, operator).await);
        assert_eq!(class.shed(), 1);
    }
}
