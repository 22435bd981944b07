"""Names that have moved since a release still work under their former import paths."""

from comment import api, writers_api


def test_writer_view_and_its_query_are_still_found_in_api() -> None:
    assert (api.WriterView, api.WriterQuery) == (writers_api.CommentsView, writers_api.WriterQuery)
