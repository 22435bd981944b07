"""Verifies from our brokers' logs which form of the record loop they run, because one is many times slower than the other."""

from pathlib import Path

from tinykraft.log import walk_loader

from bench.harness.brokers import Broker, OurBroker, OurCluster

COMPILED = "compiled"
INTERPRETED = "interpreted"
# The form that this installation has. The description of each run names it.
INSTALLED_FORM = COMPILED if walk_loader.IS_COMPILED else INTERPRETED


def verify_form(broker: Broker, form: str = INSTALLED_FORM) -> None:
    """Raise RuntimeError unless each of our running brokers has logged this form. Other sides have nothing to verify."""
    if broker.name != OurBroker.name:
        return
    for path in _log_paths(broker):
        if f"the record loop is {form}" not in path.read_text("utf-8"):
            raise RuntimeError(f"the broker has not logged that the record loop is {form}; is TINYKRAFT_COMPILED set?")


def _log_paths(broker: Broker) -> list[Path]:
    if isinstance(broker, OurBroker):
        return [broker.directory / "log"]
    cluster = broker.cluster if isinstance(broker, OurCluster) else broker.nodes
    return [process.log_path for process in cluster.brokers.values()]
