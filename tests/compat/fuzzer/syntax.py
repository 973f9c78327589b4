"""Finds the tokens, expressions and column references in a valid statement.

This is no full parser. It follows expressions exactly, with InfluxQL's precedence, because parentheses are redundant
only around a whole operand. Of the rest it knows only which keywords introduce expressions and sources.
"""

import dataclasses
import re

TOKEN = re.compile(
    r"""(?P<number>\d[\w.]*)|(?P<word>[a-zA-Z_]\w*)|(?P<quoted>"(?:\\.|[^"\\])*")|(?P<string>'(?:\\.|[^'\\])*')"""
    r"|(?P<symbol>::|[<>!]=|<>|[=!]~|\S)"
)
REGEX = re.compile(r"(?P<regex>/(?:\\.|[^/\\])*/)")
# After these tokens a slash begins a regular expression; elsewhere it divides.
BEFORE_REGEX = {"SELECT", "FROM", "BY", "=~", "!~", "(", ","}
PRECEDENCE = {
    "OR": 1,
    "AND": 2,
    **dict.fromkeys(["=", "!=", "<>", "<", "<=", ">", ">=", "=~", "!~"], 3),
    **dict.fromkeys("+-|^", 4),
    **dict.fromkeys("*/%&", 5),
}


@dataclasses.dataclass(frozen=True)
class Token:
    kind: str
    text: str
    start: int
    end: int

    @property
    def is_bare_identifier(self):
        # The generator writes keywords in upper case, except for these.
        return self.kind == "word" and not self.text.isupper() and self.text not in ("true", "false", "distinct")

    @property
    def name(self):
        return re.sub(r"\\(.)", r"\1", self.text[1:-1]) if self.kind == "quoted" else self.text


@dataclasses.dataclass
class Scope:
    """A statement or a subquery."""

    # The names of its measurements; None stands for a subquery or a regular expression.
    sources: list = dataclasses.field(default_factory=list)
    # The tokens that name a field or a tag and have no cast.
    references: list = dataclasses.field(default_factory=list)


def tokenize(text):
    tokens = []
    position = 0
    while match := TOKEN.search(text, position):
        if match[0] == "/" and tokens[-1].text in BEFORE_REGEX:
            match = REGEX.match(text, match.start())
        tokens.append(Token(match.lastgroup, match[0], *match.span()))
        position = match.end()
    return tokens


class Outline:
    """The `tokens` and `scopes` of a statement, and the start and end of each of its `expressions`."""

    def __init__(self, text):
        self.tokens = tokenize(text)
        self.expressions = []
        self.scopes = []
        self._position = 0
        self._statement()

    def _peek(self):
        return self.tokens[self._position].text if self._position < len(self.tokens) else None

    def _next(self):
        self._position += 1
        return self.tokens[self._position - 1]

    def _accept(self, text):
        found = self._peek() == text
        self._position += found
        return found

    def _list(self, item, scope):
        item(scope)
        while self._accept(","):
            item(scope)

    def _statement(self):
        scope = Scope()
        self.scopes.append(scope)
        while self._peek() not in (None, ")"):
            match self._next().text:
                case "SELECT" | "WHERE":
                    self._list(self._aliased_expression, scope)
                case "GROUP":
                    self._accept("BY")
                    self._list(self._expression, scope)
                case "FROM":
                    self._list(self._source, scope)
                case "(":
                    # Of fill(), tz() or IN (…), which take no expressions.
                    while self._next().text != ")":
                        pass

    def _source(self, scope):
        token = self._next()
        if token.text == "(":
            self._statement()
            self._accept(")")
        while self._accept("."):
            self._accept(".")
            token = self._next()
        scope.sources.append(token.name if token.kind in ("word", "quoted") else None)

    def _aliased_expression(self, scope):
        self._expression(scope)
        if self._accept("AS"):
            self._next()

    def _expression(self, scope, min_precedence=1):
        first = self.tokens[self._position]
        self._operand(scope)
        while (precedence := PRECEDENCE.get(self._peek(), 0)) >= min_precedence:
            self._next()
            self._expression(scope, precedence + 1)
            self._record(first)

    def _operand(self, scope):
        first = self._next()
        if first.text == "(":
            self._expression(scope)
            self._accept(")")
        elif first.text == "-":
            self._operand(scope)
        elif self._accept("("):
            self._list(self._expression, scope)
            self._accept(")")
        elif first.text.upper() == "DISTINCT" or self._accept("::"):
            self._next()
        elif first.is_bare_identifier or first.kind == "quoted":
            scope.references.append(first)
        # The grammar has no parentheses around a regular expression.
        if first.kind != "regex":
            self._record(first)

    def _record(self, first):
        self.expressions.append((first.start, self.tokens[self._position - 1].end))
