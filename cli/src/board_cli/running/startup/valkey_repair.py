"""Cuts Valkey's append-only files at the first damage, so that Valkey starts after a power cut.

A power cut can leave zeros in a file, or half a command in a file that is not the last. Valkey refuses to start on both. What
remains is an earlier state, from which the consumers catch up. In containers, the script repair-aof.sh does the same.
"""

import subprocess
from pathlib import Path

from board_cli.errors import CliError
from board_cli.installation import valkey_server
from board_cli.running.startup.steps import STEP_TIMEOUT_SECONDS


def repair(directory: Path, server: str) -> None:
    """Repair the files in Valkey's `directory` with the program `server`, which must not be running. Raises CliError."""
    # A name such as appendonly.aof.12.incr.aof has the file's sequence number.
    paths = sorted(directory.glob("appendonlydir/*.incr.aof"), key=lambda path: int(path.name.split(".")[-3]))
    is_cut = False
    for path in paths:
        if is_cut:
            path.write_bytes(b"")  # Its commands would follow a gap.
        elif size := path.stat().st_size:
            _cut_at_damage(path, server)
            is_cut = path.stat().st_size < size


def _cut_at_damage(path: Path, server: str) -> None:
    # A script that wraps the server would not pass the tool's name on. Any version can check a file of plain commands.
    with open(server, "rb") as program:
        is_script = program.read(2) == b"#!"
    executable = valkey_server() if is_script else server
    # The server acts as this tool when it is started under the tool's name. The tool asks before it cuts.
    command = ["valkey-check-aof", "--fix", str(path)]
    try:
        subprocess.run(
            command, executable=executable, input=b"y\n", capture_output=True, check=True, timeout=STEP_TIMEOUT_SECONDS
        )
    except (subprocess.CalledProcessError, subprocess.TimeoutExpired) as error:
        raise CliError(f"Valkey's file cannot be checked: {error} {(error.stdout or b'').decode(errors='replace')}") from error
