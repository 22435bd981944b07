"""Names the versions and the fields of requests, such as `Fetch v12` and `Fetch topics.topic`, and says which a step uses."""

from differential.messages import APIS, Values, completed, fields, inner
from differential.session import Step
from tinykraft_wire.protocol.message import Struct


def covered(step: Step) -> set[str]:
    """Return the step's version, and the fields that it sets to something other than their default."""
    if step.via == "alice":  # Her requests are often denied before their fields are read.
        return set()
    return {f"{step.api} v{step.version}", *_set_fields(APIS[step.api].request, step.values, step.version, f"{step.api} ")}


def _set_fields(cls: type[Struct], values: Values, version: int, prefix: str) -> set[str]:
    found, defaults = set(), completed(cls, {}, version)
    for field in fields(cls, version):
        if (value := values.get(field.name, defaults[field.name])) != defaults[field.name]:
            found.add(prefix + field.name)
            for part in value if isinstance(value, list) else [value]:
                if isinstance(part, dict):
                    found |= _set_fields(inner(field), part, version, f"{prefix}{field.name}.")
    return found


def declared() -> set[str]:
    """Return all that `covered` could return for the APIs that the broker serves."""
    versions = [(api, version) for api in APIS.values() for version in range(api.first, api.last + 1)]
    return {name for api, v in versions for name in (f"{api.title} v{v}", *_all_fields(api.request, v, f"{api.title} "))}


def _all_fields(cls: type[Struct], version: int, prefix: str) -> set[str]:
    found = set()
    for field in fields(cls, version):
        found.add(prefix + field.name)
        if not isinstance(inner(field), str):
            found |= _all_fields(inner(field), version, f"{prefix}{field.name}.")
    return found
