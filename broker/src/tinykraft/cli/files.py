"""Reads the text files that users pass to commands, such as properties, JSON and CSV files."""

from pathlib import Path

from tinykraft_wire.client.properties import decode

from tinykraft.cli.failures import UsageError


def read_text(file: str) -> str:
    """Return a file's text. Raises UsageError if the file cannot be read or is not UTF-8."""
    try:
        return decode(Path(file).read_bytes())
    except OSError as error:
        raise UsageError(f"cannot read {file}: {error.strerror or error}") from error
    except ValueError as error:
        raise UsageError(f"cannot read {file}: {error}") from error
