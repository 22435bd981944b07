"""The variable READING_CHECKS, which says what a process assumes while it cannot learn the reading policy.

Without the variable it assumes a public board, so a service can run without an article service. That is safe because the
article service then refuses to make anything private.
"""

import os


def is_checking() -> bool:
    """`off` is for tests and benchmarks of a single service, which then neither asks nor waits for any other."""
    return os.environ.get("READING_CHECKS") != "off"


def is_strict() -> bool:
    """With `strict`, a process that knows nothing shows nothing. A misspelt value counts as `strict` too."""
    return is_checking() and bool(os.environ.get("READING_CHECKS"))
