"""Rate limiting of posts and comments: a sliding window over the times of each member's recent ones (see `rates`)."""

import math
from time import time
from typing import Any, Literal

from drf_spectacular.utils import OpenApiParameter, OpenApiResponse
from rest_framework.exceptions import Throttled
from servicekit.ids import made_at
from servicekit.rest.identity import Caller
from servicekit.rest.problems import CONTENT_TYPE

from board_rules.posting import rates
from board_rules.posting.models import RecentPosts

CODE = "posting_limit"
# The OpenAPI description of the 429 response, for the views that are rate limited.
RESPONSES: dict[Any, Any] = {
    (429, CONTENT_TYPE): OpenApiResponse(
        {"$ref": "#/components/schemas/Problem"},
        f"The caller has posted too much lately (code `{CODE}`). Accounts have lower limits on their first day; staff have none.",
    )
}
RETRY_AFTER = OpenApiParameter(
    "Retry-After", int, OpenApiParameter.HEADER, description="Seconds until the same request is accepted.", response=[429]
)


def enforce_rate_limit(caller: Caller, kind: Literal["posts", "comments"]) -> None:
    """Raise Throttled if a new post or comment of the caller would exceed a limit, and otherwise count it.

    Call this in the transaction that creates it. A rollback then undoes the count, and the row lock serializes the caller's
    requests.
    """
    configured = rates.configured()
    usual_rates, new_account_rates = configured[kind], configured[f"new-{kind}"]
    # Staff and the operator's tokens have no limits.
    if caller.is_staff or not caller.is_limited or not (usual_rates or new_account_rates):
        return
    recent, _ = RecentPosts.objects.select_for_update().get_or_create(user_id=caller.id)
    now = time()
    # Times in the future are dropped, so that a clock that was set back does not block anybody for long.
    times = [posted_at for posted_at in recent.times if now - rates.WINDOW_MAX.total_seconds() < posted_at <= now]
    account_created_at = made_at(caller.id)  # A snowflake id contains the time of its creation.
    new_until = (account_created_at + rates.NEW_ACCOUNT_AGE).timestamp()
    allowed_at = max(now, _next_allowed_at(new_account_rates, times))
    if allowed_at >= new_until:  # By then the account is no longer new, so the usual rates apply.
        allowed_at = max(now, new_until, _next_allowed_at(usual_rates, times))
    if allowed_at > now:
        who = "a new account" if now < new_until else "an account"
        raise Throttled(math.ceil(allowed_at - now), f"Too many {kind} for {who}.", CODE)
    recent.times = [*times, now][-rates.COUNT_MAX :]
    recent.save(update_fields=["times"])


def _next_allowed_at(limits: list[rates.Rate], times: list[float]) -> float:
    return max((rate.free_at(times) for rate in limits), default=0.0)
