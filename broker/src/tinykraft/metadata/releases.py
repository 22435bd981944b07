"""Maps Apache Kafka's releases to feature levels: the name of each metadata.version, and its default levels (KIP-1022).

The levels that this broker supports are in `records.SUPPORTED_FEATURES`. Kafka's classes: ``MetadataVersion``, ``Feature``.
"""

from collections.abc import Mapping

from tinykraft.metadata.records import (
    ELR_FEATURE,
    ELR_RECORDS_SINCE,
    GROUP_FEATURE,
    METADATA_VERSION_FEATURE,
    SHARE_FEATURE,
    TRANSACTION_FEATURE,
)

KRAFT_FEATURE = "kraft.version"
RELEASES = dict(  # Kafka's name for each metadata.version from level 7 on. "IV" numbers the internal versions of a release.
    enumerate(
        (
            *("3.3-IV3", "3.4-IV0", "3.5-IV0", "3.5-IV1", "3.5-IV2", "3.6-IV0", "3.6-IV1", "3.6-IV2"),
            *("3.7-IV0", "3.7-IV1", "3.7-IV2", "3.7-IV3", "3.7-IV4", "3.8-IV0", "3.9-IV0", "4.0-IV0"),
            *("4.0-IV1", "4.0-IV2", "4.0-IV3", "4.1-IV0", "4.1-IV1", "4.2-IV0", "4.2-IV1", "4.3-IV0"),
        ),
        start=7,
    )
)
# The metadata versions that added records or fields. A downgrade cannot cross one.
CHANGED_RECORDS = frozenset({8, 11, 13, 14, 15, 17, 23, 30})
# Each feature's highest level, and the metadata version from which a new cluster has it.
FEATURES = {
    KRAFT_FEATURE: (1, 21),
    TRANSACTION_FEATURE: (2, 24),
    GROUP_FEATURE: (1, 22),
    ELR_FEATURE: (1, 26),
    SHARE_FEATURE: (1, 28),
    "streams.version": (1, 29),
}
# The metadata version that a level of a feature needs.
DEPENDENCIES = {(ELR_FEATURE, 1): ELR_RECORDS_SINCE}


def level_of_release(text: str) -> int:
    """Return the metadata version of `4.1-IV0`, or the last one of `4.1` or `4.1.2`. Raises ValueError for an unknown name."""
    wanted = ".".join(text.split(".")[:2])
    found = [level for level, name in RELEASES.items() if wanted in (name, name.partition("-")[0])]
    if not found:
        raise ValueError(f"Unknown metadata.version '{text}'. Supported metadata.version are: {', '.join(RELEASES.values())}")
    return found[-1]


def levels_of_release(metadata_version: int) -> dict[str, int]:
    """The level of every feature in a new cluster of Apache Kafka with this metadata version."""
    others = {name: level if metadata_version >= since else 0 for name, (level, since) in FEATURES.items()}
    return {METADATA_VERSION_FEATURE: metadata_version, **others}


def unmet_dependency(name: str, levels: Mapping[str, int]) -> str | None:
    """Return why a feature's level conflicts with the other `levels`, or None if it does not."""
    needed = DEPENDENCIES.get((name, levels[name]), 0)
    if levels[METADATA_VERSION_FEATURE] >= needed:
        return None
    return f"{name} could not be set to {levels[name]} because it depends on {METADATA_VERSION_FEATURE} level {needed}"
