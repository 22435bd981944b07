"""`EventType`, and the registry of the types that this process has declared.

A declaration holds for its name, so it also applies where the name is given as a plain string, and on any topic.
"""

from collections.abc import Callable, Mapping, Sequence
from enum import Enum
from typing import TYPE_CHECKING, Any, Generic, Self, TypedDict, TypeVar, Unpack, overload

import msgspec

from servicekit.events import schemas
from servicekit.events.converters import Converter, converter_for, field_names
from servicekit.events.errors import BadEvent
from servicekit.events.new_event import NewEvent

if TYPE_CHECKING:
    import typing_extensions

    # The default lets a bare `Envelope` stand for an event of any type. Python's own TypeVar takes one only from 3.13 on.
    Data_co = typing_extensions.TypeVar("Data_co", covariant=True, default=Any)
else:
    Data_co = TypeVar("Data_co", covariant=True)

Upcaster = Callable[[Any], Any]
"""A function that takes the data of one version, as an instance of its class, and returns the data of the next version."""
DECLARED: dict[str, "EventType[Any]"] = {}


class Options(TypedDict, total=False):
    """The arguments of `NewEvent` that a declaration leaves open."""

    source: str | None
    aggregate: tuple[str, int] | None
    headers: Mapping[str, str | bytes] | None
    bare: bool


