"""Records whether a board's uploads are in its data directory or in an S3 bucket, so that every command finds them.

A board that has never used a bucket has no record. The record holds no credentials, and is in no backup.
"""

import json
import os
import re
from dataclasses import asdict, dataclass, field
from pathlib import Path

from board_cli.errors import CliError
from board_cli.files import write_atomically

VARIABLE = "BOARD_UPLOADS"
FILE = Path("keys", "uploads.json")
SERVER_VARIABLES = ("AWS_ENDPOINT_URL", "AWS_ENDPOINT_URL_S3", "AWS_DEFAULT_REGION")


@dataclass
class Record:
    """The content of the file. A location is the URL of a bucket, or empty for the directory `uploads`."""

    bucket: str = ""
    moving: list[str] = field(default_factory=list)  # The source and destination locations of an unfinished `move-uploads`.
    keeps_originals: bool = False  # Whether that move leaves the files at the source. Stored, so that a resumed move does too.
    server: dict[str, str] = field(default_factory=dict)  # The values of SERVER_VARIABLES.
    directory: str = ""  # The data directory that owns the bucket. In a copied directory it still names the original.


def read(data: Path) -> Record:
    """Return the record, or an empty one if there is no file. Raises CliError if the file is damaged."""
    try:
        return Record(**json.loads((data / FILE).read_bytes())) if os.path.exists(data / FILE) else Record()
    except (OSError, ValueError, TypeError) as error:
        raise CliError(f'{data / FILE} cannot be read: {error}; it should hold {{"bucket": "s3://bucket/prefix"}}') from error


def write(data: Path, record: Record) -> None:
    """Replace the record durably, adding the S3 endpoint and region from the environment. Raises CliError if that fails."""
    server = record.server | {name: os.environ[name] for name in SERVER_VARIABLES if os.environ.get(name)}
    try:
        (data / FILE).parent.mkdir(mode=0o700, exist_ok=True)
        write_atomically(data / FILE, json.dumps(asdict(record) | {"server": server if record.bucket or record.moving else {}}))
    except OSError as error:
        raise CliError(f"{data / FILE} cannot be written: {error.strerror}") from error


def original_of(data: Path) -> str | None:
    """If `data` is a copy of another data directory that still uses the same bucket, return the path of that original."""
    record = read(data)
    if record.bucket and record.directory and Path(record.directory).resolve() != data.resolve():
        return record.directory if read(Path(record.directory)).bucket == record.bucket else None
    return None


def bucket_in(value: str) -> str:
    """Return `value` without trailing slashes if it looks like a URL, and otherwise "". The web service validates the URL."""
    value = value.strip()
    is_url = "://" in value or value.lower().startswith("s3:")
    return re.sub(r"(?<=[^:/])/+$", "", value) if is_url else ""  # The lookbehind keeps the slashes of a bare "s3://".


def bucket_of_shell() -> str:
    return bucket_in(os.environ.get(VARIABLE, ""))


def location(data: Path, bucket: str) -> str:
    """The value of BOARD_UPLOADS for a bucket, or for the directory if `bucket` is empty."""
    return bucket or str(data / "uploads")


def aws_variables(data: Path) -> dict[str, str]:
    return read(data).server | {name: value for name, value in os.environ.items() if name.startswith("AWS_") and value}


def variables(data: Path) -> dict[str, str]:
    """Return the web service's variables for reaching the uploads. The shell's AWS credentials are added only for a bucket."""
    bucket = read(data).bucket
    return {VARIABLE: location(data, bucket), **(aws_variables(data) if bucket else {})}
