"""Shows that each of the ledger's checks can fail, and that what is allowed passes."""

import pytest
from delivery.ledger import Event, Report, event_problems, record_problems

pytestmark = pytest.mark.quick

# The first report has no offset, like one that librdkafka infers from a later batch's success.
REPORTS = [Report(1), Report(2, offset=1), Report(3)]
EVENTS = [Event(number, "orders", key, is_sent=True) for number, key in enumerate("aab", 1)]


def log(*numbers: int) -> dict[int, int]:
    return dict(enumerate(numbers))


@pytest.mark.parametrize(
    ("stored", "problems"),
    [
        (log(1, 2, 3), []),
        (log(1, 2), ["1 reported as delivered, but lost: [3]"]),
        (log(2, 3), ["1 reported as delivered, but lost: [1]", "1 not at the reported offset: [2]"]),
        (log(3, 2, 1), ["2 stored after a later record: [2, 1]"]),
        (log(1, 2, 3, 2), ["1 stored more than once: [2]"]),
        (log(1, 2, 3, 4), ["1 stored, but never reported: [4]"]),
    ],
)
def test_records_are_stored_once_in_order_and_where_reported(stored: dict[int, int], problems: list[str]) -> None:
    assert record_problems(REPORTS, stored) == problems


def test_a_failed_record_is_a_problem_but_no_loss() -> None:
    (problem,) = record_problems([Report(1, error="timed out")], log())
    assert problem.startswith("1 failed") and "timed out" in problem


@pytest.mark.parametrize(
    ("logs", "problems"),
    [
        ([log(3, 1, 2)], []),
        ([log(1, 2, 1, 2), log(3, 3)], []),
        ([log(2, 3)], ["1 marked as sent, but lost: [1]"]),
        ([log(2, 1, 2, 3)], ["1 stored after a later event of their key: [1]"]),
        ([log(1, 3), log(2)], ["1 keys in several partitions: ['a']"]),
        ([log(1, 2, 3, 4)], ["1 stored, but never published: [4]"]),
    ],
)
def test_the_first_copies_of_a_key_are_stored_in_order(logs: list[dict[int, int]], problems: list[str]) -> None:
    assert event_problems(EVENTS, logs) == problems


def test_an_unsent_event_is_a_problem_but_no_loss() -> None:
    assert event_problems([Event(1, "orders", "a", is_sent=False)], [log()]) == ["1 never marked as sent: [1]"]
