//! Applies the patches in each crate's `tests/planted/` to a copy of the crates.
//!
//! `hunt.sh` compiles this file as a program. As an ordinary test, it checks that the patches
//! still fit the source. "Planted bugs" in CONTRIBUTING.md describes their format.

use std::{
    collections::BTreeMap,
    env, fs, io,
    ops::Range,
    path::{Path, PathBuf},
};

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

/// The new text of each patched file.
type Patched = BTreeMap<PathBuf, String>;

fn main() -> Result<()> {
    let crates = env::args_os().nth(1).ok_or("usage: apply COPY_OF_CRATES")?;
    for (path, text) in patch_crates(Path::new(&crates))? {
        fs::write(path, text)?;
    }
    Ok(())
}

/// Applies all patches in memory, in the order of their names.
fn patch_crates(crates: &Path) -> Result<Patched> {
    let mut patched = Patched::new();
    for entry in crates.read_dir()? {
        let root = entry?.path();
        for patch in files(&root.join("tests/planted"), "patch")? {
            apply_patch(&root, &patch, &mut patched)
                .map_err(|error| format!("{}: {error}", patch.display()))?;
        }
    }
    Ok(patched)
}

fn apply_patch(root: &Path, patch: &Path, patched: &mut Patched) -> Result<()> {
    for edit in parse(&fs::read_to_string(patch)?)? {
        let path = root.join(&edit.file);
        let source = match patched.remove(&path) {
            Some(source) => source,
            None => fs::read_to_string(&path).map_err(|error| format!("{}: {error}", edit.file))?,
        };
        patched.insert(path, edit.apply(&source)?);
    }
    Ok(())
}

/// Splits a patch into its edits. The text before the first one describes the bug.
fn parse(patch: &str) -> Result<Vec<Edit>> {
    let mut edits = Vec::new();
    for line in patch.trim_start_matches('\u{feff}').lines() {
        if let Some(file) = line.strip_prefix("@@ ") {
            edits.push(Edit { file: file.trim().into(), ..Edit::default() });
        } else if let Some(edit) = edits.last_mut() {
            match line.split_at_checked(1) {
                Some(("-", code)) => edit.search.extend([code, "\n"]),
                Some(("+", code)) => edit.replacement.extend([code, "\n"]),
                _ if line.trim().is_empty() => {}
                _ => return Err(format!("expected `@@`, `-` or `+`, got `{line}`").into()),
            }
        }
    }
    if edits.is_empty() {
        return Err("the patch has no line `@@ FILE`".into());
    }
    Ok(edits)
}

/// One replacement in one file.
#[derive(Default)]
struct Edit {
    /// The file's path in its crate.
    file: String,
    /// Code that occurs exactly once in the file. Without any, the replacement is appended.
    search: String,
    replacement: String,
}

impl Edit {
    fn apply(&self, source: &str) -> Result<String> {
        match find(source, &self.search).as_slice() {
            [span] => Ok([&source[..span.start], &self.replacement, &source[span.end..]].concat()),
            spans => {
                let count = spans.len();
                let search = self.search.trim();
                Err(format!("expected `{search}` once in {}, got {count}", self.file).into())
            }
        }
    }
}

/// Finds all occurrences of some code, regardless of its layout and comments.
fn find(source: &str, search: &str) -> Vec<Range<usize>> {
    let needle: Vec<u8> = code_bytes(search).into_iter().map(|(_, byte)| byte).collect();
    if needle.is_empty() {
        let end = source.len()..source.len();
        return vec![end];
    }
    code_bytes(source)
        .windows(needle.len())
        .filter(|window| window.iter().map(|(_, byte)| byte).eq(&needle))
        .map(|window| window[0].0..window[needle.len() - 1].0 + 1)
        .collect()
}

/// Lists the bytes that are neither white space nor behind a `//`, with their offsets.
fn code_bytes(text: &str) -> Vec<(usize, u8)> {
    let mut bytes = Vec::new();
    let mut offset = 0;
    for line in text.split_inclusive('\n') {
        let code = line.split_once("//").map_or(line, |(code, _)| code);
        bytes.extend((offset..).zip(code.bytes()).filter(|(_, byte)| !byte.is_ascii_whitespace()));
        offset += line.len();
    }
    bytes
}

/// Lists the files with an extension at any depth, sorted. A missing folder has none.
fn files(folder: &Path, extension: &str) -> io::Result<Vec<PathBuf>> {
    let mut paths = Vec::new();
    if !folder.is_dir() {
        return Ok(paths);
    }
    for entry in folder.read_dir()? {
        let path = entry?.path();
        if path.is_dir() {
            paths.extend(files(&path, extension)?);
        } else if path.extension().is_some_and(|found| found == extension) {
            paths.push(path);
        }
    }
    paths.sort();
    Ok(paths)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn crates() -> PathBuf {
        Path::new(env!("CARGO_MANIFEST_DIR")).join("../crates")
    }

    fn apply(patch: &str, source: &str) -> Result<String> {
        parse(patch)?[0].apply(source)
    }

    #[test]
    fn every_patch_applies_exactly_once() {
        let patched = patch_crates(&crates()).unwrap();
        for name in ["quorate-ceremony", "quorate-node"] {
            let source = crates().join(name).join("src");
            assert!(patched.keys().any(|path| path.starts_with(&source)), "no patch for {name}");
        }
    }

    #[test]
    fn production_code_has_no_planted_switch() {
        let roots = crates().read_dir().unwrap().map(|entry| entry.unwrap().path());
        let sources: Vec<_> =
            roots.flat_map(|root| files(&root.join("src"), "rs").unwrap()).collect();
        assert!(sources.len() > 100, "the workspace has more files");
        for path in sources {
            let source = fs::read_to_string(&path).unwrap();
            for switch in ["planted!", "planted::", "planted-bugs", "mod planted"] {
                assert!(!source.contains(switch), "{} has `{switch}`", path.display());
            }
        }
    }

    #[test]
    fn search_ignores_layout_and_comments() {
        let source = "// a && b\nif a // first\r\n    && b {}";
        let patched = apply("A bug.\r\n@@ f\r\n-a && b\r\n+c\r\n", source).unwrap();
        assert_eq!(patched, "// a && b\nif c\n {}");
    }

    #[test]
    fn edit_without_search_appends() {
        assert_eq!(apply("\u{feff}@@ f\n+b", "a\n").unwrap(), "a\nb\n");
    }

    #[test]
    fn stale_ambiguous_and_malformed_patches_are_refused() {
        for (patch, message) in [
            ("@@ f\n-b\n+c", "expected `b` once in f, got 0"),
            ("@@ f\n-a\n+c", "expected `a` once in f, got 2"),
            ("@@ f\na", "expected `@@`, `-` or `+`, got `a`"),
            ("-a\n+c", "the patch has no line `@@ FILE`"),
        ] {
            assert_eq!(apply(patch, "a + a").unwrap_err().to_string(), message);
        }
    }
}
