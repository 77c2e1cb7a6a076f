//! Expands `macro_rules!` macros, with which several crates declare types.

use proc_macro2::{Delimiter, Group, TokenStream, TokenTree};
use std::collections::BTreeMap;
use syn::parse::{Parse, ParseStream, Parser};

/// The rules of one macro.
pub(crate) struct Macro(Vec<(Vec<Piece>, Vec<Piece>)>);

/// A part of a rule's pattern or of its template.
enum Piece {
    Token(TokenTree),
    Group(Delimiter, Vec<Piece>),
    /// `$name:kind`; the kind is empty in a template.
    Variable(String, String),
    /// `$(…)`, with its separator.
    Repetition(Vec<Piece>, Option<TokenTree>),
}

/// The tokens of each variable, by its name and its position in the enclosing repetitions.
type Bindings = BTreeMap<(String, Vec<usize>), Vec<TokenTree>>;

impl Macro {
    pub(crate) fn new(body: TokenStream) -> Self {
        let groups: Vec<_> = (body.into_iter())
            .filter_map(
                |token| if let TokenTree::Group(group) = token { Some(group) } else { None },
            )
            .collect();
        let rule =
            |pair: &[Group; 2]| (pieces(pair[0].stream(), true), pieces(pair[1].stream(), false));
        Self(groups.as_chunks().0.iter().map(rule).collect())
    }

    /// Returns the output of the first rule that matches.
    pub(crate) fn expand(&self, input: &TokenStream) -> Option<TokenStream> {
        let input: Vec<_> = input.clone().into_iter().collect();
        self.0.iter().find_map(|(pattern, template)| {
            let mut bindings = Bindings::new();
            let rest = bind(pattern, &input, &[], &mut bindings)?;
            rest.is_empty().then(|| fill(template, &[], &bindings))
        })
    }
}

fn pieces(stream: TokenStream, is_pattern: bool) -> Vec<Piece> {
    let is = |token: &TokenTree, marks: &str| matches!(token, TokenTree::Punct(punct) if marks.contains(punct.as_char()));
    let mut tokens = stream.into_iter();
    let mut result = Vec::new();
    while let Some(token) = tokens.next() {
        result.push(match token {
            TokenTree::Group(group) => {
                Piece::Group(group.delimiter(), pieces(group.stream(), is_pattern))
            }
            token if !is(&token, "$") => Piece::Token(token),
            _ => match tokens.next().expect("something follows a `$`") {
                TokenTree::Group(group) => {
                    let separator = tokens.next().filter(|token| !is(token, "*+?"));
                    if separator.is_some() {
                        tokens.next();
                    }
                    Piece::Repetition(pieces(group.stream(), is_pattern), separator)
                }
                name if name.to_string() == "crate" => Piece::Token(name),
                name => {
                    let kind = if is_pattern { tokens.nth(1) } else { None };
                    let kind = kind.map(|kind| kind.to_string()).unwrap_or_default();
                    Piece::Variable(name.to_string(), kind)
                }
            },
        });
    }
    result
}

/// Matches the start of the input, and returns the rest.
fn bind<'a>(
    pattern: &[Piece],
    mut input: &'a [TokenTree],
    position: &[usize],
    bindings: &mut Bindings,
) -> Option<&'a [TokenTree]> {
    for piece in pattern {
        input = match piece {
            Piece::Token(token) => strip(token, input)?,
            Piece::Group(delimiter, inner) => {
                let (TokenTree::Group(group), rest) = input.split_first()? else { return None };
                let content: Vec<_> = group.stream().into_iter().collect();
                let is_whole = bind(inner, &content, position, bindings)?.is_empty();
                (is_whole && group.delimiter() == *delimiter).then_some(rest)?
            }
            Piece::Variable(name, kind) => {
                let (fragment, rest) = input.split_at(fragment_length(kind, input)?);
                bindings.insert((name.clone(), position.to_vec()), fragment.to_vec());
                rest
            }
            Piece::Repetition(inner, separator) => {
                for round in 0.. {
                    let start = match separator {
                        Some(separator) if round > 0 => strip(separator, input),
                        _ => Some(input),
                    };
                    // A round that fails halfway must bind nothing.
                    let (inside, mut found) = ([position, &[round]].concat(), Bindings::new());
                    match start.and_then(|start| bind(inner, start, &inside, &mut found)) {
                        Some(rest) if rest.len() < input.len() => input = rest,
                        _ => break,
                    }
                    bindings.append(&mut found);
                }
                input
            }
        };
    }
    Some(input)
}

fn strip<'a>(token: &TokenTree, input: &'a [TokenTree]) -> Option<&'a [TokenTree]> {
    let (first, rest) = input.split_first()?;
    (first.to_string() == token.to_string()).then_some(rest)
}

fn fragment_length(kind: &str, input: &[TokenTree]) -> Option<usize> {
    fn length<T: Parse>(input: &[TokenTree]) -> Option<usize> {
        let rest = |stream: ParseStream<'_>| stream.parse::<T>().and_then(|_| stream.parse());
        let rest: TokenStream = rest.parse2(input.iter().cloned().collect()).ok()?;
        Some(input.len() - rest.into_iter().count())
    }
    match kind {
        "tt" => input.first().map(|_| 1),
        "ident" => matches!(input.first()?, TokenTree::Ident(_)).then_some(1),
        "literal" => length::<syn::Lit>(&input[..input.len().min(2)]),
        "block" => length::<syn::Block>(input),
        "expr" => length::<syn::Expr>(input),
        "item" => length::<syn::Item>(input),
        "lifetime" => length::<syn::Lifetime>(input),
        "meta" => length::<syn::Meta>(input),
        "path" => length::<syn::Path>(input),
        "ty" => length::<syn::Type>(input),
        "vis" => length::<syn::Visibility>(input),
        _ => panic!("tests/api/macros.rs does not know fragments of the kind `{kind}`"),
    }
}

fn fill(template: &[Piece], position: &[usize], bindings: &Bindings) -> TokenStream {
    let mut output = TokenStream::new();
    for piece in template {
        match piece {
            Piece::Token(token) => output.extend([token.clone()]),
            Piece::Group(delimiter, inner) => {
                let group = Group::new(*delimiter, fill(inner, position, bindings));
                output.extend([TokenTree::Group(group)]);
            }
            Piece::Variable(name, _) => {
                // A variable of an outer repetition has the same value in all inner rounds.
                let at = |depth| bindings.get(&(name.clone(), position[..depth].to_vec()));
                output.extend((0..=position.len()).find_map(at).into_iter().flatten().cloned());
            }
            Piece::Repetition(inner, separator) => {
                for round in 0..rounds(inner, position, bindings) {
                    output.extend(separator.clone().filter(|_| round > 0));
                    output.extend(fill(inner, &[position, &[round]].concat(), bindings));
                }
            }
        }
    }
    output
}

/// Returns how often the variables in a repetition were bound at this position.
fn rounds(template: &[Piece], position: &[usize], bindings: &Bindings) -> usize {
    let count = |piece: &Piece| match piece {
        Piece::Token(_) => 0,
        Piece::Group(_, inner) | Piece::Repetition(inner, _) => rounds(inner, position, bindings),
        Piece::Variable(name, _) => (bindings.keys().filter(|(bound, _)| bound == name))
            .filter_map(|(_, at)| Some(at.strip_prefix(position)?.first()? + 1))
            .max()
            .unwrap_or(0),
    };
    template.iter().map(count).max().unwrap_or(0)
}
