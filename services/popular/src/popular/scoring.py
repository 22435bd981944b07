"""The score that ranks the popular articles. The service, the pages and `./board verify` all follow this file.

The order of the lists is stored, so run `./board manage popular rebuild` after a change (docs/exercises.md).
`verify` imports this file without Django's settings, so it must not use them.
"""

LIKE_POINTS = 3
COMMENT_POINTS = 2
VIEW_POINTS = 1


def score(likes: int, comments: int, views: int) -> float:
    """Return the score for these counts, any of which may be 0. Only articles with a score above 0 are listed.

    The result must depend on nothing else, such as the time, or a replay of the log would give another list.
    """
    return likes * LIKE_POINTS + comments * COMMENT_POINTS + views * VIEW_POINTS
