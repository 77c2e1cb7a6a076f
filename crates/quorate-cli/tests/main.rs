//! The command's tests, as one program.

mod derive;
mod founding;
mod habits;
mod parties;
mod released;
mod safeguards;
mod sign;
mod usage;
