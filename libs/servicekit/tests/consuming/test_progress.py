"""Tests when a consumer reports that it is at the end of a partition."""

from unittest.mock import Mock

from servicekit.consuming.overlap import Overlap
from servicekit.consuming.progress import ReadingProgress

PARTITION = ("topic", 0)


def test_consumer_that_was_frozen_reports_no_end_until_the_broker_confirms_it() -> None:
    projection, consumer = Mock(), Mock()
    consumer.get_watermark_offsets.return_value = (0, 7)
    positions = {PARTITION: 7}
    progress = ReadingProgress(projection, positions, Overlap("", "group", projection.store, positions), Mock())

    def reported_after(seconds: float) -> set[tuple[str, int]]:
        progress._reported_at -= seconds
        progress.report_if_due(consumer, is_idle=False, is_joining=False)
        return projection.store.mark_ends.call_args.args[0]

    progress.reached_end(PARTITION)
    assert reported_after(0) == reported_after(1) == {PARTITION}
    assert reported_after(20) == set()
    consumer.seek.assert_called_once()
    progress.reached_end(PARTITION)
    assert reported_after(1) == {PARTITION}
