"""Checks the list of known differences, and that the manual shows it."""

import pytest
from differential import known
from differential.comparison import differences, have_diverged
from differential.session import Step
from tinykraft_wire.protocol.errors import ErrorCode


def test_the_manual_has_the_table_that_follows_from_the_list() -> None:
    page = known.MANUAL.read_text("utf-8")
    assert page == known.with_table(page), "run `.venv/bin/python tests/differential manual`"


def test_every_tolerated_difference_has_a_reason() -> None:
    assert [entry.here for entry in known.KNOWN if (entry.kinds or not entry.advice) and not entry.reason] == []


@pytest.mark.parametrize(
    ("error", "limit", "count", "is_known"),
    [
        (ErrorCode.NOT_LEADER_OR_FOLLOWER, 0, 1, True),
        (ErrorCode.NOT_LEADER_OR_FOLLOWER, 0, 2, False),
        (ErrorCode.NOT_LEADER_OR_FOLLOWER, 2**20, 1, False),
        (ErrorCode.NONE, 0, 1, False),
    ],
)
def test_one_batch_over_the_limit_is_tolerated_if_another_partition_is_refused(error, limit, count, is_known) -> None:
    def response(first_error, batches):
        partitions = [{"partition_index": 0, "error_code": first_error}, {"partition_index": 1, "records": batches}]
        return {"responses": [{"partitions": partitions}]}

    wanted = [{"partition": index, "current_leader_epoch": -1, "partition_max_bytes": limit} for index in (0, 1)]
    request = {"replica_id": -1, "rack_id": "", "max_bytes": 2**20, "isolation_level": 0, "topics": [{"partitions": wanted}]}
    extra_batch = differences(Step(0, "Fetch", 12, request), response(ErrorCode.NONE, []), response(error, [{}] * count))[-1]
    assert extra_batch.kind == "Fetch responses.partitions.records: more here"
    assert known.has_reason(extra_batch) == is_known


@pytest.mark.parametrize(
    ("session_epoch", "our_error", "is_over"),
    [(0, ErrorCode.INVALID_REQUEST, True), (0, ErrorCode.OFFSET_OUT_OF_RANGE, False), (-1, ErrorCode.INVALID_REQUEST, False)],
)
def test_a_different_fetch_error_ends_the_comparison_only_in_a_session(session_epoch, our_error, is_over) -> None:
    def response(error):
        return {"responses": [{"partitions": [{"error_code": error}]}]}

    step = Step(0, "Fetch", 12, {"session_epoch": session_epoch})
    assert have_diverged(step, response(ErrorCode.OFFSET_OUT_OF_RANGE), response(our_error)) == is_over
