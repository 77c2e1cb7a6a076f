//! The last part of a recovery: dealers' parcels become an epoch of the new nodes.
//!
//! This is the verifiable redistribution of Wong, Wang and Wing (2002), with the dealers chosen after
//! they have dealt. A share that comes from custodians is redistributed twice: `k` parts make a
//! dealing of one old share, and `t` such dealings make the new polynomial.

mod conductor;
mod delivery;
mod epoch;
mod layer;
mod pool;
mod search;
mod task;

pub use conductor::{Conductor, Ending, Report, Suspect};
pub(crate) use delivery::MAX_PARTS;
pub use delivery::{Delivery, Item, Opened, Refusal};
pub use pool::{Pool, Unusable};
