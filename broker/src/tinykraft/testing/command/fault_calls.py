"""The HTTP endpoints of `tinykraft test-cluster` that make brokers fail or delay client requests, and list those requests."""

import itertools
import threading
from collections.abc import Callable
from functools import wraps
from typing import Any

from tinykraft.testing.command.routing import Routes
from tinykraft.testing.faults.control import WAIT_TIMEOUT_S, Fault, Faults

FAULTS_MAX = 1000
Filter = str | None


class FaultCalls:
    """Exposes an open `Faults` over HTTP, and gives each injected `Fault` an id by which later calls refer to it."""

    def __init__(self, faults: Faults) -> None:
        self._faults = faults
        self._by_id: dict[int, Fault] = {}
        self._ids = itertools.count(1)
        self._lock = threading.RLock()

    def routes(self) -> Routes:
        return {
            "POST /faults/fail": self._with_id(self._faults.fail),
            "POST /faults/delay": self._with_id(self._faults.delay),
            "POST /faults/disconnect": self._with_id(self._faults.disconnect),
            "POST /faults/rebalance": self._with_id(self._faults.rebalance),
            "GET /faults/{fault_id}": self._describe,
            "POST /faults/{fault_id}/wait": self._wait,
            "DELETE /faults/{fault_id}": self._clear,
            "DELETE /faults": self._clear_all,
            "GET /requests": self._requests,
            "DELETE /requests": self.forget_requests,
        }

    def forget_faults(self) -> None:
        with self._lock:
            self._clear_all()
            self._by_id.clear()

    def forget_requests(self) -> None:
        self._faults.forget_requests()

    def _with_id(self, inject: Callable[..., Fault]) -> Callable[..., dict[str, int]]:
        """Wrap a method of `Faults` as an endpoint. `wraps` keeps its signature, which defines the HTTP request's fields."""

        @wraps(inject)
        def call(**fields: Any) -> dict[str, int]:
            with self._lock:
                if len(self._by_id) >= FAULTS_MAX:
                    raise RuntimeError(f"{FAULTS_MAX} faults have been injected; POST /reset forgets them")
                fault, fault_id = inject(**fields), next(self._ids)
                self._by_id[fault_id] = fault
                return self._describe(fault_id)

        return call

    def _find(self, fault_id: int) -> Fault:
        if (fault := self._by_id.get(fault_id)) is None:
            raise LookupError(f"there is no fault {fault_id}; use an id that was returned since the last reset")
        return fault

    def _describe(self, fault_id: int) -> dict[str, int]:
        return {"id": fault_id, "hits": self._find(fault_id).hits}  # hits: how many requests the fault has affected

    def _wait(self, fault_id: int, timeout_s: float = WAIT_TIMEOUT_S) -> dict[str, int]:
        self._find(fault_id).wait(timeout_s)
        return self._describe(fault_id)

    def _clear(self, fault_id: int) -> dict[str, int]:
        self._find(fault_id).clear()
        return self._describe(fault_id)

    def _clear_all(self) -> None:
        with self._lock:
            for fault in self._by_id.values():
                fault.clear()

    def _requests(
        self, api: Filter = None, topic: Filter = None, group: Filter = None, client_id: Filter = None
    ) -> dict[str, object]:
        found = self._faults.requests(api, topic=topic, group=group, client_id=client_id)
        return {"count": len(found), "requests": [vars(request) for request in found]}
