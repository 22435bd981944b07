"""Finds out whether ACLs may hide topics from the user, since a Metadata response for all topics leaves those out silently.

The client knows neither its principal nor the super users, so it probes the broker with topic names. The broker denies a name by
the matching ACL patterns, even if no such topic exists. So one name per pattern, and one that matches none, cover every topic.
"""

import string
from collections.abc import Collection

from tinykraft_wire.protocol.acls import AclFilter, ResourceType
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError

from tinykraft.cli.client.acls import describe_acls
from tinykraft.cli.client.cluster import Cluster
from tinykraft.metadata import topic_names

NAMES_PER_REQUEST = 1000


def may_hide_topics(cluster: Cluster) -> bool:
    """Whether a topic could exist that the user may not describe. It needs Describe on the cluster."""
    try:
        acls = describe_acls(cluster.any(), AclFilter(resource_type=ResourceType.TOPIC))
    except KafkaError as error:
        if error.code == ErrorCode.SECURITY_DISABLED:
            return False
        raise
    return bool(denied_topics(cluster, representative_names({acl.resource_name for acl in acls})))


def representative_names(patterns: Collection[str]) -> list[str]:
    """Return the names to probe: each ACL pattern itself, a name that has it as its longest prefix, and a name without any."""
    prefixes = {pattern[:length] for pattern in patterns for length in range(len(pattern) + 1)}
    names = set(patterns)
    for pattern in {"", *patterns}:
        # Extend the pattern by a character with which no longer pattern continues. "" gives the name that matches no pattern.
        longer = (pattern + character for character in string.ascii_letters + string.digits + "_-")
        names.add(next((name for name in longer if name not in prefixes), pattern + "_unmatched"))
    return sorted(name for name in names if topic_names.problem(name) is None)  # Only valid topic names.


def denied_topics(cluster: Cluster, names: Collection[str]) -> list[str]:
    """Return the topic names that the user is not authorized to describe."""
    ordered, denied = sorted(names), []
    for start in range(0, len(ordered), NAMES_PER_REQUEST):
        topics = cluster.metadata(ordered[start : start + NAMES_PER_REQUEST]).topics
        denied += [str(topic.name) for topic in topics if topic.error_code == ErrorCode.TOPIC_AUTHORIZATION_FAILED]
    return denied
