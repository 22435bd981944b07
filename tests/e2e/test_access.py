"""End-to-end test that `./board suspend` invalidates a member's token in every service."""

import secrets

import pytest
from running_board import EmbeddedBoard
from waiting import wait_until

pytestmark = pytest.mark.ci

# For each service, a path that checks the token.
PATHS = {"article": "boards", "comment": "decisions", "read-view": "articles", "popular": "comparison"}


def test_suspension_invalidates_the_token_in_every_service(own_board: EmbeddedBoard) -> None:
    account = {"name": f"spammer-{secrets.token_hex(4)}", "password": "long enough to keep"}

    def refusals(token: str) -> set[bool]:
        """Return whether each service rejects the token as revoked, as a set: {True} means that all do."""
        headers = {"Authorization": f"Bearer {token}"}
        return {"token_revoked" in own_board.ask(service, "GET", path, headers=headers).text for service, path in PATHS.items()}

    token = own_board.ask("web", "POST", "accounts", account).json()["token"]
    assert refusals(token) == {False}
    assert "is suspended for good: spam" in own_board.must("suspend", account["name"], "--reason", "spam")
    wait_until(lambda: refusals(token) == {True}, "every service to refuse the token")
    assert own_board.ask("web", "POST", "tokens", account).json()["code"] == "suspended"  # No new token is issued either.
