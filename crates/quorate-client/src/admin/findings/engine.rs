//! The finding about keys for which one signer can still choose the first ECDSA engine.

use super::{Finding, Severity, short_list};
use crate::network::api::ListedKey;
use quorate_types::{Cluster, Demands, Suite};

/// Warns of these ECDSA keys, which do not refuse the engine themselves, unless the cluster does.
#[must_use]
pub fn finding(cluster: &Cluster, names: &[&str]) -> Option<Finding> {
    (!cluster.refuses_first_engine() && !names.is_empty()).then(|| Finding {
        severity: Severity::Warning,
        about: "engine",
        text: format!(
            "one signer can choose the first ECDSA engine, which has known holes ({})",
            short_list(names)
        ),
        mend: "quorate cluster seal, once all nodes are upgraded, ends that for all keys".into(),
    })
}

/// Does [`finding`] for the keys of a list.
pub(crate) fn of_listed(cluster: &Cluster, keys: &[ListedKey]) -> Option<Finding> {
    let open = keys.iter().filter(|key| {
        key.suite.parse().is_ok_and(|suite: Suite| suite.curve().is_some())
            && key.lifecycle != "destroyed"
            && !key.tags.iter().any(|(name, value)| Demands::refuses_first_engine(name, value))
    });
    finding(cluster, &open.map(|key| key.name.as_str()).collect::<Vec<_>>())
}
