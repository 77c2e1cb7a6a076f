//! Spells out expressions that depend on no variable, with our constants replaced by their values.

use crate::{
    bodies::type_name,
    names::{Names, Namespace, Target},
    render::{segments, text},
    source::Id,
};
use syn::{BinOp, Expr, ImplItem, Item, Lit, Stmt};

/// Returns the value of an expression in a module, or `None` if only running it would tell.
pub(crate) fn value(names: &Names<'_>, module: Id, code: &Expr) -> Option<String> {
    let of = |code: &Expr| value(names, module, code);
    let of_block = |block: &syn::Block| match &block.stmts[..] {
        [Stmt::Expr(only, None)] => of(only),
        _ => None,
    };
    let all = |parts: &mut dyn Iterator<Item = &Expr>| {
        parts.map(of).collect::<Option<Vec<_>>>().map(|parts| parts.join(", "))
    };
    Some(match code {
        Expr::Lit(literal) => match &literal.lit {
            Lit::Int(number) => number.base10_digits().to_owned(),
            Lit::Str(string) => format!("{:?}", string.value()),
            other => text(other),
        },
        Expr::Path(path) => named(names, module, &segments(&path.path))?,
        Expr::Binary(binary) => calculate(&of(&binary.left)?, binary.op, &of(&binary.right)?),
        Expr::Call(call) => {
            let Expr::Path(function) = &*call.func else { return None };
            let path = segments(&function.path);
            let arguments = all(&mut call.args.iter())?;
            match named(names, module, &path) {
                Some(result) if is_function(names, module, &path) => result,
                _ if path.last()?.starts_with(char::is_uppercase) || path.len() > 1 => {
                    applied(&tail(&path), &arguments)
                }
                _ => return None,
            }
        }
        Expr::MethodCall(call) => match call.method.to_string().as_str() {
            "into" | "to_owned" | "to_string" | "expect" | "unwrap" => of(&call.receiver)?,
            name => format!("{}.{name}({})", of(&call.receiver)?, all(&mut call.args.iter())?),
        },
        Expr::Struct(item) => {
            let field =
                |f: &syn::FieldValue| Some(format!("{}: {}", text(&f.member), of(&f.expr)?));
            let fields: Option<Vec<_>> = item.fields.iter().map(field).collect();
            format!("{{ {} }}", fields?.join(", "))
        }
        Expr::If(choice) => {
            format!(
                "{} or {}",
                of_block(&choice.then_branch)?,
                of(&choice.else_branch.as_ref()?.1)?
            )
        }
        Expr::Array(array) => format!("[{}]", all(&mut array.elems.iter())?),
        Expr::Tuple(tuple) => format!("({})", all(&mut tuple.elems.iter())?),
        Expr::Repeat(repeat) => format!("[{}; {}]", of(&repeat.expr)?, of(&repeat.len)?),
        Expr::Range(range) => {
            format!(
                "{}{}{}",
                of(range.start.as_ref()?)?,
                text(&range.limits).replace(' ', ""),
                of(range.end.as_ref()?)?
            )
        }
        Expr::Unary(unary) => text(&unary.op).replace('*', "") + &of(&unary.expr)?,
        Expr::Block(block) => of_block(&block.block)?,
        Expr::Closure(syn::ExprClosure { body: inner, .. })
        | Expr::Cast(syn::ExprCast { expr: inner, .. })
        | Expr::Group(syn::ExprGroup { expr: inner, .. })
        | Expr::Paren(syn::ExprParen { expr: inner, .. })
        | Expr::Reference(syn::ExprReference { expr: inner, .. }) => of(inner)?,
        _ => return None,
    })
}

/// Returns the value of a constant, a variant, or a function without parameters.
fn named(names: &Names<'_>, module: Id, path: &[String]) -> Option<String> {
    if let Some(Target::Ours(id, rest)) = names.resolve(module, path, Namespace::Values) {
        let definition = &names.source.definitions[id];
        match (&definition.item, &rest[..]) {
            (Some(Item::Const(item)), []) => return value(names, definition.parent, &item.expr),
            (Some(Item::Fn(item)), []) if item.sig.inputs.is_empty() => {
                let [Stmt::Expr(only, None)] = &item.block.stmts[..] else { return None };
                return value(names, definition.parent, only);
            }
            _ => {}
        }
    }
    if let [.., ty, name] = path
        && let Some((module, code)) = associated(names, module, ty, name)
    {
        return value(names, module, code);
    }
    (path.len() > 1 || path[0].starts_with(char::is_uppercase)).then(|| tail(path))
}

fn is_function(names: &Names<'_>, module: Id, path: &[String]) -> bool {
    let Some(Target::Ours(id, _)) = names.resolve(module, path, Namespace::Values) else {
        return false;
    };
    matches!(&names.source.definitions[id].item, Some(Item::Fn(f)) if f.sig.inputs.is_empty())
}

/// Finds an associated constant with its module, if only one fits.
fn associated<'a>(names: &Names<'a>, module: Id, ty: &str, name: &str) -> Option<(Id, &'a Expr)> {
    let blocks = names.source.impls.iter().filter(|(home, block)| match ty {
        "Self" => *home == module,
        _ => type_name(&block.self_ty) == ty,
    });
    let members = blocks.flat_map(|(home, block)| block.items.iter().map(|item| (*home, item)));
    let mut found = members.filter_map(|(home, member)| match member {
        ImplItem::Const(item) if item.ident == name => Some((home, &item.expr)),
        _ => None,
    });
    found.next().filter(|_| found.next().is_none())
}

fn calculate(left: &str, operator: BinOp, right: &str) -> String {
    let numbers = left.parse::<i128>().ok().zip(right.parse::<i128>().ok());
    let result = numbers.and_then(|(a, b)| match operator {
        BinOp::Add(_) => a.checked_add(b),
        BinOp::Sub(_) => a.checked_sub(b),
        BinOp::Mul(_) => a.checked_mul(b),
        BinOp::Div(_) => a.checked_div(b),
        BinOp::Shl(_) => a.checked_shl(b.try_into().ok()?),
        _ => None,
    });
    result.map_or_else(|| format!("({left} {} {right})", text(&operator)), |n| n.to_string())
}

/// Spells a call so that equal durations and empty values are equal text.
fn applied(function: &str, arguments: &str) -> String {
    let millis = match function {
        "Duration::from_millis" => 1,
        "Duration::from_secs" => 1000,
        "Duration::from_mins" => 60_000,
        "Duration::from_hours" => 3_600_000,
        "Vec::new" | "String::new" | "BTreeMap::new" | "BTreeSet::new" => return EMPTY.to_owned(),
        _ if function.ends_with("::default") => return EMPTY.to_owned(),
        _ => return format!("{function}({arguments})"),
    };
    format!(
        "{} ms",
        calculate(arguments, BinOp::Mul(syn::token::Star::default()), &millis.to_string())
    )
}

/// Returns a path without its modules.
fn tail(path: &[String]) -> String {
    let first = path.iter().position(|name| name.starts_with(char::is_uppercase));
    path[first.unwrap_or(path.len().saturating_sub(2))..].join("::")
}

/// The value that a type's `Default` gives.
pub(crate) const EMPTY: &str = "its type's default";
