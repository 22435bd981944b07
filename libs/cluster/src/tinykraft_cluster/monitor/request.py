"""What the user asks of `groups`: which groups, and in which form."""

import argparse
import re
from dataclasses import dataclass
from typing import Self

from tinykraft_cluster.monitor import notices
from tinykraft_cluster.monitor.errors import MonitorError
from tinykraft_cluster.monitor.options import CHECK_SECONDS_DEFAULT
from tinykraft_cluster.monitor.polls import Poll
from tinykraft_cluster.monitor.selection import ALL_GROUPS, GroupFilter


@dataclass(frozen=True)
class Request:
    """The options of `groups`. `check_seconds` is None without `--check`. Either `group_id` or `patterns` chooses the groups."""

    group_id: str | None = None
    patterns: GroupFilter = ALL_GROUPS
    watches: bool = False
    as_json: bool = False
    check_seconds: float | None = None

    @classmethod
    def of(cls, arguments: argparse.Namespace) -> Self:
        """Read the options of `options.add_groups_options` and `add_cluster_options`. Raises MonitorError if they conflict."""
        group_id, seconds = arguments.group, arguments.seconds
        patterns = GroupFilter.of(arguments.include, arguments.ignore)
        if group_id is not None and patterns != ALL_GROUPS:
            raise MonitorError("name one group, or choose several with --include and --ignore, but not both")
        if seconds is not None and not arguments.check:
            raise MonitorError("--seconds says how long --check watches; add --check")
        check_seconds = (seconds or CHECK_SECONDS_DEFAULT) if arguments.check else None
        return cls(group_id, patterns, arguments.watch, arguments.json, check_seconds)

    @property
    def group_filter(self) -> GroupFilter:
        """The filter that accepts the named group, or else those of the patterns."""
        return self.patterns if self.group_id is None else GroupFilter(include=(re.compile(re.escape(self.group_id)),))

    def warnings(self, poll: Poll) -> list[str]:
        return notices.warnings_of(poll, self.patterns)
