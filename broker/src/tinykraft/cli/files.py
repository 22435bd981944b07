"""Reads the text files that users pass to commands, such as properties, JSON and CSV files."""

from pathlib import Path

from tinykraft_wire.client.properties import decode

from tinykraft.cli.failures import UsageError


def read_text(file: str) -> str:
    """Return a file's text, detecting its encoding. Raises UsageError if the file cannot be read or is binary."""
    try:
        text = decode(Path(file).read_bytes(), file)
    except OSError as error:
        raise UsageError(f"cannot read {file}: {error.strerror or error}") from error
    if "\0" in text:
        raise UsageError(f"cannot read {file}: it is not text, or mixes UTF-16 with another encoding; save it as UTF-8")
    return text
