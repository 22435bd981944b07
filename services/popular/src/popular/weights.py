"""Explains a score by calling `scoring.score`, so that a client needs no copy of the formula."""

import math
from collections.abc import Iterable, Mapping
from contextlib import suppress
from itertools import product
from typing import TypedDict

from popular import scoring

Counts = tuple[int, ...]  # In the order of `scoring.COUNTS`.
SAMPLE_COUNTS = (0, 7, 1000)


class Term(TypedDict):
    """The points that one count adds to a score."""

    name: str
    count: int | None
    weight: float | None
    points: float


def find_weights(listed: Iterable[Counts]) -> dict[str, float] | None:
    """Return the points for one of each count, or None if they do not explain the scores of `listed` and of samples."""
    samples = product(SAMPLE_COUNTS, repeat=len(scoring.COUNTS))
    weights = {}
    try:
        for ranked in scoring.COUNTS:
            only_this = [1 if other is ranked else 0 for other in scoring.COUNTS]
            weights[_weight_name(ranked)] = scoring.score(*only_this)
        for counts in (*listed, *samples):
            weighted_sum = sum(count * weight for count, weight in zip(counts, weights.values(), strict=False))
            if not math.isclose(weighted_sum, scoring.score(*counts)):
                return None
    except (ArithmeticError, ValueError):
        return None  # The formula is undefined for a sample, which a sum never is.
    return weights


def _weight_name(ranked: scoring.RankedCount) -> str:
    return ranked.count_field.removesuffix("_count")


def explain(counts: Counts, weights: Mapping[str, float] | None) -> list[Term]:
    """Split the score of these counts into terms that add up to it, whatever the formula is.

    It begins with zeros, and fills in one count after another. Each count gets the points by which it changes the score.
    """
    included = [0] * len(counts)
    subtotal = _score_or(included, 0)
    terms = [Term(name="base", count=None, weight=None, points=subtotal)] if subtotal else []
    for position, ranked in enumerate(scoring.COUNTS):
        included[position] = counts[position]
        next_subtotal = _score_or(included, subtotal)
        weight = weights[_weight_name(ranked)] if weights is not None else None
        terms.append(Term(name=ranked.name, count=counts[position], weight=weight, points=next_subtotal - subtotal))
        subtotal = next_subtotal
    return terms


def _score_or(counts: list[int], if_undefined: float) -> float:
    with suppress(ArithmeticError, ValueError):
        return scoring.score(*counts)
    return if_undefined
