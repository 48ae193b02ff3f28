//! One thought per statement.

use syn::spanned::Spanned;
use syn::visit::{self, Visit};
use syn::{BinOp, Expr, ExprLit, FnArg, Lit, Pat};

use crate::sources::{self, Source, visit_macro_arguments};

#[derive(Clone, Copy, Debug, PartialEq)]
enum Violation {
    PairedAssignment,
    PackedParameters,
    MatchOnBool,
    MixedOperators,
}

impl Violation {
    fn remedy(self) -> &'static str {
        match self {
            Self::PairedAssignment => "replace `(a, b) = (x, y)` with one binding per value",
            Self::PackedParameters => "replace the tuple with separate parameters or a struct",
            Self::MatchOnBool => "replace the `match` on a `bool` with `if`",
            Self::MixedOperators => "put `&&` inside `||` in parentheses, or name its value",
        }
    }
}

struct Finding {
    line: usize,
    violation: Violation,
}

#[derive(Default)]
struct Checker {
    findings: Vec<Finding>,
}

impl Checker {
    fn report(&mut self, violation: Violation, code: &impl Spanned) {
        self.findings.push(Finding { line: code.span().start().line, violation });
    }

    fn check_binding(&mut self, pattern: &Pat, value: &Expr) {
        match (pattern, value) {
            (Pat::Type(typed), _) => self.check_binding(&typed.pat, value),
            (Pat::Tuple(_), Expr::Tuple(_)) => self.report(Violation::PairedAssignment, pattern),
            _ => {}
        }
    }
}

impl<'a> Visit<'a> for Checker {
    fn visit_macro(&mut self, call: &'a syn::Macro) {
        visit_macro_arguments(self, call.tokens.clone());
    }

    fn visit_local(&mut self, local: &'a syn::Local) {
        if let Some(init) = &local.init {
            self.check_binding(&local.pat, &init.expr);
        }
        visit::visit_local(self, local);
    }

    fn visit_expr_let(&mut self, condition: &'a syn::ExprLet) {
        self.check_binding(&condition.pat, &condition.expr);
        visit::visit_expr_let(self, condition);
    }

    fn visit_expr_assign(&mut self, assignment: &'a syn::ExprAssign) {
        if let Expr::Tuple(left) = &*assignment.left
            && let Expr::Tuple(right) = &*assignment.right
            && !is_swap(left, right)
        {
            self.report(Violation::PairedAssignment, assignment);
        }
        visit::visit_expr_assign(self, assignment);
    }

    fn visit_fn_arg(&mut self, parameter: &'a FnArg) {
        if let FnArg::Typed(typed) = parameter
            && unpacks_tuple(&typed.pat)
        {
            self.report(Violation::PackedParameters, parameter);
        }
    }

    fn visit_expr_match(&mut self, choice: &'a syn::ExprMatch) {
        if choice.arms.iter().any(|arm| is_bool(&arm.pat)) {
            self.report(Violation::MatchOnBool, choice);
        }
        visit::visit_expr_match(self, choice);
    }

    fn visit_expr_binary(&mut self, operation: &'a syn::ExprBinary) {
        let is_and =
            |side: &Expr| matches!(side, Expr::Binary(inner) if matches!(inner.op, BinOp::And(_)));
        let has_and = is_and(&operation.left) || is_and(&operation.right);
        if has_and && matches!(operation.op, BinOp::Or(_)) {
            self.report(Violation::MixedOperators, operation);
        }
        visit::visit_expr_binary(self, operation);
    }
}

fn is_bool(pattern: &Pat) -> bool {
    match pattern {
        Pat::Guard(guarded) => is_bool(&guarded.pat),
        _ => matches!(pattern, Pat::Lit(ExprLit { lit: Lit::Bool(_), .. })),
    }
}

fn unpacks_tuple(pattern: &Pat) -> bool {
    match pattern {
        Pat::Tuple(tuple) => !tuple.elems.is_empty(),
        Pat::Ident(name) => name.subpat.as_ref().is_some_and(|(_, inner)| unpacks_tuple(inner)),
        _ => false,
    }
}

fn is_swap(left: &syn::ExprTuple, right: &syn::ExprTuple) -> bool {
    let text = |expression: &Expr| expression.span().source_text();
    left.elems.len() == 2 && left.elems.iter().map(text).eq(right.elems.iter().rev().map(text))
}

fn check(source: &Source) -> Vec<Finding> {
    let mut checker = Checker::default();
    checker.visit_file(&source.syntax);
    checker.findings
}

#[test]
fn every_statement_has_one_thought() {
    let mut report = String::new();
    for source in sources::all().iter() {
        for Finding { line, violation } in check(source) {
            report += &format!("\n{}:{line}: {}", source.path.display(), violation.remedy());
        }
    }
    assert!(report.is_empty(), "{report}");
}

#[test]
fn the_check_tells_dense_statements_from_plain_ones() {
    let cases = [
        ("let (a, b) = (x, y);", Some(Violation::PairedAssignment)),
        ("let (a, b): (u8, u8) = (x, y);", Some(Violation::PairedAssignment)),
        ("let (Some(a), b) = (x, y) else { return };", Some(Violation::PairedAssignment)),
        ("if let (Some(a), true) = (x, y) {}", Some(Violation::PairedAssignment)),
        ("(self.a, b) = (x, y);", Some(Violation::PairedAssignment)),
        ("select! { _ = tick() => { (a, b) = (x, y); } }", Some(Violation::PairedAssignment)),
        ("fn g((a, b): (u8, u8)) {}", Some(Violation::PackedParameters)),
        ("fn g(pair @ (a, b): (u8, u8)) {}", Some(Violation::PackedParameters)),
        ("match a { true if b => 1, _ => 2 };", Some(Violation::MatchOnBool)),
        ("assert!(a || b && c);", Some(Violation::MixedOperators)),
        ("let (a, b) = pair();", None),
        ("(self.a, b) = (b, self.a);", None),
        ("pairs.map(|(a, b)| a + b);", None),
        ("match (a, b) { (true, _) => 1, _ => 2 };", None),
        ("assert!((a && b) || c);", None),
    ];
    for (code, expected) in cases {
        let source = Source::parse("example.rs", &format!("fn f() {{ {code} }}"));
        let found: Vec<_> = check(&source).iter().map(|finding| finding.violation).collect();
        assert_eq!(found, Vec::from_iter(expected), "{code}");
    }
}
