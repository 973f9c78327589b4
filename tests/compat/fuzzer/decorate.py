"""Redundant parentheses, quotes, casts and comments, which must not change what a statement means.

A decoration is a tuple of insertions, each a position in the plain statement, a `Slot`, and the text that goes there.
"""

import enum

from .dataset import FIELD_TYPES
from .syntax import Outline

COMMENTS = [" /* note */ ", " -- note\n", """ /* it's "x"; ) */ """, " -- it's /* x; (\n"]
# Tokens are written without a space around these.
JOINING_SYMBOLS = (".", "::")


class Slot(enum.IntEnum):
    """The order of the insertions between two tokens."""

    CLOSING_QUOTE = enum.auto()
    CAST = enum.auto()
    CLOSING_PARENTHESIS = enum.auto()
    COMMENT = enum.auto()
    OPENING_PARENTHESIS = enum.auto()
    OPENING_QUOTE = enum.auto()


def draw(rng, text, measurements, count):
    """Up to `count` decorations of a valid statement. Only columns of the given measurements get casts."""
    outline = Outline(text)
    # Parentheses count twice: they alone change the syntax tree.
    kinds = [
        parentheses(outline),
        parentheses(outline),
        quotes(outline),
        casts(outline, measurements),
        comments(outline),
    ]
    kinds = [sites for sites in kinds if sites]
    by_site = {}
    for _ in range(count):
        variants = rng.choice(rng.choice(kinds))
        # One site takes one variant: `""f""` and `f::field::float` are no longer redundant.
        by_site[variants[0]] = rng.choice(variants)
    return list(by_site.values())


def apply(text, decorations):
    insertions = [insertion for decoration in decorations for insertion in decoration]
    # From the end, so that positions stay valid.
    for position, _, inserted in sorted(insertions, reverse=True):
        text = text[:position] + inserted + text[position:]
    return text


# Each of the following returns the sites for its kind of decoration; a site is a list of variants.


def parentheses(outline):
    def around(start, end, depth):
        return (start, Slot.OPENING_PARENTHESIS, "(" * depth), (end, Slot.CLOSING_PARENTHESIS, ")" * depth)

    return [[around(start, end, depth) for depth in (1, 1, 2)] for start, end in outline.expressions]


def quotes(outline):
    names = [token for token in outline.tokens if token.is_bare_identifier]
    return [[((name.start, Slot.OPENING_QUOTE, '"'), (name.end, Slot.CLOSING_QUOTE, '"'))] for name in names]


def casts(outline, measurements):
    sites = []
    for scope in outline.scopes:
        for token in scope.references:
            by_source = [redundant_casts(measurements.get(source), token.name) for source in scope.sources]
            if by_source and (common := set.intersection(*by_source)):
                sites.append([((token.end, Slot.CAST, f"::{cast}"),) for cast in sorted(common)])
    return sites


def redundant_casts(measurement, name):
    if measurement and name in measurement.tags:
        return {"tag"}
    if measurement and name in measurement.fields:
        return {"field", FIELD_TYPES[measurement.fields[name]]}
    return set()


def comments(outline):
    """After any token, except within a qualified name or a cast and between a function and its arguments."""
    sites = []
    for token, following in zip(outline.tokens, [*outline.tokens[1:], None], strict=True):
        is_attached = following and following.start == token.end and following.text in (*JOINING_SYMBOLS, "(")
        if not is_attached and token.text not in JOINING_SYMBOLS:
            sites.append([((token.end, Slot.COMMENT, comment),) for comment in COMMENTS])
    return sites
