"""The query and the output of the history of offsets, which the REST API and a group's chart share."""

from typing import Any

from rest_framework import serializers
from servicekit.rest.fields import StringField

from board_web.kafka.console.offsets.store import DAY_SECONDS


class HistoryQuery(serializers.Serializer[Any]):
    group = StringField(
        default="", allow_blank=True, trim_whitespace=False, help_text="Only the group with exactly this id. Empty means all."
    )
    seconds = serializers.IntegerField(default=60, min_value=1, max_value=DAY_SECONDS, help_text="The length of the history.")
    partition = serializers.RegexField(
        r"^[\w.-]+-\d+$",
        default="",
        allow_blank=True,
        help_text="The history of this partition, such as article-topic-0, in place of the sum of all.",
        error_messages={"invalid": "write a topic and a partition's number, such as article-topic-0"},
    )


class PointOutput(serializers.Serializer[Any]):
    at_ms = serializers.IntegerField(help_text="Unix time in milliseconds.")
    log_end_offset = serializers.IntegerField(allow_null=True)
    committed_offset = serializers.IntegerField(allow_null=True)
    lag = serializers.IntegerField(allow_null=True)


class MarkerOutput(serializers.Serializer[Any]):
    at_ms = serializers.IntegerField()
    kind = serializers.CharField(help_text="rebalance or leader_change.")
    member_count = serializers.IntegerField(allow_null=True, help_text="The group's members after a rebalance.")
    partition = serializers.CharField(allow_null=True, help_text="The partition whose leader changed.")
    leader = serializers.IntegerField(allow_null=True, help_text="Its new leader, if it has one.")


class SeriesOutput(serializers.Serializer[Any]):
    from_ms = serializers.IntegerField()
    until_ms = serializers.IntegerField()
    step_seconds = serializers.IntegerField(help_text="The resolution, which is coarser for a longer history.")
    points = PointOutput(many=True, help_text="From old to new. A point with null values begins a time without samples.")
    markers = MarkerOutput(many=True)
