"""Parses `--feature` and `--release-version` for `tinykraft features` and `format`. Invalid values raise UsageError.

A feature level, such as transaction.version=2, switches a format or protocol on for the whole cluster; 0 means off.
"""

import re
from collections.abc import Iterable

from tinykraft.cli.failures import UsageError
from tinykraft.metadata.features import within_support
from tinykraft.metadata.records import METADATA_VERSION, METADATA_VERSION_FEATURE, SUPPORTED_FEATURES
from tinykraft.metadata.releases import FEATURES, level_of_release, levels_of_release, unmet_dependency

LEVELS = range(-(1 << 15), 1 << 15)  # A feature level is a signed 16-bit integer in the protocol.
NAME_BYTES_MAX = 249


def release_level(text: str) -> int:
    """Return the metadata.version level of a Kafka release, such as "4.1"."""
    try:
        return level_of_release(text)
    except ValueError as error:
        raise UsageError(str(error)) from None


def named_levels(pairs: Iterable[str]) -> dict[str, int]:
    """Parse `name=level` options into a dict. The error messages are those of Kafka's tools."""
    levels: dict[str, int] = {}
    for pair in pairs:
        name, separator, text = (part.strip() for part in pair.partition("="))
        if not separator:
            raise UsageError(f"Can't parse feature=level string {pair}: equals sign not found.")
        if not re.fullmatch(r"[+-]?[0-9]{1,9}", text) or int(text) not in LEVELS:
            raise UsageError(f"Can't parse feature=level string {pair}: unable to parse {text} as a short.")
        if not name or not name.isprintable() or len(name.encode()) > NAME_BYTES_MAX:
            raise UsageError(f"{name!r} is not the name of a feature, such as {METADATA_VERSION_FEATURE}")
        if name in levels:
            raise UsageError(f"Feature {name} was specified more than once.")
        levels[name] = int(text)
    return levels


def first_levels(release: str | None, pairs: Iterable[str]) -> dict[str, int]:
    """Return a new cluster's feature levels: the supported levels of the release, overridden by the `name=level` pairs."""
    named = named_levels(pairs)
    for name, level in named.items():
        if name not in SUPPORTED_FEATURES and name not in FEATURES:  # Known neither to tinykraft nor to Kafka.
            raise UsageError(f"Unsupported feature: {name}. Supported features are: {', '.join(sorted(SUPPORTED_FEATURES))}")
        lowest, highest = SUPPORTED_FEATURES.get(name, (0, 0))
        if not lowest <= level <= highest:
            raise UsageError(f"--feature {name}={level} is not supported: this release has the levels {lowest} to {highest}")
    if release is not None and METADATA_VERSION_FEATURE in named:
        raise UsageError(f"Use --release-version instead of --feature {METADATA_VERSION_FEATURE}=X to avoid ambiguity.")
    version = named.get(METADATA_VERSION_FEATURE, METADATA_VERSION) if release is None else release_level(release)
    levels = within_support(levels_of_release(version) | named)  # Capped at what tinykraft implements.
    for name in levels:
        if (reason := unmet_dependency(name, levels)) is not None:
            raise UsageError(reason)
    return levels
