"""Compares two answers field by field, and names each difference by its kind."""

import json
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass
from fnmatch import fnmatchcase
from functools import cache
from typing import Any

from differential.messages import Values, errors
from differential.session import Step
from tinykraft_wire.protocol.errors import ErrorCode

# Fields that tell of one installation, its disk or its metadata log. The patterns match `Api path.of.field`.
IGNORED = (
    "*[ .]port",
    "Metadata controller_id",  # Kafka names a random broker.
    "DescribeLogDirs *_bytes",
    "ApiVersions finalized_features_epoch",
    "AllocateProducerIds producer_id_start",
    "GetTelemetrySubscriptions subscription_id",
    "DescribeQuorum *.high_watermark",
    "DescribeQuorum *.log_end_offset",
    "DescribeQuorum *.replica_directory_id",
)
# Lists whose order has a meaning, or is Kafka's on a test broker. In all others, the protocol promises none.
ORDERED = (
    *("*.records", "*.replica_nodes", "*.replicas", "*.synonyms", "CreateAcls results", "DeleteAcls filter_results"),
    *("Fetch responses", "Fetch responses.partitions", "*.aborted_transactions", "*.acquired_records"),
)
# The fields by which the elements of two unordered lists are paired.
IDENTIFYING = (
    *("name", "topic", "topic_name", "topic_id", "index", "partition", "partition_index", "partition_id", "key", "api_key"),
    *("group_id", "member_id", "transactional_id", "resource_type", "resource_name", "user", "feature", "entity_type"),
)
READ_ONLY = ("*Describe*", "List*", "OffsetFetch", "OffsetForLeaderEpoch", "FindCoordinator", "ApiVersions", "ReadShare*")
# A difference whose kind has one of these words shows that the states differ.
DIVERGING = (
    *("NONE", "epoch", "Heartbeat assignment", "acquired_records"),
    *(f"ShareFetch {path}: UNKNOWN_SERVER_ERROR" for path in ("error_code", "responses.partitions.error_code")),
)


@dataclass
class Difference:
    # The API, the field, and how it differs, such as `Fetch error_code: NONE on Kafka, INVALID_REQUEST here`.
    kind: str
    step: Step
    kafka: Any
    ours: Any
    # The whole responses that `kafka` and `ours` are parts of.
    kafka_response: Values
    our_response: Values


def differences(step: Step, kafka: Values, ours: Values) -> list[Difference]:
    if "outcome" in kafka or "outcome" in ours:
        kind = f"{step.api}: {_outcome(kafka)} on Kafka, {_outcome(ours)} here"
        return [] if kafka == ours else [Difference(kind, step, kafka, ours, kafka, ours)]
    return [Difference(kind, step, *values, kafka, ours) for kind, *values in _compared(f"{step.api} ", kafka, ours)]


def have_diverged(step: Step, kafka: Values, ours: Values) -> bool:
    """Whether the brokers may now be in different states, so that further differences would only follow from this one."""
    if _matches(step.api, READ_ONLY) or (step.api == "Fetch" and step.values.get("session_epoch", -1) == -1):
        return False
    if step.api == "Fetch" and errors(kafka) != errors(ours):
        return True  # A fetch session remembers a refused partition's parameters, and reports that partition again.
    return (kafka.get("outcome"), bool(errors(kafka))) != (ours.get("outcome"), bool(errors(ours))) or any(
        word in difference.kind for difference in differences(step, kafka, ours) for word in DIVERGING
    )


def _compared(path: str, kafka: Any, ours: Any) -> Iterator[tuple[str, Any, Any]]:
    if kafka == ours or _matches(path, IGNORED):
        return
    if isinstance(kafka, dict) and isinstance(ours, dict):
        prefix = path if path.endswith(" ") else f"{path}."
        codes = [name for name in kafka if name.endswith("error_code") and kafka[name] != ours.get(name)]
        for name in codes:
            yield f"{prefix}{name}: {_name(kafka[name])} on Kafka, {_name(ours.get(name))} here", kafka, ours
        # With another error, the other fields differ as a matter of course.
        for name in () if codes else kafka | ours:
            for kind, *values in _compared(prefix + name, kafka.get(name, "missing"), ours.get(name, "missing")):
                is_setting = prefix.endswith("configs.")
                yield f"{kind} for {kafka['name']}" if is_setting else kind, *values
    elif isinstance(kafka, list) and isinstance(ours, list):
        yield from _compared_lists(path, kafka, ours)
    else:
        yield f"{path}: differs", kafka, ours


def _compared_lists(path: str, kafka: list[Any], ours: list[Any]) -> Iterator[tuple[str, Any, Any]]:
    paired: dict[str, tuple[list[Any], list[Any]]] = defaultdict(lambda: ([], []))
    is_ordered = _matches(path, ORDERED)
    for side, elements in enumerate((kafka, ours)):
        for element in elements if is_ordered else sorted(elements, key=_sort_key):
            paired["" if is_ordered else _identity(element)][side].append(element)
    for of_kafka, of_ours in paired.values():
        if len(of_kafka) != len(of_ours):
            yield f"{path}: {'more' if len(of_kafka) < len(of_ours) else 'fewer'} here", of_kafka, of_ours
        else:
            for pair in zip(of_kafka, of_ours, strict=True):
                yield from _compared(path, *pair)


def _identity(element: Any) -> str:
    if not isinstance(element, dict):
        return ""
    return repr([element.get(name) for name in IDENTIFYING if name != "topic_id" or not element.get("name")])


def _sort_key(value: Any) -> str:
    if isinstance(value, dict):
        return "".join(map(_sort_key, value.values()))
    return "".join(sorted(map(_sort_key, value))) if isinstance(value, list) else json.dumps(value)


@cache
def _matches(text: str, patterns: tuple[str, ...]) -> bool:
    return any(fnmatchcase(text, pattern) for pattern in patterns)


def _outcome(answer: Values) -> str:
    return answer.get("outcome") or _name((*errors(answer), 0)[0])


def _name(code: Any) -> str:
    return ErrorCode(code).name if code in list(ErrorCode) else str(code)
