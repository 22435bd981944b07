"""Randomly draws mutants (small code changes) for `mutants.py`, by mutmut's operators or by removing some code."""

import random
from collections.abc import Iterator
from dataclasses import dataclass
from fnmatch import fnmatch
from pathlib import Path
from typing import Any

# The libcst statement types that may be replaced by `pass` inside a function.
REMOVABLE = ("Assign", "AnnAssign", "AugAssign", "Expr", "Return", "Raise", "Break", "Continue", "Del", "Assert")
# The operator that drops one operand of an `and` or `or`. Tests miss these mutants most often, so they are half of each draw.
OPERAND_REMOVAL = "operand.removal"


@dataclass(frozen=True)
class Mutant:
    """A change that replaces the lines `before`, starting at `line` of `file`, by the lines `after`."""

    id: str
    operator: str
    file: str
    line: int
    before: list[str]
    after: list[str]

    @property
    def diff(self) -> str:
        return "".join([*(f"-{line}" for line in self.before), *(f"+{line}" for line in self.after)])

    def is_in(self, patterns: list[str]) -> bool:
        return any(fnmatch(self.file, pattern) for pattern in patterns)

    def locate(self, source: str) -> int:
        """Return the mutant's first line in `source`, where later edits may have moved it. Raises LookupError if it is gone."""
        lines = source.splitlines(keepends=True)
        places = [index + 1 for index in range(len(lines)) if lines[index : index + len(self.before)] == self.before]
        if not places:
            raise LookupError(f"its lines are no longer in {self.file}")
        return min(places, key=lambda place: abs(place - self.line))

    def apply(self, source: str) -> str:
        lines, start = source.splitlines(keepends=True), self.locate(source) - 1
        return "".join([*lines[:start], *self.after, *lines[start + len(self.before) :]])


def draw(tree: Path, patterns: list[str], count: int, seed: int) -> list[Mutant]:
    """Draw `count` mutants, reproducibly for a seed. `patterns` are relative to `tree`, and their `*` also matches `/`."""
    import libcst  # noqa: PLC0415 (slow to import, and a retry does not need it)

    files = {path for pattern in patterns for path in tree.glob(pattern.replace("*", "**/*.py"))}
    candidates = []
    for path in sorted(path for path in files if "migrations" not in path.parts):
        module = libcst.parse_module(path.read_text("utf-8"))
        candidates += [(str(path.relative_to(tree)), module, *mutation) for mutation in mutations(module)]
    print(f"drawing {count} of {len(candidates)} mutants", flush=True)
    random.Random(seed).shuffle(candidates)
    mutants: list[Mutant] = []
    for file, module, operator, node, replacement in candidates:
        if len(mutants) == count:
            break
        if (operator == OPERAND_REMOVAL) != (len(mutants) % 2 == 1):
            continue
        try:
            changed = module.deep_replace(node, replacement).code
            compile(changed, file, "exec", dont_inherit=True)
        except (SyntaxError, libcst.CSTValidationError):
            continue  # every test would catch it, which says nothing about the tests
        old, new = (tree / file).read_text("utf-8").splitlines(keepends=True), changed.splitlines(keepends=True)
        start = equal_lines(old, new)
        end = equal_lines(old[start:][::-1], new[start:][::-1])
        before, after = old[start : len(old) - end], new[start : len(new) - end]
        if before != after:
            mutants.append(Mutant(f"{seed}-{len(mutants) + 1}", operator, file, start + 1, before, after))
    return mutants


def equal_lines(old: list[str], new: list[str]) -> int:
    """Return the length of the common prefix of two lists of lines."""
    shorter = min(len(old), len(new))
    return next((index for index in range(shorter) if old[index] != new[index]), shorter)


def mutations(node: Any, in_function: bool = False) -> Iterator[tuple[str, Any, Any]]:
    """Yield (operator name, node, replacement) for each mutation below a libcst node, skipping code that never runs."""
    import libcst  # noqa: PLC0415
    from mutmut.mutation.mutators import mutation_operators  # noqa: PLC0415

    is_docstring_or_stub = isinstance(node, libcst.Expr) and isinstance(node.value, libcst.BaseString | libcst.Ellipsis)
    is_declaration = isinstance(node, libcst.AnnAssign) and node.value is None
    is_for_type_checkers = isinstance(node, libcst.If) and getattr(node.test, "value", None) == "TYPE_CHECKING"
    is_layout = isinstance(node, libcst.BaseParenthesizableWhitespace | libcst.TrailingWhitespace | libcst.EmptyLine)
    if is_docstring_or_stub or is_declaration or is_for_type_checkers or is_layout or isinstance(node, libcst.Annotation):
        return
    if in_function and type(node).__name__ in REMOVABLE:
        yield "statement.removal", node, libcst.Pass()
    if isinstance(node, libcst.BooleanOperation):
        # `a and b and c` is nested as `(a and b) and c`, so its inner operation drops `a` and `b`, and the outer one only `c`.
        is_chain = isinstance(node.left, libcst.BooleanOperation) and type(node.left.operator) is type(node.operator)
        for kept in [node.left] if is_chain else [node.left, node.right]:
            yield OPERAND_REMOVAL, node, kept.with_changes(lpar=[*node.lpar, *kept.lpar], rpar=[*kept.rpar, *node.rpar])
    for node_type, name, operator in mutation_operators:
        if isinstance(node, node_type):
            yield from ((name, node, replacement) for replacement in operator(node))
    for child in node.children:
        yield from mutations(child, in_function or isinstance(node, libcst.FunctionDef))
