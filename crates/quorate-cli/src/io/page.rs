//! The four lines of a secret on a page: an identity's key, or a custodian's seed.

use super::text_file;
use crate::error::Failure;
use quorate_client::Role;
use quorate_types::{Format, armor::Title, paper};
use std::{io::IsTerminal, path::Path};
use zeroize::Zeroizing;

/// Longer than any page, so that no copy of the key is left behind in a smaller buffer.
pub(crate) const PAGE: usize = 4096;

/// The secret lines, without their numbers.
pub(crate) type Lines = Vec<Zeroizing<String>>;

/// The first line of a custodian's page.
pub(crate) const SEED_TITLE: &str = "QUORATE CUSTODIAN'S SEED";

/// Returns the first line of an identity's page.
pub(crate) const fn key_title(role: Role) -> &'static str {
    match role {
        Role::Operator => "QUORATE OPERATOR'S KEY",
        Role::Client => "QUORATE CLIENT'S KEY",
    }
}

/// Reads an identity's page: its lines, and its role if the title is present.
pub(crate) fn read_key(path: &Path) -> Result<(Lines, Option<Role>), Failure> {
    let text = text_file::read(path)?;
    // A seed has the form of a key, and would be written to the disk as one.
    if text.contains(SEED_TITLE) {
        return Err(Failure::usage(format!(
            "{} is a custodian's page, not the key of an operator or client; nothing is written. \
             It is for `quorate custodian`",
            path.display()
        )));
    }
    Ok((numbered_lines(path, &text)?, stated_role(&text)))
}

/// Reads the lines of a custodian's page.
pub(crate) fn read_seed(path: &Path) -> Result<Lines, Failure> {
    let text = text_file::read(path)?;
    let owner = match stated_role(&text) {
        None => return numbered_lines(path, &text),
        Some(Role::Operator) => "an operator",
        Some(Role::Client) => "a client",
    };
    Err(Failure::usage(format!(
        "{} is the page of {owner}'s key: name the page that `quorate custodian keygen` printed",
        path.display()
    )))
}

/// Reads a card that a custodian has sent, who may have sent the page by mistake.
pub(crate) fn read_card<F: Format>(title: Title, path: &Path) -> Result<F, Failure> {
    let text = text_file::read(path)?;
    if text.contains(SEED_TITLE) {
        return Err(Failure::usage(format!(
            "{} is the secret page, not the card: the seed is exposed. Its custodian must make a \
             new one with `quorate custodian keygen`, and send only the card",
            path.display()
        )));
    }
    text_file::parse_armored(title, path, &text)
}

fn stated_role(text: &str) -> Option<Role> {
    [Role::Operator, Role::Client].into_iter().find(|role| text.contains(key_title(*role)))
}

/// Appends the lines with their numbers.
pub(crate) fn push_lines(page: &mut String, lines: &[Zeroizing<String>]) {
    for (at, line) in (1..).zip(lines) {
        page.push_str(&format!("    {at}  "));
        // Appended directly, since `format!` would make a copy that nobody wipes.
        page.push_str(line);
        page.push('\n');
    }
}

/// Finds the numbered lines in the text of a page.
pub(crate) fn numbered_lines(path: &Path, text: &str) -> Result<Lines, Failure> {
    let line = |at: usize| {
        let mut right =
            text.lines().map(|line| cleaned(at, line)).filter(|l| paper::check_line(at, l).is_ok());
        // A mistyped line is returned too, so that the reader names the place of the error.
        let numbered =
            || text.lines().find(|l| after_number(l, at + 1).is_some() && is_attempt(at, l));
        let mistyped = || {
            numbered()
                .or(text.lines().filter(|l| is_attempt(at, l)).nth(at))
                .map(|l| cleaned(at, l))
        };
        let lacking = || Failure::usage(format!("{} has no line {}", path.display(), at + 1));
        right.next().or_else(mistyped).ok_or_else(lacking)
    };
    let lines = (0..paper::LINES).map(line).collect::<Result<Lines, _>>()?;
    check_digits(text.lines().find_map(stated_digits).as_deref(), lines)
}

/// Returns what follows a line's number, as on the page or in a list.
fn after_number(line: &str, number: usize) -> Option<&str> {
    let rest = line.trim_start().strip_prefix(&number.to_string())?;
    rest.strip_prefix(['.', ')', ':']).or(rest.strip_prefix(char::is_whitespace))
}

