"""Finds out whether the score is a weighted sum of the counts, so that a client can explain it without a copy of the formula."""

import math
from collections.abc import Iterable
from itertools import product

from popular import scoring

Counts = tuple[int, int, int]  # Likes, comments and views.
SAMPLE_COUNTS = (0, 7, 1000)


def find_weights(listed: Iterable[Counts]) -> dict[str, float] | None:
    """Return the points for one like, comment and view, or None if they do not explain the scores of `listed` and of samples."""
    samples = product(SAMPLE_COUNTS, SAMPLE_COUNTS, SAMPLE_COUNTS)
    try:
        per_like = scoring.score(1, 0, 0)
        per_comment = scoring.score(0, 1, 0)
        per_view = scoring.score(0, 0, 1)
        for likes, comments, views in (*listed, *samples):
            weighted_sum = likes * per_like + comments * per_comment + views * per_view
            if not math.isclose(weighted_sum, scoring.score(likes, comments, views)):
                return None
    except (ArithmeticError, ValueError):
        return None  # The formula is undefined for a sample, which a sum never is.
    return {"like": per_like, "comment": per_comment, "view": per_view}
