"""Reads and writes meta.properties, which identifies a log directory (version 1 of Kafka's ``MetaProperties``)."""

import uuid
from dataclasses import dataclass
from typing import ClassVar

from tinykraft_wire.client.properties import decode, parse_properties, render_properties
from tinykraft_wire.protocol.types import uuid_from_base64, uuid_to_base64


class DirectoryError(Exception):
    """The directory cannot be used; the message says why and what to change."""


@dataclass(frozen=True)
class MetaProperties:
    FILE: ClassVar[str] = "meta.properties"

    cluster_id: str
    node_id: int
    directory_id: uuid.UUID

    def render(self) -> bytes:
        directory_id = uuid_to_base64(self.directory_id)
        values = {"cluster.id": self.cluster_id, "directory.id": directory_id, "node.id": str(self.node_id), "version": "1"}
        return f"#\n{render_properties(values)}".encode()  # Kafka's file also begins with a comment line.

    @classmethod
    def parse(cls, data: bytes, directory: str) -> "MetaProperties":
        """Parse the file's content. Raises DirectoryError, which names the file, if a field is missing or malformed."""
        try:
            found = parse_properties(decode(data))
            return cls(found["cluster.id"], int(found["node.id"]), uuid_from_base64(found["directory.id"]))
        except (KeyError, ValueError) as error:
            raise DirectoryError(
                f"{directory}/{cls.FILE} is damaged ({error!r}); restore it, or format the directory again"
            ) from error
