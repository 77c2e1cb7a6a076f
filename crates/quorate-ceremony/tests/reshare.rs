//! Reshares for a refresh, other members, another threshold or a repair, and attacks on them.

mod adversary;
mod attacks;
mod happy;
mod hybrid;
mod key;
mod quantum;
mod restart;
mod rotation;
mod rsa;
mod schedule;
mod secrecy;
