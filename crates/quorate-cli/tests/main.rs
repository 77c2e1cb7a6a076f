//! The command's tests, as one program.

mod derive;
mod errors;
mod founding;
mod habits;
mod message_text;
mod parties;
mod released;
mod remedies;
mod safeguards;
mod sign;
mod usage;
