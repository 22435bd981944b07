"""A message of an archive. Its text is published through `without_addresses`, and if it is plain, through `markdown_of`."""

from dataclasses import dataclass, field
from datetime import datetime
from pathlib import Path
from typing import Any

from board_web.club.importing.addresses import AT, ATEXT, HOST, address_of, without_addresses
from board_web.club.importing.escaping import markdown_of

__all__ = ["AT", "ATEXT", "HOST", "Message", "address_of", "markdown_of", "without_addresses"]

# A name, and the content or its place on disk. An album may be too large to be in memory at once.
File = tuple[str, bytes | Path]


@dataclass
class Message:
    id: str
    references: list[str]  # The ids of its ancestors, the nearest first.
    time: datetime
    name: str
    address: str  # In lower case; it may be empty.
    subject: str
    text: str
    files: list[File]  # In Markdown, the link destination `attachment:0` means the first.
    problems: list[str]  # Remarks for the command's report.
    is_markdown: bool = False
    losses: list[str] = field(default_factory=list)  # What is missing from the text. Both the post and the report say it.
    is_mail: bool = True  # Only mails have footers, and are threaded by subjects that lack a clear `Re:`.
    is_verbatim: bool = False  # The title and the text stay exactly as they are, with any addresses in them.
    readers: str = ""  # Who could read it on the board that exported it.
    address_key: str = ""  # The digest of the address, from a board that knew no more of this author.
    optional: dict[str, Any] = field(default_factory=dict)  # See `optional_fields`.
    hidden_files: set[int] = field(default_factory=set)  # The positions of the files that the mail hides, which are not stored.
    # The address, subject and text as they are read without --charset, if that may differ. They identify a mail without an id.
    default_reading: tuple[str, str, str] | None = None
    charset_samples: dict[str, str] = field(default_factory=dict)  # See `Decoder.samples`.
    is_emptied: bool = False  # It only holds the place of a post whose author has deleted it or left.
