"""Prints the suites' names for the nightly workflow's matrix, in the format of a step's output. It needs no installation."""

import json

from suites import SUITES


def names() -> list[str]:
    """Return names that select every suite once. A name that another one covers is left out: `web` also selects `web.pages`."""
    return [suite.name for suite in SUITES if not any(other.name in suite.words for other in SUITES if other is not suite)]


if __name__ == "__main__":
    print(f"suites={json.dumps(names())}")
