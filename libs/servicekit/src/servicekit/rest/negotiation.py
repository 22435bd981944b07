"""Content negotiation by the `Accept` header (RFC 9110, 12.5.1), which also serves a client that accepts only problem+json.

Swagger UI and generated clients send that `Accept` header for an operation whose success has no body, such as a DELETE: it is the
only media type that the OpenAPI document names there. DRF would refuse the request with 406.

A parameter such as `charset` is ignored, because each of our media types has only one form.
"""

import re
from collections.abc import Sequence

from rest_framework.negotiation import DefaultContentNegotiation
from rest_framework.request import Request

_WEIGHT = re.compile(r";\s*q=([01]?\.?[0-9]+)", re.IGNORECASE)


class ProblemAwareNegotiation(DefaultContentNegotiation):
    def get_accept_list(self, request: Request) -> list[str]:
        accepted = super().get_accept_list(request)
        if "application/problem+json" in map(_without_parameters, accepted):
            return [*accepted, "application/json"]
        return accepted


def preferred_type(request: Request, media_types: Sequence[str]) -> str | None:
    """Return the one of `media_types` that the client prefers, or None if it accepts none. With `*/*`, the first one wins.

    Django's `get_preferred_type` differs: there, a range with a parameter matches only a type with exactly that parameter.
    """
    entries = DefaultContentNegotiation().get_accept_list(request)
    weights = {_without_parameters(entry): _weight(entry) for entry in entries}
    ranks = {}
    for media_type in media_types:
        # The most specific range that the client has named gives the type its weight.
        ranges = (media_type, f"{media_type.partition('/')[0]}/*", "*/*")
        named = next((name for name in ranges if name in weights), None)
        if named is not None and weights[named] > 0:
            # Among equal weights, a more specific range wins, and then the one that comes first in the header.
            ranks[media_type] = (-weights[named], ranges.index(named), list(weights).index(named))
    return min(ranks, key=ranks.__getitem__, default=None)


def _without_parameters(entry: str) -> str:
    return entry.partition(";")[0].strip().lower()


def _weight(entry: str) -> float:
    """Return the entry's parameter `q`, or 1 if that is missing or no number."""
    match = _WEIGHT.search(entry)
    return float(match[1]) if match else 1.0
