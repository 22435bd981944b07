"""Converts the data of an event between its declared class and its JSON form, which is made of dicts, lists and scalars.

msgspec does that for a `TypedDict` or a dataclass. Pydantic does it for whatever is or contains one of its models, and is
imported only then. The libraries validate, and this module turns their errors into a `BadEvent` that names the field (ADR 0172).
"""

import re
from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import is_dataclass
from typing import Any, Protocol

import msgspec
from django.utils.functional import Promise

from servicekit.events.errors import NOT_JSON, BadEvent, path_of_error
from servicekit.events.schemas import Schema, with_parts_changed

_PYDANTIC_VERSION_MIN = (2, 12)  # From this release on, a call can decide what happens to unknown fields.
_PYDANTIC_UNDECLARED = ("extra_forbidden", "unexpected_keyword_argument")  # The errors of a model and of a dataclass.
_MISSING_FIELD = re.compile(r"Object missing required field `(.*)`")
_UNDECLARED = "no such field is declared"


class Converter(Protocol):
    """Converts the data of one class."""

    def read(self, data: Any) -> Any:
        """Return a new instance for an instance or a JSON form. Unknown fields are ignored. Raises BadEvent."""

    def write(self, data: Any) -> dict[str, Any]:
        """Return the JSON form of an instance or a mapping. Raises BadEvent, also for an unknown field."""

    def schema(self) -> Schema:
        """Return the library's JSON Schema of the JSON form."""


def field_names(data_type: type) -> list[str]:
    """Return the names that a class and its bases annotate, in the order of their declaration."""
    return list({name: None for base in reversed(data_type.__mro__) for name in getattr(base, "__annotations__", ())})


def converter_for(data_type: Any) -> Converter:
    """Return the converter of a class. Raises TypeError if JSON cannot hold its fields."""
    if _is_pydantic(data_type):
        return _PydanticConverter(data_type)
    is_typed_dict = hasattr(data_type, "__required_keys__")  # This also recognizes that of `typing_extensions`.
    if not isinstance(data_type, type) or not (is_typed_dict or is_dataclass(data_type)):
        raise TypeError(f"a TypedDict, a dataclass or a Pydantic model is needed, found {data_type!r}")
    foreign_types: list[type] = []

    def note_foreign_type(found: type) -> Schema:
        foreign_types.append(found)
        return {"type": "object"}

    msgspec.json.schema(data_type, schema_hook=note_foreign_type)
    if any(map(_is_pydantic, foreign_types)):
        return _PydanticConverter(data_type)
    if foreign_types:
        raise TypeError(f"a field has the type {foreign_types[0]!r}, which JSON cannot hold")
    return _MsgspecConverter(data_type)


def _is_pydantic(data_type: type) -> bool:
    return hasattr(data_type, "__pydantic_validator__") or hasattr(data_type, "__get_pydantic_core_schema__")


class _MsgspecConverter:
    def __init__(self, data_type: type) -> None:
        self._type = data_type
        self._names = frozenset(field_names(data_type))

    def read(self, data: Any) -> Any:
        return self._validate(_json_form(data))

    def write(self, data: Any) -> dict[str, Any]:
        # msgspec trusts an instance of a dataclass, so it validates the JSON form, as a consumer will.
        given = _json_form(data)
        if isinstance(given, dict) and not self._names.issuperset(given):
            # A misspelt field is more telling than the one that it leaves missing.
            _refuse_undeclared(given, self._names, "data")
        written: dict[str, Any] = _json_form(self._validate(given))
        if written != given:
            for given_part, written_part, path in _nested_objects(given, written, "data"):
                _refuse_undeclared(given_part, written_part, path)
        return written

    def schema(self) -> Schema:
        return msgspec.json.schema(self._type)

    def _validate(self, data: Any) -> Any:
        try:
            return msgspec.convert(data, self._type, str_keys=True)
        except msgspec.ValidationError as error:
            raise _bad_event_of(error) from error
        except RecursionError as error:
            raise BadEvent("data", "it is nested too deeply") from error


def _bad_event_of(error: msgspec.ValidationError) -> BadEvent:
    """Translate a message such as "Expected `int`, got `str` - at `$.lines[0].count`". msgspec has the path only there."""
    problem, _, place = str(error).partition(" - at `")
    path = ["data", *re.findall(r"\w+", place.partition("$")[2])]
    if missing := _MISSING_FIELD.fullmatch(problem):
        return BadEvent(".".join([*path, missing[1]]), "the field is missing")
    return BadEvent(".".join(path), problem)


def _json_form(data: Any) -> Any:
    return _serialized(data, _to_builtins)


