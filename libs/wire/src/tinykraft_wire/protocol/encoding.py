"""Generates the Python function that encodes one version of a Kafka message or struct, from its declared fields.

In the generated code, `parts` is the list of output buffers and `out` the last of them, and nested structs are inlined.
`source.add(indent, code, label)` appends a line, with the field name for errors, and `source.name` makes an object a global of
that code. A field's `kind` is a type's name or a struct class. `flexible` versions (KIP-482) have varint lengths, and tagged
fields at the end.
"""

import struct
from typing import Any

from tinykraft_wire.protocol.codegen import FIXED, STRING_BYTES_MAX, Source, fixed_struct
from tinykraft_wire.protocol.message import Struct
from tinykraft_wire.protocol.types import NEVER, Field

_built: dict[tuple[type[Struct], int, bool], Any] = {}


def build_encoder(cls: type[Struct], version: int, flexible: bool) -> Any:
    """Return the cached encoder ``function(instance, parts)`` for this version."""
    key = (cls, version, flexible)
    if key not in _built:
        source = Source(cls, version, "encode")
        source.add(0, "def function(o, parts):")
        source.add(1, "out = parts[-1]")
        _Encoder(source, cls, version, flexible, "o").emit(1)
        _built[key] = source.compile()
    return _built[key]


def holds_records(kind: Any) -> bool:
    """Return whether a type contains record batches, which start a new output buffer."""
    if isinstance(kind, str):
        return kind == "records"
    return any(holds_records(field.element if field.kind == "array" else field.kind) for field in kind.FIELDS)