class EventType(str, Generic[Data_co]):
    """Declares an event, such as `EventType("order.placed", Placed, topic="orders", key="order_id")`.

    It is a `str`, and equal to its name. `data` is the class of the event's data: a `TypedDict`, a dataclass or a Pydantic model.
    `key` is the field whose value becomes the event's subject and the record's key.

    If the data has changed incompatibly, `older` has the classes of the earlier versions, from version 1 on. `upcasters` has a
    function for each of them, which converts its data to the next version.

    Raises TypeError if JSON cannot hold the data. Raises ValueError if the key is no field, an upcaster is missing, or the name
    is already declared differently.
    """

    topic: str
    key: str
    data_types: tuple[type, ...]  # One for each version, and the newest last.
    versions: range
    _upcasters: tuple[Upcaster, ...]
    _converters: tuple[Converter, ...]

    def __new__(
        cls,
        name: str,
        data: type[Data_co],
        *,
        topic: str,
        key: str,
        older: Sequence[type] = (),
        upcasters: Sequence[Upcaster] = (),
    ) -> Self:
        self = super().__new__(cls, name)
        self.topic, self.key, self.data_types, self._upcasters = topic, key, (*older, data), tuple(upcasters)
        self.versions = range(1, len(self.data_types) + 1)
        try:
            self._converters = tuple(map(converter_for, self.data_types))
        except TypeError as error:
            raise TypeError(f"the data of {name} cannot be declared: {error}") from error
        if key not in field_names(data):
            raise ValueError(f"the key of {name} must be a field of {_path_of(data)}, found {key!r}")
        if len(upcasters) != len(older) or not all(map(callable, upcasters)):
            raise ValueError(f"{name} needs one function in `upcasters` for each class in `older`")
        first = DECLARED.setdefault(str(name), self)
        if first._arguments() != self._arguments():
            raise ValueError(f"{name} is declared twice: with {first._summary()}, and with {self._summary()}; import the first")
        return self

    def __reduce__(self) -> tuple[type[str], tuple[str]]:
        """Let `copy` and `pickle` treat this as the plain name."""
        return str, (str(self),)

    def _arguments(self) -> tuple[object, ...]:
        return self.topic, self.key, self.data_types, self._upcasters

    def _summary(self) -> str:
        return f"{', '.join(map(_path_of, self.data_types))} on {self.topic!r} by {self.key!r}"

    @overload
    def event(self, data: Data_co, **options: Unpack[Options]) -> NewEvent: ...  # type: ignore[misc]  # It only reads `data`.

    @overload
    def event(self, data: object, *, dataversion: int, **options: Unpack[Options]) -> NewEvent: ...

    def event(self, data: object, *, dataversion: int | None = None, **options: Unpack[Options]) -> NewEvent:
        """Return the event to publish, with the declared topic and key. Raises BadEvent if the data has no key.

        The data is of the newest version, unless `dataversion` names an older one. `source`, `aggregate`, `headers` and `bare`
        are those of `NewEvent`.
        """
        version = self.versions[-1] if dataversion is None else dataversion
        return NewEvent(self, self._subject_of(version, data), data, dataversion=version, **options)

    def check_subject(self, subject: str, version: int, data: Any) -> None:
        """Raise BadEvent unless this is the subject that the data's key field gives."""
        expected = self._subject_of(version, data)
        if subject != expected:
            raise BadEvent("subject", f"the data's {self.key} {expected!r} is needed, found {subject!r}")

    def _subject_of(self, version: int, data: Any) -> str:
        """Return the value of the key field as text. Raises BadEvent if it is missing, or cannot be a key."""
        value = self._key_value(data) if version == self.versions[-1] else None
        if type(value) in (str, int) and value != "":
            return str(value)
        # The class may have to convert the value, rename it, or fill in a default.
        value = self._key_value(self.read(version, self.write(version, data)))
        text = value.value if isinstance(value, Enum) else value
        if text is None or text == "" or isinstance(text, dict | list | tuple | set | frozenset):
            raise BadEvent(f"data.{self.key}", f"the key needs a text, a number or a UUID, found {value!r}")
        return str(msgspec.to_builtins(text, enc_hook=str))

    def _key_value(self, data: Any) -> Any:
        if issubclass(self.data_types[-1], dict):
            return data.get(self.key) if isinstance(data, Mapping) else None
        return getattr(data, self.key, None) if isinstance(data, self.data_types[-1]) else None

    def write(self, version: int, data: Any) -> dict[str, Any]:
        """Check the data that a publisher gives, and return its JSON form. Raises BadEvent, which names the class."""
        converter, data_type = self._converter(version), self.data_types[version - 1]
        try:
            if not isinstance(data, Mapping) and data_type not in type(data).__mro__:  # `isinstance` refuses a TypedDict.
                raise BadEvent("data", f"version {version} needs a {data_type.__name__}, found {type(data).__name__}")
            return converter.write(data)
        except BadEvent as error:
            problem = str(error).removeprefix(f"{error.field}: ")
            raise BadEvent(error.field, problem, f"; the fields are declared by {_path_of(data_type)}") from error.__cause__

    def read(self, version: int, data: Any) -> Any:
        """Return data of this version as a new instance of the newest class. Unknown fields are ignored.

        Raises BadEvent if the data is invalid, or if an upcaster fails or returns invalid data. A consumer then sets the event
        aside as a dead letter, which can be replayed when the code is corrected.
        """
        data = self._converter(version).read(data)
        for next_version, upcaster in enumerate(self._upcasters[version - 1 :], start=version + 1):
            try:
                data = self._converter(next_version).read(self.write(next_version, upcaster(data)))
            except Exception as error:
                raise BadEvent("data", f"the upcaster to version {next_version} failed: {error!r}") from error
        return data

    def schema(self, version: int) -> schemas.Schema:
        """Return the JSON Schema of the data that a publisher may send in this version."""
        schema, data_type = schemas.inlined(self._converter(version).schema()), self.data_types[version - 1]
        heading = {"$schema": schemas.DIALECT, "title": f"The data of {self}, version {version}"}
        # A dataclass without a docstring gets its signature as one.
        if data_type.__doc__ and not data_type.__doc__.startswith(f"{data_type.__name__}("):
            heading["description"] = data_type.__doc__.strip().partition("\n")[0]
        # msgspec sorts the fields by name. Those with an alias are not found among the declared names, and come last.
        names = [name for name in dict.fromkeys([*field_names(data_type), *schema["properties"]]) if name in schema["properties"]]
        required = [name for name in names if name in schema.get("required", ())]
        fields = {"required": required, "properties": {name: schema["properties"][name] for name in names}}
        return heading | {"additionalProperties": False} | schema | heading | fields

    def _converter(self, version: int) -> Converter:
        if type(version) is not int or version not in self.versions:
            raise BadEvent("dataversion", f"{self} is declared up to version {self.versions[-1]}, found {version!r}")
        return self._converters[version - 1]


def _path_of(data_type: type) -> str:
    return f"{data_type.__module__}.{data_type.__qualname__}"
