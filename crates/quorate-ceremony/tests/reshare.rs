//! Reshares for a refresh, other members, another threshold or a repair, and attacks on them.

mod absence;
mod adversary;
mod attacks;
mod checks;
mod happy;
mod hedging;
mod hybrid;
mod key;
mod lure;
mod quantum;
mod restart;
mod rotation;
mod rsa;
mod schedule;
mod secrecy;
mod thefts;
