//! The syntax of filters (RFC 7644 §3.4.2.2), without a schema. Document queries use it too.

use std::cmp::Ordering;

use serde_json::Value;

use crate::quoted;

/// Maximum length of a filter in bytes, which also bounds the work per resource.
const FILTER_BYTES_MAX: usize = 4096;
/// Maximum nesting of parentheses and brackets, which bounds the recursion.
const DEPTH_MAX: usize = 16;
const OPERATORS: [&str; 10] = ["eq", "ne", "lt", "le", "gt", "ge", "co", "sw", "ew", "pr"];
/// The operator that each symbol stands for. A symbol precedes those that it starts with.
const SYMBOLS: [(&str, &str); 8] = [
    ("<=", "le"),
    (">=", "ge"),
    ("!=", "ne"),
    ("<>", "ne"),
    ("==", "eq"),
    ("=", "eq"),
    ("<", "lt"),
    (">", "gt"),
];

/// A parsed filter, whose paths are as they were written.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum Expression {
    /// At least one of these matches.
    Any(Vec<Expression>),
    /// All of these match.
    All(Vec<Expression>),
    /// This doesn't match.
    Not(Box<Expression>),
    /// The path has a value.
    Present(String),
    /// A value at the path compares with this one.
    Compare(String, Operator, Value),
    /// At least one value at the path matches.
    Within(String, Box<Expression>),
}

/// A comparison. `ne` is parsed as the negation of `eq`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Operator {
    /// `eq`.
    Equal,
    /// `co`.
    Contains,
    /// `sw`.
    StartsWith,
    /// `ew`.
    EndsWith,
    /// The attribute has this ordering relative to the value, or is equal if the flag is set.
    Ordered(Ordering, bool),
}

/// What is wrong with a filter's text. The parts that it repeats are shortened and quoted.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages say it")]
pub enum SyntaxError {
    #[error("it is longer than {FILTER_BYTES_MAX} bytes")]
    TooLong,
    #[error("it is nested more than {DEPTH_MAX} levels deep")]
    TooDeep,
    #[error("unexpected {0}")]
    Unexpected(String),
    #[error("`not` must be followed by a filter in parentheses")]
    BareNegation,
    #[error("expected a name at {0}")]
    MissingName(String),
    #[error("{word} is not an operator; follow {path} with {known}, co, sw, ew or pr")]
    UnknownOperator { word: String, path: String, known: &'static str },
    #[error("put the value {0} in double quotes")]
    UnquotedValue(String),
    #[error("a string is not valid JSON")]
    InvalidString,
    #[error("`{0}` is missing")]
    Missing(char),
}

impl Expression {
    /// Parses a filter.
    ///
    /// # Errors
    /// What is wrong with the text.
    pub fn parse(text: &str) -> Result<Self, SyntaxError> {
        parse(text, false)
    }

    /// Parses a filter that may also compare with symbols, such as `<` and `>=`.
    ///
    /// # Errors
    /// What is wrong with the text.
    pub fn parse_with_symbols(text: &str) -> Result<Self, SyntaxError> {
        parse(text, true)
    }
}

/// Parses a filter. With `has_symbols`, it may also compare with `=`, `!=`, `<`, `<=`, `>` and `>=`, which SCIM lacks.
fn parse(text: &str, has_symbols: bool) -> Result<Expression, SyntaxError> {
    if text.len() > FILTER_BYTES_MAX {
        return Err(SyntaxError::TooLong);
    }
    let mut parser = Parser { rest: text, has_symbols };
    let filter = parser.any(0)?;
    match parser.rest.trim() {
        "" => Ok(filter),
        rest => Err(SyntaxError::Unexpected(quoted(rest))),
    }
}

impl Operator {
    /// Compares an attribute's text with a filter's.
    pub fn holds_for_text(self, value: &str, wanted: &str) -> bool {
        match self {
            Self::Contains => value.contains(wanted),
            Self::StartsWith => value.starts_with(wanted),
            Self::EndsWith => value.ends_with(wanted),
            Self::Equal | Self::Ordered(..) => self.holds_for(value.cmp(wanted)),
        }
    }

    /// Whether an attribute with this ordering relative to the filter's value matches.
    pub fn holds_for(self, ordering: Ordering) -> bool {
        match self {
            Self::Equal => ordering.is_eq(),
            Self::Ordered(wanted, or_equal) => ordering == wanted || (or_equal && ordering.is_eq()),
            Self::Contains | Self::StartsWith | Self::EndsWith => false,
        }
    }
}

struct Parser<'t> {
    rest: &'t str,
    has_symbols: bool,
}

