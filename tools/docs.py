"""`./board docs`: serves the documentation site on this machine, or builds it with warnings as errors.

mkdocs.yml has the navigation, and `docs_hooks.py` adapts the repository's Markdown files for MkDocs.
"""

import argparse
import os
import socket
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
# Not MkDocs's 8000, where the board serves its pages.
HOST, PORT = "127.0.0.1", 7900


def require_free(port: int) -> None:
    """Exit with advice if the port cannot be used. MkDocs would report that as a traceback."""
    try:
        socket.create_server((HOST, port)).close()
    except (OSError, OverflowError) as error:
        sys.exit(f"board: cannot listen on {HOST}:{port} ({error}); choose another port with --port")


def main() -> None:
    parser = argparse.ArgumentParser(prog="./board docs", description="Serve the manual as a site; Ctrl-C ends it.")
    parser.add_argument("--build", action="store_true", help="write the site to dist/docs instead; any warning is an error")
    parser.add_argument("--port", type=int, default=PORT, metavar="N", help=f"the port on {HOST} (default {PORT})")
    options = parser.parse_args()
    if options.build:
        arguments = ["build", "--strict"]
    else:
        require_free(options.port)
        arguments = ["serve", "--livereload", "--dev-addr", f"{HOST}:{options.port}"]
    os.chdir(ROOT)
    # The theme prints a notice about MkDocs 2, which constraints.txt excludes.
    environment = {**os.environ, "NO_MKDOCS_2_WARNING": "1"}
    os.execve(sys.executable, [sys.executable, "-P", "-m", "mkdocs", *arguments], environment)


if __name__ == "__main__":
    main()
