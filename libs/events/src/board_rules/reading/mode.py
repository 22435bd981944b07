"""The variable READING_CHECKS, which sets what a process assumes while it cannot fetch the policy of who may read which board.

Without the variable it assumes that everything is public, so a service can run without an article service. That is safe because
the article service then refuses to make anything private.
"""

import os


def is_checking() -> bool:
    """Whether the policy is checked at all. The value `off` is for tests and benchmarks of a single service."""
    return os.environ.get("READING_CHECKS") != "off"


def is_strict() -> bool:
    """Whether reading is refused while the policy is unknown. Any value but `off` enables this, so a typo fails closed."""
    return is_checking() and bool(os.environ.get("READING_CHECKS"))
