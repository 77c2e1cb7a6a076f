//! Shows on small sources that each kind of break is found, and that harmless changes pass.

use crate::{Lines, commands, listing, protocols, rules, source::Source};
use std::path::Path;

fn list(text: &str, released: &Lines) -> listing::Listing {
    let mut source = Source::default();
    source.add_crate("a", Path::new("src/lib.rs"), &|path| {
        let is_generated = path.ends_with("quorate.v1.rs");
        if is_generated { "pub struct Message { pub id: u8 }" } else { text }.to_owned()
    });
    listing::list(&source, released)
}

fn findings(before: &str, after: &str) -> String {
    let released = list(before, &Lines::new()).lines;
    let today = list(after, &released);
    let breaks = rules::breaks(&released, &today.lines);
    [breaks, rules::new_closed_types(&released, &today)].concat().join("\n")
}

/// Replaces a fragment of a source, which must cause this finding.
#[track_caller]
fn assert_found(source: &str, (old, new): (&str, &str), finding: &str) {
    assert_eq!(findings(source, source), "");
    let found = findings(source, &source.replace(old, new));
    assert!(found.contains(finding), "expected `{finding}`, found `{found}`");
}

#[track_caller]
fn assert_passes(before: &str, after: &str) {
    assert!(!list(before, &Lines::new()).lines.is_empty());
    assert_eq!(findings(before, after), "");
}

#[test]
fn removed_items_are_found() {
    assert_found("pub fn f() {}", ("pub", "pub(crate)"), "gone: a::f fn()");
    assert_found("pub fn f() {}", ("pub", "#[cfg(test)] pub"), "gone: a::f");
    assert_found("#[doc(hidden)] pub fn f() {}", ("fn f", "fn g"), "gone: a::f");
    assert_found("pub mod m { pub const C: u8 = 1; }", ("pub mod", "mod"), "gone: a::m::C");
    assert_found("pub struct S; impl S { pub fn f() {} }", ("pub fn", "fn"), "gone: a::S::f");
    assert_found("#[non_exhaustive] pub enum E { A, B }", (", B", ""), "gone: a::E::B");
    assert_found("pub enum E { A(u8), B }", ("A(u8),", ""), "gone: a::E::A::0");
    assert_found("pub trait T { fn f() {} }", ("fn f() {}", ""), "gone: a::T::f");
    let exported = "#[macro_export] macro_rules! m { ($a:expr) => {} }";
    assert_found(exported, ("$a:expr", "$a:expr, $b:expr"), "gone: a::m!($expr)");
}

#[test]
fn each_public_path_is_guarded() {
    let source = "pub mod m { pub struct S; } pub use m::S; pub use m as n; pub use x::Y;";
    assert_found(source, ("pub use m::S;", ""), "gone: a::S struct");
    assert_found(source, ("pub mod", "mod"), "gone: a::m::S = use a::S");
    assert_found(source, ("as n", "as o"), "gone: a::n::S");
    assert_found(source, ("x::Y", "z::Y"), "gone: a::Y = use x::Y");
    assert_found("mod m { pub fn f() {} } pub use m::*;", ("pub use", "use"), "gone: a::f");
}

#[test]
fn changed_signatures_and_types_are_found() {
    let source = "pub const fn f<T: Copy>(x: u8, t: T) -> u16 {}";
    for change in [("u8", "u32"), ("u16", "u32"), ("Copy", "Copy + Send"), ("t: T", "t: T, y: u8")]
    {
        assert_found(source, change, "gone: a::f fn<T0>(u8, T0) -> u16 where T0: Copy\n now: a::f");
    }
    assert_found(source, ("const ", ""), "gone: a::f is const");
    assert_found("pub fn f() {}", ("fn", "async fn"), "gone: a::f");
    assert_found("pub struct S; impl S { pub fn f(&self) {} }", ("&", "&mut "), "gone: a::S::f");
    assert_found("pub struct S { pub x: u8 }", ("u8", "u16"), "gone: a::S::x field: u8");
    assert_found("pub enum E { A = 1 }", ("1", "2"), "gone: a::E::A = 1");
    assert_found("pub type T = u8;", ("u8", "u16"), "gone: a::T");
}

