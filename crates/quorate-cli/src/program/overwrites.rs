//! Refuses a command line whose output file is another file that the command reads.

use crate::{
    context::Context,
    error::Failure,
    io::{destination::protect_input, passphrase::FILE_VARIABLE},
};
use clap::ArgMatches;
use std::{env, path::PathBuf};

/// The files that a command line names, with the names of their arguments.
#[derive(Debug, Default)]
pub(crate) struct Files {
    inputs: Vec<PathBuf>,
    outputs: Vec<(String, PathBuf)>,
}

impl Files {
    pub(super) fn new(mut matches: &ArgMatches) -> Self {
        let mut words = Vec::new();
        while let Some((word, inner)) = matches.subcommand() {
            words.push(word);
            matches = inner;
        }
        let (command, mut files) = (words.join(" "), Self::default());
        for id in matches.ids().map(clap::Id::as_str) {
            let paths = matches.try_get_many::<PathBuf>(id).ok().flatten();
            let paths = paths.into_iter().flatten().cloned();
            if OUTPUTS.contains(&id) {
                files.outputs.extend(paths.map(|path| (id.to_owned(), path)));
            } else if FILES_OR_VALUES.contains(&(&command, id)) {
                files.inputs.extend(matches.get_raw(id).into_iter().flatten().map(PathBuf::from));
            } else if !LEFT_TO_HANDLERS.contains(&id) {
                files.inputs.extend(paths);
            }
        }
        files
    }

    /// Fails if an output is an input, or one of the files that make a directory a home or a backup.
    pub(super) fn check(&self, cx: &Context) -> Result<(), Failure> {
        let implicit = [cx.home_dir().ok(), env::var_os(FILE_VARIABLE).map(PathBuf::from)];
        for input in self.inputs.iter().chain(implicit.iter().flatten()) {
            for (id, out) in &self.outputs {
                // A roster may be replaced by its successor.
                let roster = (id != "roster_out").then_some("roster.json");
                let inner = ["identity.key", "quorate.toml"].into_iter().chain(roster);
                let mut read = inner.map(|name| input.join(name)).chain([input.clone()]);
                read.try_for_each(|path| protect_input(Some(&path), Some(out)))?;
            }
        }
        Ok(())
    }
}

/// The arguments that name a file to write.
const OUTPUTS: [&str; 4] = ["out", "order_out", "roster_out", "statement"];
/// The inputs that their commands protect by themselves. The first three can be converted in place.
const LEFT_TO_HANDLERS: [&str; 6] =
    ["positional", "input", "previous", "renew", "paper", "recipient_key"];
/// The arguments that take a file or a value, and so are not typed as paths.
const FILES_OR_VALUES: [(&str, &str); 7] = [
    ("client add", "name"),
    ("client add", "key"),
    ("cluster operator add", "operators"),
    ("cluster operator replace", "by"),
    ("key import", "minisign_key_id"),
    ("order resolve", "stays"),
    ("order resolve", "falls"),
];

#[cfg(test)]
mod tests {
    use super::{super::cli::Cli, *};
    use clap::CommandFactory;

    #[test]
    fn the_listed_arguments_exist() {
        let root = Cli::command();
        for (words, id) in FILES_OR_VALUES {
            let command = words.split(' ').try_fold(&root, |at, word| at.find_subcommand(word));
            assert!(command.expect(words).get_arguments().any(|arg| arg.get_id() == id), "{id}");
        }
    }
}
