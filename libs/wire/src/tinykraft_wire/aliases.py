"""Keeps former import paths working after a module or a name has moved (docs/upgrading.md).

Each distribution has one table of aliases, in its module `_aliases`, and its package passes that table to `install`. This module
is part of `tinykraft_wire` because every other distribution already carries that package. A table has four kinds of rows:

    "shop.basket": "shop.cart"                  a module, or a package with everything in it
    "shop.basket:Total": "shop.prices:Sum"      a name in a module
    "shop.cart:Cart.put": "add"                 a method or an attribute; the key names the class where it is defined today
    "shop.cart:Cart.add(thing)": "item"         a parameter; the key names the function as it is called today

A former path gives the same object as the current one, so `isinstance` and `except` work with either. A renamed method can be
called by its former name, but overriding that name has no effect. So a method that subclasses are meant to override keeps its
name. A renamed field of a dataclass needs two rows: one for the attribute, and one for the parameter of `__init__`.
"""

import importlib
import importlib.util
import sys
from collections.abc import Callable, Mapping, Sequence
from functools import reduce, wraps
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from types import CodeType, ModuleType
from typing import Any


def install(table: Mapping[str, str]) -> None:
    """Make the former paths in this table importable. A module is imported only when somebody asks for it."""
    modules = {old: new for old, new in table.items() if ":" not in old}
    _FINDER.modules |= modules
    # If a package moved too, `from old_package import old_module` looks for "new_package.old_module". Add that alias as well.
    for old, new in modules.items():
        package, _, name = old.rpartition(".")
        if package and (under_current_name := f"{_FINDER.current_name(package)}.{name}") != new:
            _FINDER.modules.setdefault(under_current_name, new)
    for old, new in table.items():
        module, _, name = old.partition(":")
        if name:
            _FINDER.names.setdefault(_FINDER.current_name(module), {})[name] = new
    for module in _FINDER.names.keys() & sys.modules.keys():
        _add_former_names(sys.modules[module])
    if _FINDER not in sys.meta_path:
        sys.meta_path.insert(0, _FINDER)


class _AliasFinder:
    """The import hook (PEP 451) that serves the tables of all distributions.

    It has no base class from `importlib.abc`, whose import would slow down the start of every program.
    """

    def __init__(self) -> None:
        # Maps the former name of a module to its current one.
        self.modules: dict[str, str] = {}
        # Maps the current name of a module to the rows for the names in it.
        self.names: dict[str, dict[str, str]] = {}

    def current_name(self, module: str) -> str:
        """Apply the row of the module itself, or else that of the nearest package around it."""
        prefix = module
        while prefix and prefix not in self.modules:
            prefix = prefix.rpartition(".")[0]
        return self.modules[prefix] + module.removeprefix(prefix) if prefix else module

    def find_spec(self, fullname: str, path: Sequence[str] | None, target: ModuleType | None = None) -> ModuleSpec | None:
        current = self.current_name(fullname)
        if current != fullname:
            real = importlib.util.find_spec(current)
            if real is None:
                return None
            alias = ModuleSpec(fullname, _AliasLoader(real), origin=real.origin)
            alias.submodule_search_locations = real.submodule_search_locations
            return alias
        spec = PathFinder.find_spec(fullname, path) if fullname in self.names else None
        if spec is not None and isinstance(spec.loader, SourceFileLoader):
            spec.loader = _LoaderWithFormerNames(fullname, spec.loader.path)
        return spec


class _AliasLoader(SourceFileLoader):
    """Registers the current module under its former name, so that its code does not run a second time."""

    def __init__(self, real: ModuleSpec) -> None:
        super().__init__(real.name, real.origin or "")

    def exec_module(self, module: ModuleType) -> None:
        sys.modules[module.__name__] = importlib.import_module(self.name)

    def get_code(self, fullname: str) -> CodeType | None:
        """Return the code that `python -m FORMER_NAME` runs."""
        return super().get_code(self.name)


class _LoaderWithFormerNames(SourceFileLoader):
    """Loads a module as usual, and then adds its former names."""

    def exec_module(self, module: ModuleType) -> None:
        super().exec_module(module)
        _add_former_names(module)


class _FormerAttribute:
    """A descriptor that forwards reads and writes to the current name of a method or an attribute."""

    def __init__(self, current: str) -> None:
        self._current = current

    def __get__(self, instance: object, owner: type) -> Any:
        return getattr(owner if instance is None else instance, self._current)

    def __set__(self, instance: object, value: Any) -> None:
        setattr(instance, self._current, value)


class _FormerName:
    """A descriptor that forwards every access to a module's former name, so that a program can also set or patch that name.

    It must be a data descriptor: pytest's `monkeypatch` restores only those by assignment, and would otherwise delete the name.
    """

    def __init__(self, current: str) -> None:
        self._current = current

    def __get__(self, module: ModuleType | None, owner: type) -> Any:
        return self if module is None else getattr(*self._current_place())

    def __set__(self, module: ModuleType, value: Any) -> None:
        setattr(*self._current_place(), value)

    def __delete__(self, module: ModuleType) -> None:
        delattr(*self._current_place())

    def _current_place(self) -> tuple[object, str]:
        """Return the owner of the name and its name there. The import is lazy, because the owner may import this module."""
        module, _, path = self._current.partition(":")
        *owners, current = path.split(".")
        return reduce(getattr, owners, importlib.import_module(module)), current


class _ModuleWithFormerNames(ModuleType):
    """The base of the class that each module with former names gets, since only a class can hold descriptors."""

    def __dir__(self) -> list[str]:
        return [*vars(self), *(name for name in _FINDER.names[self.__name__] if name.isidentifier())]


def _add_former_names(module: ModuleType) -> None:
    rows = _FINDER.names[module.__name__]
    # The class serves the "module:name" rows, and the loop below the other kinds.
    former_names = {old: _FormerName(new) for old, new in rows.items() if old.isidentifier()}
    module.__class__ = type("module", (_ModuleWithFormerNames,), former_names)
    for old, new in rows.items():
        path, _, parameter = old.removesuffix(")").partition("(")
        name, _, attribute = path.partition(".")
        if name not in vars(module):
            continue
        if parameter:
            owner = vars(module)[name] if attribute else module
            _add_former_parameter(owner, attribute or name, parameter, new)
        elif attribute:
            setattr(vars(module)[name], attribute, _FormerAttribute(new))


def _add_former_parameter(owner: object, function_name: str, former: str, current: str) -> None:
    """Replace a function of a module or a class by a wrapper that also accepts the former keyword."""
    defined = vars(owner)[function_name]
    is_decorated = isinstance(defined, classmethod | staticmethod)
    function: Callable[..., Any] = defined.__func__ if is_decorated else defined

    @wraps(function)
    def wrapper(*args: Any, **kwargs: Any) -> Any:
        if former in kwargs and current not in kwargs:
            kwargs[current] = kwargs.pop(former)
        return function(*args, **kwargs)

    setattr(owner, function_name, type(defined)(wrapper) if is_decorated else wrapper)


_FINDER = _AliasFinder()