/// Removes a line's number, and the dashes that a word processor has put in place of hyphens.
fn cleaned(at: usize, line: &str) -> Zeroizing<String> {
    let plain = |text: &str| {
        let mut plain = Zeroizing::new(String::with_capacity(text.len()));
        plain.extend(
            text.trim()
                .chars()
                .map(|c| if matches!(c, '\u{2010}'..='\u{2015}' | '\u{2212}') { '-' } else { c }),
        );
        plain
    };
    // A line may itself begin with that digit, and be typed with spaces.
    let whole = plain(line);
    after_number(line, at + 1)
        .filter(|_| paper::check_line(at, &whole).is_err())
        .map_or(whole, plain)
}

/// Returns whether a line is meant as one of a key, and is no title, date or note.
fn is_attempt(at: usize, line: &str) -> bool {
    let line = cleaned(at, line);
    let groups =
        || line.split(|c: char| c == '-' || c.is_whitespace()).filter(|group| !group.is_empty());
    let count: usize = groups().map(|group| group.chars().count()).sum();
    (10..=20).contains(&count)
        && (groups().count() == 1 || groups().all(|group| group.chars().count() <= 5))
}

/// Returns the digits by which a custodian's page names its seed.
fn stated_digits(line: &str) -> Option<String> {
    let digits =
        line.trim().strip_prefix("seed")?.trim().replace([' ', '-'], "").to_ascii_lowercase();
    (digits.len() == 16 && digits.bytes().all(|digit| digit.is_ascii_hexdigit())).then_some(digits)
}

/// Each line checks only itself, so lines of two pages would pass for a third seed.
fn check_digits(stated: Option<&str>, lines: Lines) -> Result<Lines, Failure> {
    let seed = quorate_client::backup::Seed::from_paper(&lines).ok();
    match stated.zip(seed) {
        Some((digits, seed)) if !seed.public().to_string().starts_with(digits) => {
            Err(Failure::verification(format!(
                "the page is of seed {digits}, and its lines are not: one may be from another page"
            )))
        }
        _ => Ok(lines),
    }
}

/// Reads the lines of a key from stdin. A pipe may bring the whole page.
pub(crate) fn typed_lines() -> Result<Lines, Failure> {
    let terminal = std::io::stdin().is_terminal();
    let (mut lines, mut digits) = (Vec::with_capacity(paper::LINES), None);
    while lines.len() < paper::LINES {
        if terminal {
            eprint!("line {}: ", lines.len() + 1);
        }
        // Allocated once, so that growth leaves no copy of the line in freed memory.
        let mut line = Zeroizing::new(String::with_capacity(PAGE));
        let read = quorate_host::bounded::read_answer(&mut line);
        if read.map_err(|e| Failure::io("stdin", &e))? == 0 {
            let typed = lines.len();
            return Err(Failure::usage(format!("a key has {} lines, got {typed}", paper::LINES)));
        }
        digits = digits.or(stated_digits(&line));
        if !terminal && !is_attempt(lines.len(), &line) {
            continue;
        }
        let line = cleaned(lines.len(), &line);
        match paper::check_line(lines.len(), &line) {
            // A person can retype the line. A pipe's next line would pass for the correction.
            Err(error) if terminal => eprintln!("{error}"),
            checked => {
                checked.map_err(Failure::usage)?;
                lines.push(line);
            }
        }
    }
    check_digits(digits.as_deref(), lines)
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_crypto::IdentityKey;

    #[test]
    fn typed_line_may_have_its_number() {
        // The first line of this key begins with the digit 1.
        let lines = paper::write(&IdentityKey::from_seed(&[8; 32]));
        for (at, line) in lines.iter().enumerate() {
            let spaced: String = line.chars().flat_map(|c| [c, ' ']).collect();
            for typed in [format!("  {}  {}\n", at + 1, line.as_str()), line.to_string(), spaced] {
                assert!(paper::check_line(at, &cleaned(at, &typed)).is_ok(), "{typed}");
            }
        }
    }

    #[test]
    fn a_page_is_read_as_people_type_it() {
        let [own, other] = [8, 9].map(|byte| paper::write(&IdentityKey::from_seed(&[byte; 32])));
        let read = |text: String| numbered_lines(Path::new("page"), &text);
        let page =
            |line: &dyn Fn(usize) -> String| (0..4).map(line).collect::<Vec<_>>().join("\r\n");
        for text in [
            page(&|at| own[at].to_string()),
            page(&|at| format!("{}. {}", at + 1, *own[at])),
            format!(
                "2 January 2027\n{}",
                page(&|at| format!("{}  {}", at + 1, own[at].replace('-', "\u{2013}")))
            ),
        ] {
            assert!(read(text.clone()).is_ok_and(|lines| lines == own), "{text}");
        }
        let seed = quorate_client::backup::Seed::from_paper(&own).unwrap().public().to_string();
        let mixed = page(&|at| if at == 2 { &other[at] } else { &own[at] }.to_string());
        assert!(read(format!("seed  {}\n{mixed}", &seed[..16])).is_err());
    }
}
