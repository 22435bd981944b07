"""Reads from the environment which origins may call the REST API from a browser. `servicekit.rest.cors` applies that."""

import os
import re
from urllib.parse import urlsplit

from servicekit.config import debug_mode, public_url
from servicekit.runtime import environment

VARIABLE = "BOARD_CORS_ORIGINS"
LOOPBACK = re.compile(
    r"""
    https?://
    ( ([a-z0-9-]+ \.)* localhost  # Every name below localhost is this machine too (RFC 6761).
    | 127 (\. [0-9]{1,3}){3}
    | \[::1\]
    )
    (: [0-9]{1,5})?
    """,
    re.VERBOSE,
)


def named() -> list[str]:
    """Return the origins in BOARD_CORS_ORIGINS as browsers spell them. The process exits if one is invalid."""
    entries = os.environ.get(VARIABLE, "").replace(",", " ").split()
    return [_normalized(entry) for entry in entries]


def _normalized(entry: str) -> str:
    try:
        return public_url.normalize(entry)
    except ValueError:
        example = "https://app.example.org,http://localhost:5173"
        environment.refuse(VARIABLE, entry, f"origins without a path or a wildcard, such as {example}")


def is_learners_local_board() -> bool:
    """Return whether the environment shows that only this machine reaches the board, and does not make it a club's."""
    if debug_mode.objection(os.environ) is not None:
        return False
    if os.environ.get("BOARD_COMPOSE_ADDRESS"):  # It is a loopback address, or there would have been an objection.
        return True
    # `./board up` has web on a loopback address. In Kubernetes, web has a name in the cluster.
    web = urlsplit(os.environ.get("WEB_URL", ""))
    return LOOPBACK.fullmatch(f"{web.scheme}://{web.netloc}") is not None
