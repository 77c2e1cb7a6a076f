//! Lists the fields, values and calls of `.proto` files, with the numbers that generated types lack.

use crate::{Lines, render::text};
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
            other => {
                statement.push(other);
                continue;
            }
        };
        let Some(keyword) = statement.first().map(ToString::to_string) else { continue };
        let rest = text(&TokenStream::from_iter(statement[1..].iter().cloned()));
        match keyword.as_str() {
            "syntax" | "import" | "option" | "reserved" => {}
            "package" => path = rest,
            "message" | "enum" | "service" | "oneof" => {
                lines.insert(format!("{path}.{rest} {keyword}"));
                add_block(body, format!("{path}.{rest}"), lines);
            }
            _ => {
                let whole = text(&TokenStream::from_iter(statement.iter().cloned()));
                lines.insert(format!("{path} {whole}"));
            }
        }
        statement.clear();
    }
}