#[test]
fn changes_behind_an_unchanged_signature_are_found() {
    assert_found("use std::io::Error; pub fn f(e: Error) {}", ("io", "fmt"), "gone: a::f");
    assert_found("type R<T> = Result<T, u8>; pub fn f() -> R<()> {}", ("u8", "u16"), "gone: a::f");
    assert_found("const N: usize = 3; pub fn f(x: [u8; N]) {}", ("3", "4"), "gone: a::f");
    let pathless = "mod m { pub struct S(u8); impl S { pub fn g() {} } } pub fn f() -> m::S {}";
    assert_found(pathless, ("pub fn g", "fn g"), "gone: a::_::S::g");
}

#[test]
fn lost_trait_implementations_are_found() {
    assert_found("#[derive(Clone, Copy)] pub struct S;", (", Copy", ""), "gone: a::S impl Copy");
    let written = "pub struct S; impl Iterator for S { type Item = u8; }";
    assert_found(written, ("impl", "#[cfg(test)] impl"), "gone: a::S impl Iterator");
    assert_found(written, ("u8", "u16"), "type Item = u8");
    let error = "#[derive(thiserror::Error)] pub enum E { A(#[from] u8) }";
    assert_found(error, ("#[from]", ""), "gone: a::E impl From<u8>");
}

#[test]
fn growth_of_closed_types_is_found() {
    let source = "pub enum E { A, B { x: u8 } }";
    assert_found(source, ("A,", "A, #[doc(hidden)] C,"), "grown: a::E gains C");
    assert_found(source, ("x: u8", "x: u8, y: u8"), "grown: a::E::B gains y");
    assert_found(source, ("A,", "A(u8),"), "gone: a::E::A unit");
    assert_found(source, ("pub", "#[non_exhaustive] pub"), "no longer exhaustive: a::E");
    let source = "pub struct S { pub x: u8 }";
    assert_found(source, ("u8", "u8, pub y: u8"), "grown: a::S gains y");
    assert_found(source, ("u8", "u8, y: u8"), "no longer exhaustive: a::S");
    assert_found("pub struct S(pub u8);", ("u8", "u8, pub u8"), "grown: a::S gains 1");
}

#[test]
fn new_duties_of_implementors_are_found() {
    let source = "pub trait T: Send { fn f(); fn g() {} }";
    assert_found(source, ("fn f();", "fn f(); fn h();"), "grown: a::T gains h");
    assert_found(source, ("fn f();", "fn f(); type H;"), "grown: a::T gains H");
    assert_found(source, ("g() {}", "g();"), "grown: a::T gains g");
    assert_found(source, ("Send", "Send + Sync"), "gone: a::T trait: Send");
    assert_passes(source, "pub trait T: Send { fn f() {} fn g() {} fn h() {} }");
}

