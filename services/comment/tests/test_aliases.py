"""Released names are still found at their former places."""

from comment import api, writers_api


def test_the_view_of_a_writer_and_its_query() -> None:
    assert (api.WriterView, api.WriterQuery) == (writers_api.CommentsView, writers_api.WriterQuery)