impl<'t> Parser<'t> {
    fn any(&mut self, depth: usize) -> Result<Expression, SyntaxError> {
        if depth > DEPTH_MAX {
            return Err(SyntaxError::TooDeep);
        }
        let mut alternatives = Vec::new();
        loop {
            let mut terms = vec![self.term(depth)?];
            while self.keyword("and") {
                terms.push(self.term(depth)?);
            }
            alternatives.push(Expression::All(terms));
            if !self.keyword("or") {
                return Ok(match <[_; 1]>::try_from(alternatives) {
                    Ok([only]) => only,
                    Err(alternatives) => Expression::Any(alternatives),
                });
            }
        }
    }

    fn term(&mut self, depth: usize) -> Result<Expression, SyntaxError> {
        let is_negated = self.keyword("not");
        if self.symbol('(') {
            let inner = self.any(depth + 1)?;
            self.close(')')?;
            return Ok(if is_negated { Expression::Not(inner.into()) } else { inner });
        }
        if is_negated {
            return Err(SyntaxError::BareNegation);
        }
        let path = self.path();
        if path.is_empty() {
            return Err(SyntaxError::MissingName(quoted(self.rest)));
        }
        if !self.symbol('[') {
            return self.comparison(path);
        }
        let mut inner = self.any(depth + 1)?;
        self.close(']')?;
        // Entra ID sends `emails[type eq "work"].value eq "…"`, which the grammar doesn't include.
        if self.symbol('.') {
            let child = self.path();
            inner = Expression::All(vec![inner, self.comparison(child)?]);
        }
        Ok(Expression::Within(path.to_owned(), inner.into()))
    }

    fn comparison(&mut self, path: &str) -> Result<Expression, SyntaxError> {
        let word = self.operator();
        let operator = match word.as_str() {
            "pr" => return Ok(Expression::Present(path.to_owned())),
            "eq" | "ne" => Operator::Equal,
            "co" => Operator::Contains,
            "sw" => Operator::StartsWith,
            "ew" => Operator::EndsWith,
            "gt" | "ge" => Operator::Ordered(Ordering::Greater, word == "ge"),
            "lt" | "le" => Operator::Ordered(Ordering::Less, word == "le"),
            _ => {
                let known =
                    if self.has_symbols { "=, !=, <, <=, >, >=" } else { "eq, ne, lt, le, gt, ge" };
                return Err(SyntaxError::UnknownOperator {
                    word: quoted(&word),
                    path: quoted(path),
                    known,
                });
            }
        };
        let filter = Expression::Compare(path.to_owned(), operator, self.value()?);
        Ok(if word == "ne" { Expression::Not(filter.into()) } else { filter })
    }

    /// Reads a name. It ends at a symbol, as in `battery<20`, unless an operator or a bracket follows the whole word.
    fn path(&mut self) -> &'t str {
        let start = self.rest.trim_start();
        let word = self.word();
        let mut ahead = Parser { ..*self };
        let is_whole = ahead.symbol('[') || OPERATORS.iter().any(|one| ahead.keyword(one));
        let end = word.find(['<', '>', '=', '!']).filter(|_| self.has_symbols && !is_whole);
        let (path, rest) = start.split_at(end.unwrap_or(word.len()));
        self.rest = rest;
        path
    }

    /// Reads an operator, and returns its name in lowercase.
    fn operator(&mut self) -> String {
        let text = self.rest.trim_start();
        let symbol =
            SYMBOLS.iter().find_map(|(symbol, name)| Some((text.strip_prefix(symbol)?, name)));
        match symbol.filter(|_| self.has_symbols) {
            Some((rest, name)) => {
                self.rest = rest;
                (*name).to_owned()
            }
            None => self.word().to_ascii_lowercase(),
        }
    }

    fn value(&mut self) -> Result<Value, SyntaxError> {
        self.rest = self.rest.trim_start();
        if !self.rest.starts_with('"') {
            let word = self.word();
            return serde_json::from_str(&word.to_ascii_lowercase())
                .map_err(|_| SyntaxError::UnquotedValue(quoted(word)));
        }
        let mut strings = serde_json::Deserializer::from_str(self.rest).into_iter::<Value>();
        let value = strings.next().and_then(Result::ok);
        self.rest = self.rest.get(strings.byte_offset()..).unwrap_or_default();
        value.ok_or(SyntaxError::InvalidString)
    }

    fn word(&mut self) -> &'t str {
        let text = self.rest.trim_start();
        let end = text.find(|c: char| c.is_whitespace() || "()[]\"".contains(c));
        let (word, rest) = text.split_at(end.unwrap_or(text.len()));
        self.rest = rest;
        word
    }

    fn keyword(&mut self, keyword: &str) -> bool {
        let before = self.rest;
        let is_next = self.word().eq_ignore_ascii_case(keyword);
        if !is_next {
            self.rest = before;
        }
        is_next
    }

    fn symbol(&mut self, symbol: char) -> bool {
        self.rest.trim_start().strip_prefix(symbol).map(|rest| self.rest = rest).is_some()
    }

    fn close(&mut self, symbol: char) -> Result<(), SyntaxError> {
        self.symbol(symbol).then_some(()).ok_or(SyntaxError::Missing(symbol))
    }
}
