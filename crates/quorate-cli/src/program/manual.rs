//! `quorate completions` and `quorate man`, both generated from the definitions in [`Cli`].

use super::{cli::Cli, examples};
use crate::{
    error::Failure,
    io::output::{Report, count},
};
use clap::{Args, Command, CommandFactory};
use clap_complete::Shell;
use clap_mangen::{
    Man,
    roff::{Roff, roman},
};
use serde_json::json;
use std::{
    fs,
    io::{self, Write},
    path::{Path, PathBuf},
};

#[derive(Debug, Args)]
pub(crate) struct Completions {
    /// The shell that will load the script
    pub(crate) shell: clap_complete::Shell,
}

/// Prints the completion script for a shell.
pub(crate) fn completions(args: &Completions) -> Result<(), Failure> {
    let shell = args.shell;
    // The generator panics on a write error, so it writes to memory.
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Cli::command(), "quorate", &mut script);
    let mut script = String::from_utf8_lossy(&script).into_owned();
    if shell == Shell::Bash {
        script = adapt_for_bash(&script);
    }
    io::stdout().write_all(script.as_bytes()).map_err(|e| Failure::io("stdout", &e))
}

/// Mends two habits of the generated script: it takes the folder in `--home client` for the
/// subcommand `client`, and it splits file names at spaces.
fn adapt_for_bash(script: &str) -> String {
    const EACH_WORD: &str = r#"case "${cmd},${i}" in"#;
    const SKIP_HOME: &str =
        r#"if [[ ${last} == --home ]]; then [[ ${i} == = ]] || last=; continue; fi; last=${i}"#;
    script
        .replacen("local i cur", "local last= i cur", 1)
        .replacen(EACH_WORD, &format!("{SKIP_HOME}\n        {EACH_WORD}"), 1)
        // Without a suggestion bash completes file names itself, and quotes them.
        .replace(r#"COMPREPLY=($(compgen -f "${cur}"))"#, "COMPREPLY=()")
}

#[derive(Debug, Default, Args)]
pub(crate) struct ManPages {
    /// The directory for the *.1 files; it is created if needed
    pub(crate) dir: PathBuf,
}

/// Writes `quorate.1` and a page for each subcommand, replacing pages that exist.
pub(crate) fn man(args: &ManPages) -> Result<Report, Failure> {
    let dir = args.dir.as_path();
    fs::create_dir_all(dir).map_err(|e| Failure::io(dir.display(), &e))?;
    // The footer with the exit codes becomes a section of every page instead.
    let mut command = Cli::command().disable_help_subcommand(true).after_help(None::<&str>);
    // Building gives each subcommand its full name and the global options.
    command.build();
    let pages = write_pages(&command, "", dir)?;
    let text = format!("wrote {} to {}", count(pages.len(), "page", "pages"), dir.display());
    Ok(Report::new(text, json!({ "pages": pages })))
}

/// Writes the pages of the command at `path` and of its subcommands. Returns their file names.
fn write_pages(command: &Command, path: &str, dir: &Path) -> Result<Vec<String>, Failure> {
    let man = Man::new(command.clone()).source(concat!("Quorate ", env!("CARGO_PKG_VERSION")));
    let name = man.get_filename();
    let file = dir.join(&name);
    render(&man, path)
        .and_then(|page| fs::write(&file, page))
        .map_err(|e| Failure::io(file.display(), &e))?;
    let mut pages = vec![name];
    for subcommand in command.get_subcommands() {
        pages.extend(write_pages(subcommand, &format!("{path} {}", subcommand.get_name()), dir)?);
    }
    Ok(pages)
}

fn render(man: &Man, path: &str) -> io::Result<Vec<u8>> {
    let mut roff = Roff::new();
    // Without `nf`, roff would join the lines into a paragraph.
    roff.control("SH", ["EXAMPLES"]).control("nf", []);
    for line in examples::lines(path) {
        roff.text([roman(line)]);
    }
    roff.control("fi", []).control("SH", ["EXIT STATUS"]).text([roman(crate::error::exit_codes())]);

    let mut page = Vec::new();
    man.render(&mut page)?;
    roff.to_writer(&mut page)?;
    Ok(page)
}
