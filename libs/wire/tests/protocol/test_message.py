"""Tests the classes that declarations of Kafka messages produce: class attributes, defaults, equality and constructor errors.

`flexible` names the versions with Kafka's compact encoding (KIP-482).
"""

import pytest
from tinykraft_wire.protocol.message import Record, Struct, factory
from tinykraft_wire.protocol.types import array, int32, string, struct


class Point(Struct):
    x: int = int32()
    y: int = int32(default=-1)


class Shape(Record, key=4, versions="2-5", flexible="4+"):
    """Something with every kind of default."""

    name: str | None = string(nullable="0+", default=None)
    points: list[Point] = array(Point)
    holes: list[Point] | None = array(Point, nullable="3+", default=None)
    faces: list[Point] | None = array(Point, nullable="3+")
    origin: Point = struct(Point)


def test_declaration_sets_key_versions_and_field_order() -> None:
    assert (Shape.API_KEY, Shape.VERSIONS, Shape.FLEXIBLE_FROM) == (4, (2, 5), 4)
    assert [Shape.is_flexible(version) for version in (3, 4, 5)] == [False, True, True]
    assert [field.name for field in Shape.FIELDS] == ["name", "points", "holes", "faces", "origin"]


def test_omitted_fields_get_their_defaults() -> None:
    shape = Shape()
    assert (shape.name, shape.points, shape.holes, shape.faces, shape.origin) == (None, [], None, [], Point(x=0, y=-1))


def test_nullable_array_can_be_set_to_none_explicitly() -> None:
    assert Shape(faces=None).faces is None


def test_lists_and_structs_are_never_shared() -> None:
    first, second = Shape(), Shape()
    first.points.append(Point())
    first.origin.x = 5
    assert second.faces is not None
    assert (second.points, second.faces, second.origin.x) == ([], [], 0)


def test_equality_and_repr_use_the_field_values() -> None:
    assert Point(x=1) == Point(x=1)
    assert Point(x=1) != Point(x=2)
    assert Point() != Shape()
    assert repr(Point(x=1)) == "Point(x=1, y=-1)"


def test_unknown_fields_positional_arguments_and_hashing_are_rejected() -> None:
    with pytest.raises(TypeError, match="z"):
        Point(z=1)
    with pytest.raises(AttributeError):
        Point().z = 1
    with pytest.raises(TypeError):
        Point(1, 2)
    with pytest.raises(TypeError):
        hash(Point())


def test_factory_creates_what_the_class_does() -> None:
    create = factory(Shape)
    assert create() == Shape()
    assert create(name="n", faces=None, origin=Point(x=1)) == Shape(name="n", faces=None, origin=Point(x=1))
    assert create().points is not create().points
    assert create().origin is not create().origin
