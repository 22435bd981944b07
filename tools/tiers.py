"""A pytest plugin that assigns each test to a tier (quick, ci, full or soak) and deselects those above `--tier`.

A test's tier is that of its closest mark, or else that of its suite. A quick test that needs more than Python moves to the next
tier. Only the soak tier uses random seeds and a random order.
"""

import gc
import os
from pathlib import Path

import pytest
from hypothesis import HealthCheck, settings
from suites import FULL, QUICK, SOAK, SUITES, TIERS, Suite

# Fixtures that need Java, PostgreSQL or a browser. A parameter counts too: `database` and `target` choose a fixture by it.
NEEDS_MORE = frozenset({"kafka_jars", "apache_kafka", "apache_kafka_board", "postgresql_url", "postgresql", "chromium", "minio"})
# If no collected test is in the chosen tier: the first tier that has one.
LOWEST_TIER = pytest.StashKey[str]()
UNLISTED = Suite("unlisted", "unit", ".")  # Gives the default tiers to a file outside all suites.


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--tier", choices=TIERS, default=FULL, help="run the tests of this tier and of those before it")


@pytest.hookimpl(tryfirst=True)  # before pytest-randomly and Hypothesis draw their seeds
def pytest_configure(config: pytest.Config) -> None:
    is_random, seed = config.option.tier == SOAK, int(os.environ.get("BOARD_SEED") or 0)
    if is_random and getattr(config.option, "hypothesis_seed", None) is None:
        config.option.hypothesis_seed = seed
    if getattr(config.option, "randomly_seed", None) == "default":
        config.option.randomly_seed = seed
        config.option.randomly_reorganize &= is_random
    # No limits on time: a slow machine is no failure, and a suite in the background may get no CPU for a while.
    settings.register_profile("board", deadline=None, suppress_health_check=[HealthCheck.too_slow], derandomize=not is_random)
    settings.load_profile("board")


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """In the quick tier, skip the files of slower suites that have no `quick` mark, because importing them is slow."""
    if config.option.tier == QUICK and collection_path.match("test_*.py") and suite_of(collection_path, config).tier != QUICK:
        return "mark.quick" not in collection_path.read_text("utf-8") or None
    return None


@pytest.hookimpl(tryfirst=True)  # before `-m` selects
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    wanted = TIERS[: TIERS.index(config.option.tier) + 1]
    kept, deselected = list[pytest.Item](), list[pytest.Item]()
    for item in items:
        (kept if tier_of(item) in wanted else deselected).append(item)
    items[:] = kept
    config.hook.pytest_deselected(items=deselected)
    if deselected and not kept:
        config.stash[LOWEST_TIER] = min(map(tier_of, deselected), key=TIERS.index)


def pytest_report_collectionfinish(config: pytest.Config) -> list[str]:
    tier = config.stash.get(LOWEST_TIER, None)
    return [f"these tests are in a later tier; add --tier={tier}"] if tier else []


def pytest_collection_finish() -> None:
    gc.freeze()  # Otherwise every full garbage collection would traverse all modules and tests again.


def tier_of(item: pytest.Item) -> str:
    # From the module to the function, and last the mark of a parameter.
    marked = [mark.name for node in item.listchain() for mark in node.own_markers if mark.name in TIERS]
    suite = suite_of(item.path, item.config)
    tier = marked[-1] if marked else suite.tier
    if hasattr(item, "callspec") and item.callspec.params.get("database") == "postgresql":
        tier = max(tier, suite.postgresql_tier, key=TIERS.index)
    if tier == QUICK and needs_more_than_python(item):
        return TIERS[TIERS.index(QUICK) + 1]
    return tier


def suite_of(path: Path, config: pytest.Config) -> Suite:
    """Return the first suite of the directory that has this file."""
    return next((suite for suite in SUITES if path.is_relative_to(config.rootpath / suite.path)), UNLISTED)


def needs_more_than_python(item: pytest.Item) -> bool:
    if not isinstance(item, pytest.Function):
        return False
    parameters = item.callspec.params if hasattr(item, "callspec") else {}
    chosen = [value for name, value in parameters.items() if name in {"database", "target", "board"} and isinstance(value, str)]
    return not NEEDS_MORE.isdisjoint([*item.fixturenames, *chosen])