class _Encoder:
    """Emits the code that writes the struct that `expression` gives."""

    def __init__(self, source: Source, cls: type[Struct], version: int, flexible: bool, expression: str) -> None:
        self.source = source
        self.cls = cls
        self.version = version
        self.flexible = flexible
        self.expression = expression

    def emit(self, indent: int) -> None:
        for field in self.cls.FIELDS:
            if self.version not in field.versions and not field.ignorable:  # only an ignorable value may be dropped silently
                self._refuse_if_set(indent, field)
        present = [f for f in self.cls.FIELDS if self.version in f.versions]
        self._untagged(indent, [f for f in present if f.tag is None])
        if self.flexible:
            self._tagged(indent, [f for f in present if f.tag is not None])

    def _of(self, field: Field) -> str:
        """Return the expression for a field's value."""
        return f"{self.expression}.{field.name}"

    def _label(self, field: Field) -> str:
        return f"{self.cls.__name__}.{field.name}"

    def _differs(self, field: Field, value: str) -> str:
        """Return an expression that tests whether `value` differs from the field's default. Structs are compared inline."""
        if isinstance(field.kind, str) or field.nullable is not NEVER:  # anything but a struct that cannot be null
            default = self.source.constant(field.default_value())
            # Comparing UUIDs calls Python code, which a test of identity saves.
            return f"({value} is not {default} and {value} != {default})" if field.kind == "uuid" else f"{value} != {default}"
        return "(" + " or ".join(self._differs(inner, f"{value}.{inner.name}") for inner in field.kind.FIELDS) + ")"

    def _refuse_if_set(self, indent: int, field: Field) -> None:
        """Emit a check that raises if a field that this version lacks is set. An array that is None also counts as unset."""
        value, label = self._of(field), self._label(field)
        is_set = self._differs(field, value) + (f" and {value} is not None" if field.kind == "array" else "")
        self.source.add(indent, f"if {is_set}: refuse_field({label!r}, {self.version})", label)

    def _untagged(self, indent: int, fields: list[Field]) -> None:
        """Emit writes of the fields in order. Adjacent fixed-size fields share one `struct.pack`."""
        index = 0
        while index < len(fields):
            fixed_fields = []
            while index < len(fields) and fields[index].kind in FIXED:
                fixed_fields.append(fields[index])
                index += 1
            if fixed_fields:
                values = ", ".join(self._fixed_value(field.kind, self._of(field)) for field in fixed_fields)
                pack = self.source.name(fixed_struct(fixed_fields).pack, "pack")
                self.source.add(indent, f"out += {pack}({values})", self._label(fixed_fields[0]))
            if index < len(fields):
                self._value(indent, fields[index], self._of(fields[index]))
                index += 1

    @staticmethod
    def _fixed_value(kind: str, value: str) -> str:
        return f"{value}.bytes" if kind == "uuid" else value

    def _value(self, indent: int, field: Field, value: str) -> None:
        label, source = self._label(field), self.source
        nullable = self.version in field.nullable
        if field.kind in FIXED:
            pack = source.name(fixed_struct([field]).pack, "pack")
            source.add(indent, f"out += {pack}({self._fixed_value(field.kind, value)})", label)
        elif field.kind == "array":
            self._array(indent, field, value)
        elif isinstance(field.kind, str):
            self._length_prefixed(indent, field.kind, nullable, value, label)
        else:
            if nullable:
                # A byte precedes a nullable struct: 1 if it is present. Null is 0 in a tagged field, and -1 (255) elsewhere.
                source.add(indent, f"if {value} is None: out.append({255 if field.tag is None else 0})", label)
                source.add(indent, "else:", label)
                indent += 1
                source.add(indent, "out.append(1)", label)
            _Encoder(source, field.kind, self.version, self.flexible, value).emit(indent)

    def _length(self, indent: int, kind: str, length: str, label: str) -> None:
        source = self.source
        if self.flexible:
            source.add(indent, f"if {length} < 127: out.append({length} + 1)", label)  # a varint of length + 1; 0 is null
            if kind == "string":
                source.add(indent, f"elif {length} > {STRING_BYTES_MAX}: refuse_text({label!r}, {length})", label)
            source.add(indent, f"else: write_uvarint(out, {length} + 1)", label)
        else:
            code = "int16" if kind == "string" else "int32"
            pack = source.name(struct.Struct(">" + FIXED[code][0]).pack, "pack")
            source.add(indent, f"out += {pack}({length})", label)

    def _null(self, indent: int, kind: str, label: str) -> None:
        literal = b"\0" if self.flexible else (b"\xff\xff" if kind == "string" else b"\xff\xff\xff\xff")  # the length -1
        self.source.add(indent, f"out += {literal!r}", label)

    def _length_prefixed(self, indent: int, kind: str, nullable: bool, value: str, label: str) -> None:
        source = self.source
        if nullable or kind == "records":
            source.add(indent, f"if {value} is None:", label)
            self._null(indent + 1, kind, label)
            source.add(indent, "else:", label)
            indent += 1
        if kind == "records":
            self._records(indent, value, label)
            return
        data, length = source.temporary("data"), source.temporary("n")
        source.add(indent, f"{data} = {value}.encode()" if kind == "string" else f"{data} = {value}", label)
        source.add(indent, f"{length} = len({data})", label)
        self._length(indent, kind, length, label)
        source.add(indent, f"out += {data}", label)

    def _records(self, indent: int, value: str, label: str) -> None:
        """Emit a write of record batches. They become buffers of their own, so that they are not copied."""
        source, length = self.source, self.source.temporary("n")
        source.add(indent, f"if isinstance({value}, {source.constant((list, tuple))}):", label)
        source.add(indent + 1, f"{length} = sum(map(len, {value}))", label)
        self._length(indent + 1, "records", length, label)
        source.add(indent + 1, f"parts.extend({value})", label)
        source.add(indent, "else:", label)
        source.add(indent + 1, f"{length} = len({value})", label)
        self._length(indent + 1, "records", length, label)
        source.add(indent + 1, f"parts.append({value})", label)
        source.add(indent, "out = bytearray()", label)
        source.add(indent, "parts.append(out)", label)

    def _array(self, indent: int, field: Field, value: str) -> None:
        source, label, element = self.source, self._label(field), field.element
        if self.version in field.nullable:
            source.add(indent, f"if {value} is None:", label)
            self._null(indent + 1, "array", label)
            source.add(indent, "else:", label)
            indent += 1
        length, item = source.temporary("n"), source.temporary("item")
        source.add(indent, f"{length} = len({value})", label)
        self._length(indent, "array", length, label)
        if element in FIXED and element != "uuid":
            pack = source.name(struct.pack, "pack")
            source.add(indent, f"out += {pack}('>%d{FIXED[element][0]}' % {length}, *{value})", label)
            return
        source.add(indent, f"for {item} in {value}:", label)
        if element == "uuid":
            source.add(indent + 1, f"out += {item}.bytes", label)
        elif isinstance(element, str):
            self._length_prefixed(indent + 1, element, nullable=False, value=item, label=label)
        else:
            _Encoder(source, element, self.version, self.flexible, item).emit(indent + 1)

    def _tagged(self, indent: int, fields: list[Field]) -> None:
        """Emit writes of the tagged fields that differ from their defaults, in the order of their tags."""
        source = self.source
        count_at, outer = source.temporary("count_at"), source.temporary("outer")
        if fields:
            source.add(indent, f"{count_at} = len(out)")
        # No message declares a tag above 127, so the count of tagged fields and each tag take one byte.
        source.add(indent, "out.append(0)")
        for field in sorted(fields, key=lambda field: field.tag or 0):
            assert not holds_records(field.element or field.kind), "a tagged field must fit into one buffer"
            label = self._label(field)
            source.add(indent, f"if {self._differs(field, self._of(field))}:", label)
            source.add(indent + 1, f"out[{count_at}] += 1", label)
            source.add(indent + 1, f"out.append({field.tag})", label)
            # The field is encoded into a buffer of its own, because its size must precede it.
            source.add(indent + 1, f"{outer}, out = out, bytearray()", label)
            self._value(indent + 1, field, self._of(field))
            source.add(indent + 1, f"write_uvarint({outer}, len(out))", label)
            source.add(indent + 1, f"{outer} += out", label)
            source.add(indent + 1, f"out = {outer}", label)
