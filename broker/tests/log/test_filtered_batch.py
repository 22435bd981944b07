"""Tests the batches that compaction builds from the bytes of records."""

import pytest
from tinykraft.clock.slices import finish
from tinykraft.log.decoding import decompressed_at_once
from tinykraft.log.filtered_batch import FilteredBatch
from tinykraft.log.record_scan import list_records
from tinykraft_wire.record.batch import read_header
from tinykraft_wire.record.builder import RecordBatchBuilder


def with_horizon(batch, horizon_ms):
    header = read_header(batch)
    payload = decompressed_at_once(batch, header)
    filtered = FilteredBatch(header)
    for records in list_records(payload, header):
        filtered.add(payload, records)
    return finish(filtered.build(horizon_ms))


@pytest.mark.usefixtures("each_form")
def test_removing_a_delete_horizon_restores_the_original_batch():
    builder = RecordBatchBuilder()
    for timestamp in (2000, 1000, 3000):
        builder.append(timestamp, b"key", None)
    original = builder.build()
    stamped = with_horizon(original, 86_400_000)
    assert read_header(stamped).delete_horizon_ms == 86_400_000
    assert with_horizon(stamped, None) == original
