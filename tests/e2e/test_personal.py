"""End-to-end test of the operator's commands that make a password reset link and delete an account in every service.

The read-view service serves posts from a projection, which follows the events.
"""

import secrets

import requests
from running_board import EmbeddedBoard
from waiting import wait_until


def test_operator_resets_a_password_and_deletes_the_account(own_board: EmbeddedBoard) -> None:
    name, text = f"leaver-{secrets.token_hex(4)}", secrets.token_hex(8)
    token = own_board.ask("web", "POST", "accounts", {"name": name, "password": "long enough to keep"}).json()["token"]
    headers = {"Authorization": f"Bearer {token}"}
    body = {"board_id": own_board.new_board(), "title": text, "content": text}
    alone, discussed = (own_board.ask("article", "POST", "articles", body, headers=headers).json()["id"] for _ in range(2))
    comment = own_board.comment(discussed)
    data = own_board.ask("web", "GET", "accounts/me/data", headers=headers).json()
    assert [post["id"] for post in data["posts"]] == [discussed, alone]
    assert name in requests.get(own_board.must("reset-link", name).strip(), timeout=30).text

    assert f"deleted {name}" in own_board.must("delete-account", name)

    def listed() -> list[tuple[str, str, str, str | None]]:
        items = own_board.ask("read-view", "GET", f"articles?board_id={body['board_id']}").json()["items"]
        return [(post["id"], post["title"], post["content"], post["writer_name"]) for post in items]

    # The post without comments disappears. The other stays as an empty placeholder, to keep somebody else's comment.
    wait_until(lambda: listed() == [(discussed, "[deleted]", "", None)], "read-view to have only the empty post")
    assert own_board.made("read-view", "GET", f"articles/{discussed}")["is_emptied"]
    # "Post of a member who has left"
    wait_until(lambda: "탈퇴한 회원의 글" in own_board.page(f"/a/{discussed}"), "the pages to forget the name")
    assert comment["content"] in own_board.page(f"/a/{discussed}")
