"""Builds the playground (the page that runs three brokers in a browser) and serves it with a strict Content-Security-Policy."""

import functools
import json
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import SimpleHTTPRequestHandler
from pathlib import Path
from queue import Queue
from typing import Any

from local_http import LocalHTTPServer

ROOT = Path(__file__).resolve().parents[2]
BUILD_TIMEOUT_SECONDS = 600
POLICY = "default-src 'self'; script-src 'self' 'wasm-unsafe-eval'"
# Playwright cannot drive Firefox here, so Firefox opens this script, which uses the page and posts its results to the server.
GUEST = "/guest.html"
GUEST_PAGE = """<!doctype html><meta charset="utf-8"><iframe src="/index.html" width="1200" height="900"></iframe><script>
const page = document.querySelector("iframe"), sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
const until = async (holds) => { while (!holds()) await sleep(50); };
const text = (id) => page.contentDocument?.getElementById(id)?.textContent ?? "";
page.onload = async () => {
  const kill = page.contentDocument.getElementById("kill-leader");
  await until(() => !kill.disabled && /[1-9]/.test(text("promise")));
  const before = kill.textContent;
  kill.click();
  await until(() => !kill.disabled && kill.textContent !== before);
  await fetch("/report", { method: "POST", body: JSON.stringify({ before, after: kill.textContent, promise: text("promise") }) });
};
</script>"""


def build(directory: Path) -> None:
    """Build the playground, as `./board page` does."""
    command = [sys.executable, "playground/build.py", "--output", str(directory)]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, timeout=BUILD_TIMEOUT_SECONDS, check=False)
    assert done.returncode == 0, done.stderr


class _Handler(SimpleHTTPRequestHandler):
    """Serves the site's files, and receives the results that the test script posts."""

    def __init__(self, *arguments: Any, reports: "Queue[dict[str, str]]", **options: Any) -> None:
        self._reports = reports
        super().__init__(*arguments, **options)

    def end_headers(self) -> None:
        if self.path != GUEST:
            self.send_header("Content-Security-Policy", POLICY)
        super().end_headers()

    def do_GET(self) -> None:
        if self.path != GUEST:
            super().do_GET()
            return
        self.send_response(200)
        self.send_header("Content-Type", "text/html")
        self.end_headers()
        self.wfile.write(GUEST_PAGE.encode())

    def do_POST(self) -> None:
        self._reports.put(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
        self.send_response(204)
        self.end_headers()

    def log_message(self, format: str, *args: object) -> None:
        """Do not log requests."""


@contextmanager
def served(directory: Path) -> Iterator[tuple[str, "Queue[dict[str, str]]"]]:
    """Serve a directory. Yields its URL and a queue of the results that the test script posts."""
    reports: Queue[dict[str, str]] = Queue()
    handler = functools.partial(_Handler, directory=str(directory), reports=reports)
    with LocalHTTPServer(("127.0.0.1", 0), handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}", reports
        server.shutdown()
