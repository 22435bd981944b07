"""Joins the services' OpenAPI documents into one, with the paths at which the board's address serves their public routes.

Services choose the names of their components and operations independently. The first service keeps a name, and a later one gets
its own name as a prefix: `ArticleOutput` is article's, and `ReadViewArticleOutput` is read-view's.
"""

from collections.abc import Container, Iterator
from dataclasses import dataclass
from typing import Any

from board_web.gateway.routing.routes import Service

Json = dict[str, Any]
METHODS = ("get", "post", "put", "patch", "delete", "head", "options", "trace")
COMPONENTS = "#/components/"
# The board's own services come first, so that a user's new service renames nothing in generated clients.
BOARD_SERVICES = ("article", "comment", "web", "read-view", "popular", "search", "notification")


@dataclass(frozen=True)
class Operation:
    """One method of one path. Changing `fields` changes the document."""

    path: str
    method: str
    fields: Json


def operations(paths: Json) -> Iterator[Operation]:
    for path, item in paths.items():
        for method in METHODS:
            if method in item:
                yield Operation(path, method, item[method])


def join(services: dict[str, Service], documents: dict[str, Json]) -> Json:
    """Return the `paths` and `components` of the joined document. Each operation names its service in `x-service`."""
    paths: Json = {}
    components: Json = {"schemas": {}, "securitySchemes": {}}
    operation_ids: set[str] = set()
    names = [name for name in BOARD_SERVICES if name in documents]
    names += sorted(documents.keys() - set(BOARD_SERVICES))
    for name in names:
        own_components = documents[name].get("components", {})
        public_paths = _public_paths(services[name], documents[name])
        public_paths = _ComponentCopier(name, own_components, components).copy(public_paths)
        for operation in operations(public_paths):
            prefix = name.replace("-", "_") + "_"
            operation_id = _unused(operation.fields["operationId"], prefix, operation_ids)
            operation_ids.add(operation_id)
            operation.fields["operationId"] = operation_id
            operation.fields["x-service"] = name
        paths.update(public_paths)
        # Operations name these without a reference, and all services accept the same tokens.
        for scheme_name, scheme in own_components.get("securitySchemes", {}).items():
            components["securitySchemes"].setdefault(scheme_name, scheme)
    return {"paths": paths, "components": components}


def _public_paths(service: Service, document: Json) -> Json:
    paths = {}
    for own_path, item in document["paths"].items():
        public_path = service.public_path(own_path)
        if public_path is not None:
            paths[public_path] = item
    return paths


def _unused(name: str, prefix: str, taken: Container[str]) -> str:
    while name in taken:
        name = prefix + name
    return name


class _ComponentCopier:
    """Copies parts of one service's document, and adds the components that they refer to, and no others, to the joined one."""

    def __init__(self, service_name: str, own_components: Json, joined_components: Json) -> None:
        self._prefix = service_name.title().replace("-", "")
        self._own = own_components
        self._joined = joined_components
        self._new_references: dict[str, str] = {}

    def copy(self, value: Any) -> Any:
        if isinstance(value, dict):
            return {key: self.copy(item) for key, item in value.items()}
        if isinstance(value, list):
            return [self.copy(item) for item in value]
        # References are the values of `$ref`, and those of a discriminator's `mapping`.
        if isinstance(value, str) and value.startswith(COMPONENTS):
            return self._new_references.get(value) or self._add(value)
        return value

    def _add(self, reference: str) -> str:
        """Add the component, and return the reference to it in the joined document."""
        section, _, name = reference.removeprefix(COMPONENTS).partition("/")
        component = self._own.get(section, {}).get(name)
        if component is None:
            return reference
        joined = self._joined.setdefault(section, {})
        # Equal components, such as Problem, are shared. That is unsafe if they have references, whose targets may differ.
        if joined.get(name) == component and COMPONENTS not in str(component):
            return reference
        new_name = _unused(name, self._prefix, joined)
        # The name is reserved before the component is copied, because a schema may refer to itself.
        joined[new_name] = None
        self._new_references[reference] = f"{COMPONENTS}{section}/{new_name}"
        joined[new_name] = self.copy(component)
        return self._new_references[reference]