#[test]
fn items_from_macros_are_guarded() {
    let source = "
        macro_rules! codes {
            ($(#[$doc:meta])* $name:ident { $($variant:ident $(($ty:ty))?),* $(,)? }) => {
                $(#[$doc])* pub enum $name { $($variant $(($ty))?),* }
            };
        }
        codes! { #[derive(Clone)] E { A, B(Vec<u8>), } }";
    assert_found(source, ("A,", "A, C,"), "grown: a::E gains C");
    assert_found(source, ("u8", "u16"), "gone: a::E::B::0 field: Vec<u8>");
    assert_found(source, ("Clone", "Debug"), "gone: a::E impl Clone");
}

#[test]
#[should_panic(expected = "cannot expand `unknown!`")]
fn unknown_macros_are_not_skipped() {
    list("unknown! { E }", &Lines::new());
}

#[test]
fn new_types_must_be_open_or_hidden() {
    for closed in ["pub enum N { A }", "pub struct N { pub x: u8 }", "pub struct N(pub u8);"] {
        assert_eq!(findings("", closed), "neither #[non_exhaustive] nor #[doc(hidden)]: a::N");
        for prefix in ["#[non_exhaustive]", "#[doc(hidden)]", "#[cfg(test)]"] {
            assert_eq!(findings("", &format!("{prefix} {closed}")), "");
        }
        let hidden = format!("#[doc(hidden)] pub mod m {{ {closed} }}");
        assert_eq!(findings("", &hidden), "");
        assert_ne!(findings("", &format!("{hidden} pub use m::N;")), "");
    }
    assert_eq!(findings("", "pub struct N { pub x: u8, y: u8 }"), "");
}

#[test]
fn generated_types_are_listed_and_may_be_closed() {
    let source = "pub mod v1 { tonic::include_proto!(\"quorate.v1\"); }";
    assert_eq!(findings("", source), "");
    assert!(list(source, &Lines::new()).lines.contains("a::v1::Message closed: id"));
}

#[test]
fn unstable_interfaces_are_not_promised() {
    let unstable = "/// Not a stable interface.\n#[doc(hidden)] pub fn f() {}";
    assert_eq!(findings(unstable, ""), "");
    assert_eq!(findings("pub fn f() {}", unstable), "gone: a::f fn()");
}

#[test]
fn moves_and_new_paths_pass() {
    assert_passes(
        "pub mod p { mod m { pub struct S; } pub use m::S; pub fn f(s: S) {} }",
        "mod n { pub struct Renamed; pub fn f(s: crate::S) {} }
         pub mod p { pub use crate::n::{Renamed as S, f}; }
         pub use p::S;",
    );
}

#[test]
fn other_spellings_pass() {
    assert_passes(
        "#[derive(Debug)] pub struct S<T>(T);
         impl<T> S<T> { pub fn f<'a, U: Send + Copy>(self, x: &'a U) -> Self {} }",
        "use std::fmt;
         pub struct S<V>(V, u8);
         impl<V: fmt::Debug> fmt::Debug for S<V> {}
         impl<V> S<V> {
             pub const fn f<'b, W>(mut self, y: &'b W,) -> S<V> where W: Copy + Send {}
         }",
    );
}

#[test]
fn open_types_may_grow() {
    assert_passes(
        "#[non_exhaustive] pub enum E { A } pub struct S { pub x: u8, y: u8 }",
        "#[non_exhaustive] pub enum E { A, B } pub struct S { pub x: u8, pub z: u8, w: u8 }",
    );
}

#[test]
fn changed_protocols_are_found() {
    let file = "package p.v1; // it's a comment
        message M { repeated bytes ids = 1; oneof kind { string name = 2; } }
        service S { rpc Get(M) returns (stream M); }";
    let breaks = |old, new| {
        rules::breaks(&protocols::list(file), &protocols::list(&file.replace(old, new))).join("\n")
    };
    assert!(breaks("= 1", "= 3").starts_with("gone: p.v1.M repeated bytes ids = 1"));
    assert!(breaks("name", "title").starts_with("gone: p.v1.M.kind string name = 2"));
    assert!(breaks("stream ", "").starts_with("gone: p.v1.S rpc Get"));
    assert_eq!(breaks("= 1;", "= 1 [deprecated = true]; bool more = 3;"), "");
}

#[test]
fn refused_commands_and_options_are_found() {
    let program = |words: &[&str]| {
        let help = match words.join(" ").as_str() {
            "q --help" | "q argument --help" => "Commands:\n  key   Keys\n  help  Help\n",
            "q key --help" => {
                "Options:\n  -i, --in <FILE>\n          --not this [aliases: --file]\n"
            }
            "q secret --help" => "Usage: q secret",
            "q key --hidden --help" => return Err("a value is required for '--hidden'".to_owned()),
            _ => return Err("unexpected argument".to_owned()),
        };
        Ok(help.to_owned())
    };
    let today = commands::list(&commands::helps("q", &program));
    assert_eq!(Vec::from_iter(&today), ["q", "q key", "q key --file", "q key --in"]);
    let released =
        ["q argument", "q key --hidden", "q key --in", "q key --out", "q old", "q secret"];
    let breaks = commands::breaks(&released.map(str::to_owned).into(), &today, &program);
    assert_eq!(breaks, ["gone: q argument", "gone: q key --out", "gone: q old"]);
}
