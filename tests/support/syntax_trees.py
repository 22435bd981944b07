"""A fast walk over a syntax tree, for the checks that read every source file."""

import ast
from collections.abc import Iterator


def statements(tree: ast.AST) -> Iterator[ast.AST]:
    """As `ast.walk`, without expressions: most nodes are in those, and no statement can be."""
    for field in ("body", "handlers", "orelse", "finalbody", "cases"):
        for node in getattr(tree, field, ()):
            yield node
            yield from statements(node)
