//! The objects in memory, by identifier and by name.

use crate::kmip::object::Object;
use std::collections::{BTreeSet, HashMap};

#[derive(Default)]
pub(super) struct Objects {
    by_id: HashMap<String, Object>,
    /// The identifiers under each Name Value, also those of destroyed objects.
    by_name: HashMap<String, BTreeSet<String>>,
    next_sequence: u64,
}

impl Objects {
    /// Adds an object, or replaces the one with its identifier.
    pub(super) fn insert(&mut self, mut object: Object) {
        object.number_attributes();
        for name in self.by_id.get(&object.id).into_iter().flat_map(Object::name_values) {
            if self
                .by_name
                .get_mut(name)
                .is_some_and(|ids| ids.remove(&object.id) && ids.is_empty())
            {
                self.by_name.remove(name);
            }
        }
        for name in object.name_values() {
            self.by_name.entry(name.to_owned()).or_default().insert(object.id.clone());
        }
        self.next_sequence = self.next_sequence.max(object.sequence.saturating_add(1));
        self.by_id.insert(object.id.clone(), object);
    }

    pub(super) fn get(&self, id: &str) -> Option<&Object> {
        self.by_id.get(id)
    }

    pub(super) fn named(&self, name: &str) -> impl Iterator<Item = &Object> {
        self.by_name.get(name).into_iter().flatten().filter_map(|id| self.get(id))
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &Object> {
        self.by_id.values()
    }

    pub(super) fn len(&self) -> usize {
        self.by_id.len()
    }

    pub(super) fn next_sequence(&self) -> u64 {
        self.next_sequence
    }
}
