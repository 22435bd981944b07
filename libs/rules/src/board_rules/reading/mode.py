"""The variable READING_CHECKS, with which a single service can run without an article service."""

import os


def is_checking() -> bool:
    """Whether the policy of who may read is checked. Only the value `off` disables that, so a typo fails closed."""
    return os.environ.get("READING_CHECKS") != "off"
