//! Lists the fields, values and calls of `.proto` files, with the numbers that generated types lack.

use crate::Lines;
use proc_macro2::{Delimiter, TokenStream, TokenTree};

pub(crate) fn list(file: &str) -> Lines {
    // Protobuf has the comments, words and brackets of Rust.
    let tokens: TokenStream = file.parse().expect("a .proto file consists of Rust's tokens");
    let mut lines = Lines::new();
    add_block(tokens, String::new(), &mut lines);
    lines
}

fn add_block(block: TokenStream, mut path: String, lines: &mut Lines) {
    let mut statement: Vec<TokenTree> = Vec::new();
    for token in block {
        let body = match token {
            TokenTree::Group(group) if group.delimiter() == Delimiter::Brace => group.stream(),
            TokenTree::Punct(punct) if punct.as_char() == ';' => TokenStream::new(),
            // The options of a field, such as `[deprecated = true]`.
            TokenTree::Group(group) if group.delimiter() == Delimiter::Bracket => continue,
            // Presence changes neither the number nor the type of a field.
            TokenTree::Ident(word) if word == "optional" => continue,
            other => {
                statement.push(other);
                continue;
            }
        };
        let Some(keyword) = statement.first().map(ToString::to_string) else { continue };
        let rest = text(&statement[1..]);
        match keyword.as_str() {
            "syntax" | "import" | "option" | "reserved" => {}
            "package" => path = rest,
            "message" | "enum" | "service" | "oneof" => {
                lines.insert(format!("{path}.{rest} {keyword}"));
                add_block(body, format!("{path}.{rest}"), lines);
            }
            _ => {
                let whole = text(&statement);
                lines.insert(format!("{path} {whole}"));
            }
        }
        statement.clear();
    }
}

/// Prints tokens with spaces of our own, so that no formatter changes a line.
fn text(tokens: &[TokenTree]) -> String {
    let is_word = |c: char| c.is_alphanumeric() || c == '_';
    let mut text = String::new();
    for word in TokenStream::from_iter(tokens.iter().cloned()).to_string().split_whitespace() {
        if text.ends_with(is_word) && word.starts_with(is_word) {
            text.push(' ');
        }
        text.push_str(word);
    }
    text.replace(',', ", ").replace('=', " = ")
}

#[test]
fn changed_protocols_are_found() {
    let file = "package p.v1; // it's a comment
        message M { repeated bytes ids = 1; oneof kind { string name = 2; } bytes data = 3; }
        service S { rpc Get(M) returns (stream M); }";
    let gone = |old, new| Vec::from_iter(&list(file) - &list(&file.replace(old, new))).join("\n");
    assert_eq!(gone("= 1", "= 4"), "p.v1.M repeated bytes ids = 1");
    assert_eq!(gone("name", "title"), "p.v1.M.kind string name = 2");
    assert!(gone("stream ", "").starts_with("p.v1.S rpc Get"));
    assert_eq!(gone("= 1;", "= 1 [deprecated = true]; bool more = 4;"), "");
    assert_eq!(gone("bytes data", "optional bytes data"), "");
}
