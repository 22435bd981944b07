"""Real brokers for tests: `BrokerThread` runs in this process, `BrokerProcess` in its own, and `Cluster` starts several.

On all three, `client()` returns `ClientSettings` for a Kafka client, `faults()` injects errors (`Faults`), and `security=` turns
on TLS, SASL and ACLs (`Security`). Each class is imported on first use. The pytest fixtures are in `pytest_tinykraft`.
"""

import importlib
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from tinykraft.testing.clients import ClientSettings
    from tinykraft.testing.cluster import Cluster
    from tinykraft.testing.faults.control import Faults
    from tinykraft.testing.process import BrokerProcess
    from tinykraft.testing.security import Security
    from tinykraft.testing.thread import BrokerThread

__all__ = ["BrokerProcess", "BrokerThread", "ClientSettings", "Cluster", "Faults", "Security"]
_MODULES = {
    "BrokerProcess": "process",
    "BrokerThread": "thread",
    "Cluster": "cluster",
    "Faults": "faults.control",
    "ClientSettings": "clients",
    "Security": "security",
}


def __getattr__(name: str) -> object:
    if name not in _MODULES:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    return getattr(importlib.import_module(f"{__name__}.{_MODULES[name]}"), name)
