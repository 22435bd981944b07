"""Replaces what must differ between two brokers, or between two runs, by symbols, and the symbols in requests by real values.

`~orders` is a name that belongs to one sequence: `~` stands for a prefix that no other run has. `<id of ~orders>` is that topic's
id, `<producer_id 7>` is the id that the answer to step 7 gave out, and `<now>` is any time near the present.
"""

import re
import time
from typing import Any

from differential.messages import Values, leaves
from differential.target import fresh_prefix
from tinykraft_wire.protocol.types import ZERO_UUID

# The fields at the top of a response that give out an id, with the values that are no id.
GIVEN_OUT = {"producer_id": -1, "member_id": "", "session_id": 0, "broker_epoch": -1, "client_instance_id": str(ZERO_UUID)}
FOREIGN = re.compile(r"d[0-9a-f]{8}-|__(consumer_offsets|transaction_state|share_group_state)$")
RANDOM_UUID = re.compile(r"[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[0-9a-f]{4}-[0-9a-f]{12}")
HOUR_MS = 3_600_000


class Unbound(Exception):
    """A request uses an id that no earlier step was given."""


class Symbols:
    """The symbols of one sequence on one target."""

    def __init__(self, shared: Values) -> None:
        self.prefix = fresh_prefix()
        self._real: Values = {}
        self._symbol: dict[Any, str] = {}
        for symbol, real in shared.items():
            self._bind(symbol, real)

    def __contains__(self, symbol: str) -> bool:
        return symbol in self._real

    def resolved(self, value: Any) -> Any:
        if isinstance(value, dict):
            return {name: self.resolved(part) for name, part in value.items()}
        if isinstance(value, list):
            return [self.resolved(element) for element in value]
        if isinstance(value, str) and value.startswith("<"):
            if value not in self._real:
                raise Unbound(value)
            return self._real[value]
        return value.replace("~", self.prefix) if isinstance(value, str) else value

    def learn_topic(self, name: str, topic_id: str) -> None:
        if name.startswith(self.prefix) and topic_id not in self._symbol:
            symbol = f"<id of {name.replace(self.prefix, '~')}>"
            if symbol in self._real:
                self._bind(symbol.replace("<id", "<old id"), self._real[symbol])
            self._bind(symbol, topic_id)

    def abstracted(self, answer: Values, request: Values, number: int) -> Values:
        """Return the answer to step `number` with symbols, and without messages and the things of other sequences."""
        sent = [value for _, value in leaves(request)]
        for name in GIVEN_OUT.keys() & answer.keys():
            real = answer[name]
            is_chosen_by_client = isinstance(real, str) and real in sent
            if real not in (None, GIVEN_OUT[name]) and _key(name, real) not in self._symbol and not is_chosen_by_client:
                self._bind(f"<{name} {number}>", real, name)
        return self._abstracted("", answer)

    def _bind(self, symbol: str, real: Any, field: str = "") -> None:
        self._real[symbol], self._symbol[_key(field, real)] = real, symbol

    def _abstracted(self, field: str, value: Any) -> Any:
        if isinstance(value, dict):
            return {name: self._abstracted(name, part) for name, part in value.items() if not _is_wording(name)}
        if isinstance(value, list):
            return [self._abstracted(field, element) for element in value if not self._is_foreign(element)]
        if symbol := self._symbol.get(_key(field, value)):
            return symbol
        if isinstance(value, str):
            return RANDOM_UUID.sub("<uuid>", value.replace(self.prefix, "~"))
        return "<now>" if isinstance(value, int) and abs(value - time.time() * 1000) < HOUR_MS else value

    def _is_foreign(self, element: Any) -> bool:
        if not isinstance(element, dict):
            return False
        names = [*element.values(), *(part["entity_name"] for part in element.get("entity") or ())]
        return any(isinstance(name, str) and FOREIGN.match(name) and not name.startswith(self.prefix) for name in names)


def _key(field: str, real: Any) -> Any:
    """A random text is an id in whatever field it appears. A number is one only in fields of the same name."""
    return real if isinstance(real, str) else (field, real)


def _is_wording(field: str) -> bool:
    return field.endswith("error_message") or field == "documentation"
