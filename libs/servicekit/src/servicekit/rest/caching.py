"""Lets a view allow the board's gateway to cache its response (ADR 0203).

The directives are in headers of their own, as in RFC 9213. So browsers and other proxies ignore them, and the gateway removes
them. What those may store is still decided by `Cache-Control` alone.
"""

from typing import TypeVar

from django.http import HttpResponseBase

CONTROL, GROUPS, EPOCH = "Gateway-Cache-Control", "Gateway-Cache-Groups", "Gateway-Cache-Epoch"
SHARED, PERSONAL = "shared", "personal"  # The values of CONTROL.
ResponseT = TypeVar("ResponseT", bound=HttpResponseBase)


def cacheable(response: ResponseT, *groups: str, is_personal: bool, epoch: str | None = None) -> ResponseT:
    """Let the gateway reuse a 200 response for one second, or until one of the groups changes. Return the response.

    `servicekit.runtime.change_feed` names the groups. A response is shared within its caller's audience: guests, members or
    staff. It must be `is_personal` if any other caller of that audience would get something else, including a refusal.

    `epoch` is for a response whose groups cannot miss a change, like those of a projection. It names everything else that the
    response depends on. Such a response is reused for up to a minute, but only while the service has sent some response with
    the same epoch within the last second.
    """
    response[CONTROL] = PERSONAL if is_personal else SHARED
    response[GROUPS] = " ".join(groups)
    if epoch is not None:
        response[EPOCH] = epoch
    return response
