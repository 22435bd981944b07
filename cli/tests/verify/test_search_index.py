"""Tests how `verify` finds the comments that the search index must have."""

from types import SimpleNamespace

from board_cli.terminal import Terminal
from board_cli.verify import OwnerData
from board_cli.verify.search_index import _readable


def test_comments_are_read_by_id_and_a_thread_only_if_the_log_lacks_one_of_its_comments() -> None:
    shown = {"deleted": False, "hidden_reason": ""}
    comments = [{"id": comment_id, "article_id": comment_id[0], **shown} for comment_id in ("11", "12", "21", "22")]
    threads_read = []

    def thread(service, path, article_id):
        threads_read.append(article_id)
        return [comment for comment in comments if comment["article_id"] == article_id]

    board = SimpleNamespace(by_ids=lambda service, path, ids: [item for item in comments if item["id"] in ids], pages=thread)
    articles = {article_id: {"id": article_id, "board_id": "1"} for article_id in "123"}
    owners = OwnerData(articles, comment_counts={"1": 2, "2": 2, "3": 0}, comment_ids=["11", "12", "21", "39"])
    with Terminal().progress() as progress:
        assert [item["id"] for _, _, item in _readable(board, owners, progress)] == ["1", "11", "12", "2", "21", "22", "3"]
    assert threads_read == ["2"]