def _serialized(data: Any, serialize: Callable[[Any], Any]) -> Any:
    try:
        return serialize(data)
    except NOT_JSON as error:
        raise BadEvent(path_of_error(data, serialize, ("data",)), f"it cannot be written as JSON: {error}") from error


def _to_builtins(value: object) -> Any:
    return msgspec.to_builtins(value, str_keys=True, enc_hook=_plain_value)


def _plain_value(value: object) -> object:
    """Convert what the libraries do not know, such as Django's lazy translations and safe strings."""
    if isinstance(value, str | Promise):
        return str.__str__(str(value))  # `str()` alone returns a safe string as it is.
    if isinstance(value, Mapping):
        return dict(value)
    raise TypeError(f"found {type(value).__name__}")


def _nested_objects(given: Any, written: Any, path: str) -> Iterator[tuple[dict[str, Any], dict[str, Any], str]]:
    """Yield each JSON object before and after validation, with its path. msgspec drops unknown fields without a word."""
    if isinstance(given, dict) and isinstance(written, dict):
        yield given, written, path
        for name in given.keys() & written.keys():
            yield from _nested_objects(given[name], written[name], f"{path}.{name}")
    elif isinstance(given, list | tuple) and isinstance(written, list | tuple):
        for index, items in enumerate(zip(given, written, strict=False)):
            yield from _nested_objects(*items, f"{path}.{index}")


def _refuse_undeclared(given: Collection[str], declared: Collection[str], path: str) -> None:
    for name in given:
        if name not in declared:
            raise BadEvent(f"{path}.{name}", _UNDECLARED)


class _PydanticConverter:
    """The JSON form has the fields under their aliases."""

    def __init__(self, data_type: type) -> None:
        import pydantic  # noqa: PLC0415 - Only a project that has models needs it.

        if tuple(map(int, pydantic.VERSION.split(".")[:2])) < _PYDANTIC_VERSION_MIN:
            raise TypeError(f"Pydantic 2.12 or newer is needed, found {pydantic.VERSION}")
        self._type = data_type
        self._adapter: pydantic.TypeAdapter[Any] = pydantic.TypeAdapter(data_type)
        self._keeps_unknown = getattr(data_type, "model_config", {}).get("extra") == "allow"

    def read(self, data: Any) -> Any:
        text = self._json(data)
        try:
            return self._validate(text, extra=None)
        except BadEvent:
            # A model may forbid unknown fields to catch misspellings. A consumer must still accept those of a newer publisher.
            return self._validate(text, extra="ignore")

    def write(self, data: Any) -> dict[str, Any]:
        # Even an instance is validated: it may have been changed, or have an alias under which it cannot be read again.
        given = self._json(data)
        try:
            written = self._json(self._validate(given, extra=None))
        except BadEvent:
            self._refuse_undeclared(given)  # A misspelt field is more telling than the one that it leaves missing.
            raise
        form: dict[str, Any] = msgspec.json.decode(written)
        if form != msgspec.json.decode(given):
            self._refuse_undeclared(given)
        return form

    def _refuse_undeclared(self, text: bytes) -> None:
        if not self._keeps_unknown:
            self._validate(text, extra="forbid")

    def schema(self) -> Schema:
        return _without_computed_fields(self._adapter.json_schema(by_alias=True, mode="serialization"))

    def _json(self, data: Any) -> Any:
        return _serialized(data, self._dump)

    def _dump(self, value: Any) -> bytes:
        import pydantic_core  # noqa: PLC0415

        if self._type in type(value).__mro__:  # `isinstance` refuses a TypedDict.
            return self._adapter.dump_json(value, by_alias=True, round_trip=True, warnings=False, fallback=_plain_value)
        return pydantic_core.to_json(value, by_alias=True, round_trip=True, fallback=_plain_value)

    def _validate(self, text: bytes, extra: Any) -> Any:
        import pydantic  # noqa: PLC0415

        try:
            # Only from JSON does a strict model take a text for a time, a decimal or a UUID.
            return self._adapter.validate_json(text, extra=extra, by_alias=True, by_name=True)
        except pydantic.ValidationError as error:
            found = min(error.errors(), key=lambda found: found["type"] not in _PYDANTIC_UNDECLARED)
            problem = _UNDECLARED if found["type"] in _PYDANTIC_UNDECLARED else found["msg"]
            raise BadEvent(".".join(map(str, ["data", *found["loc"]])), problem) from error


def _without_computed_fields(schema: Schema) -> Schema:
    """A computed field is not sent, because the consumer's model computes it. Pydantic marks it as read-only."""
    schema = with_parts_changed(schema, _without_computed_fields)
    if "properties" in schema:
        schema["properties"] = {name: rules for name, rules in schema["properties"].items() if not rules.get("readOnly")}
        schema["required"] = [name for name in schema.get("required", ()) if name in schema["properties"]]
    return schema
