"""Comments have their own rate limits. The article service's tests cover which requests count."""

from datetime import timedelta

import pytest
from django.test import Client
from service_suite import private_key
from servicekit.ids.generator import next_id
from servicekit.rest.identity import Caller, sign


@pytest.mark.usefixtures("database")
def test_new_account_gets_a_429_beyond_its_comment_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("BOARD_POSTING_LIMITS", "new-comments=2/1h")  # A new account may write two comments an hour.
    token = sign(Caller(next_id(), "sora", is_limited=True), private_key(), timedelta(hours=1))
    client = Client(headers={"Authorization": f"Bearer {token}"})
    responses = [
        client.post("/v1/comments", {"article_id": "5", "content": "hi", "parent_id": parent}, content_type="application/json")
        # The first request replies to a missing comment. It fails, and does not count.
        for parent in ("404", None, None, None)
    ]
    assert [response.status_code for response in responses] == [409, 201, 201, 429]
    assert 3000 < int(responses[-1]["Retry-After"]) <= 3600
