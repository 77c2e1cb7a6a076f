//! The cache of keys drops the least recently used one, and forgets exactly what has changed.

use super::fixture::World;
use crate::keys::{KeyCache, ReadyKey};
use quorate_types::{Format, Hash, KeyVersion, Millis, Order, SetAccess};

/// Uses a key version, and returns whether it had to be loaded.
fn loads(world: &World, cache: &KeyCache, name: &str, version: u32) -> bool {
    let mut is_loaded = false;
    let load = || {
        is_loaded = true;
        let order = Order::from_bytes(&world.create(name, 1, Hash::default()).0.body).unwrap();
        let create = order.action.create_key().unwrap().clone();
        let access = SetAccess::initial(&create, Millis(0));
        Ok::<_, ()>(Some(ReadyKey::new(create, access, Vec::new())))
    };
    cache.get(&name.parse().unwrap(), KeyVersion::new(version).unwrap(), load).unwrap().unwrap();
    is_loaded
}

#[test]
fn least_recently_used_key_leaves() {
    let (world, cache) = (World::empty(), KeyCache::new(2));
    let loaded = ["a", "b", "a", "c", "a", "b", "c"].map(|name| loads(&world, &cache, name, 1));
    assert_eq!(loaded, [true, true, false, true, false, true, true]);
}

#[test]
fn change_drops_all_versions_of_one_key() {
    let (world, cache) = (World::empty(), KeyCache::new(4));
    let all = [("pa", 1), ("pay", 1), ("pay", 7), ("payroll", 1)];
    let round = || all.map(|(name, version)| loads(&world, &cache, name, version));
    assert_eq!(round(), [true; 4]);
    cache.forget(&"pay".parse().unwrap());
    assert_eq!(round(), [false, true, true, false]);
    assert_eq!(round(), [false; 4]);
    cache.forget_all();
    assert_eq!(round(), [true; 4]);
}
