"""Plants faults in our broker, and checks that the recordings reveal each as the kind of difference that it is."""

from collections.abc import Callable, Iterator
from typing import Any

import pytest
from differential import recordings
from differential.messages import APIS
from differential.sequences import replay
from differential.target import Target, running


def forgive_any_generation(request: Any) -> None:
    request.generation_id_or_member_epoch, request.member_id, request.group_instance_id = -1, "", None


def store_another_offset(request: Any) -> None:
    for topic in request.topics:
        for partition in topic.partitions:
            partition.committed_offset //= 2


def never_wait(request: Any) -> None:
    request.max_wait_ms = 0


def cut_a_byte_later(request: Any) -> None:
    if request.max_bytes < 1000:
        request.max_bytes += 1


@pytest.fixture(scope="module")
def in_this_process() -> Iterator[Target]:
    with running("ours in a thread", 1) as target:
        yield target


@pytest.mark.full
@pytest.mark.parametrize(
    ("family", "api", "fault", "kind"),
    [
        ("classic_groups", "OffsetCommit", forgive_any_generation, "OffsetCommit topics.partitions.error_code: "),
        ("classic_groups", "OffsetCommit", store_another_offset, "topics.partitions.committed_offset: differs"),
        ("records", "Fetch", never_wait, "Fetch: waits on Kafka, NONE here"),
        ("records", "Fetch", cut_a_byte_later, "records.cut_bytes: differs"),
    ],
)
def test_a_planted_fault_is_caught(
    in_this_process: Target, monkeypatch: pytest.MonkeyPatch, family: str, api: str, fault: Callable[[Any], None], kind: str
) -> None:
    handle = APIS[api].handler

    def faulty(request: Any, *others: Any) -> Any:
        fault(request)
        return handle(request, *others)

    monkeypatch.setitem(vars(APIS[api]), "handler", faulty)
    traces = recordings.read(recordings.path_of(family))
    found = (difference.kind for trace in traces for difference in replay(trace, in_this_process)[0])
    assert any(kind in new for new in found)
