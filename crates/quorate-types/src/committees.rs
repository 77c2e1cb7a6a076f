//! The nodes that share a key: how they are chosen, and who could use the key through them.

pub mod coalition;
pub mod committee;
pub mod exposure;
pub mod layer;
pub mod owner;
pub mod place;
pub mod placement;
pub mod seating;
