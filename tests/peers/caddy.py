"""Runs a real Caddy with docs/Caddyfile in front of a board, on 127.0.0.1 only and with a private certificate authority."""

import contextlib
import http.client
import json
import re
import shutil
import socket
import ssl
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from board_cli.deployment.ports import HOST, PORT_BASE
from board_cli.services import ROOT
from tinykraft.testing.ports import free_ports
from waiting import wait_until

CADDYFILE = ROOT / "docs" / "Caddyfile"
# Browsers resolve it to the loopback interface by themselves, and the services do not allow it unless they are told to.
NAME = "board.localhost"
TIMEOUT_SECONDS = 60.0
# No admin endpoint, no port 80, no public certificate, and no change to the system's trust store.
ALONE = (
    "admin off",
    f"default_bind {HOST}",
    "auto_https disable_redirects",
    "local_certs",
    "skip_install_trust",
    "ocsp_stapling off",
)


@dataclass(frozen=True)
class Answer:
    status: int
    headers: http.client.HTTPMessage
    text: str

    def json(self) -> Any:
        return json.loads(self.text)


class Caddy:
    """A Caddy proxy. Its address is known before it starts, because the board must be configured with it."""

    def __init__(self, directory: Path, name: str = NAME) -> None:
        self._directory = directory
        self._name = name
        self._program = shutil.which("caddy")
        self.port = free_ports(1)[0]
        self.url = f"https://{name}:{self.port}"

    @property
    def is_installed(self) -> bool:
        return self._program is not None

    @property
    def authority(self) -> Path:
        """The certificate that clients must trust. It exists once the proxy has started."""
        (file,) = list(self._directory.rglob("root.crt")) or [self._directory / "none yet"]
        return file

    @contextlib.contextmanager
    def before(self, port_base: int, caddyfile: str = "") -> Iterator[None]:
        """Run the proxy in front of the board with these ports, during the block. `caddyfile` is a text in place of ours."""
        text = caddyfile or CADDYFILE.read_text("utf-8")
        text = re.sub(rf"(?<={re.escape(HOST)}:)\d+", lambda port: str(int(port[0]) - PORT_BASE + port_base), text)
        text = text.replace("\nboard.example.org {", f"\n{self._name}:{self.port} {{")
        (self._directory / "Caddyfile").write_text(
            text.replace("\n{\n", "\n{\n" + "".join(f"\t{option}\n" for option in ALONE)), "utf-8"
        )
        options: dict[str, Any] = {"cwd": self._directory, "env": {"HOME": str(self._directory)}, "stdin": subprocess.DEVNULL}
        adapted = json.loads(subprocess.run([str(self._program), "adapt"], stdout=subprocess.PIPE, check=True, **options).stdout)
        listeners = [listener for server in adapted["apps"]["http"]["servers"].values() for listener in server["listen"]]
        assert listeners == [f"{HOST}:{self.port}"] and adapted["admin"]["disabled"], "the options for tests have no effect"
        with (self._directory / "caddy.log").open("wb") as log:
            process = subprocess.Popen([str(self._program), "run"], stdout=log, stderr=log, **options)
        try:
            wait_until(self._answers, f"Caddy with a certificate; see {log.name}")
            yield
        finally:
            process.kill()
            process.wait()

    def _answers(self) -> bool:
        try:
            self.ask("GET", "/livez")
        except OSError:
            return False
        return True

    def ask(
        self, method: str, path: str, body: Any = None, *, headers: dict[str, str] | None = None, source: str = HOST
    ) -> Answer:
        """One request, from this address of the loopback network. The certificate is checked; `path` is sent as it is."""
        context = ssl.create_default_context(cafile=self.authority)
        plain = socket.create_connection((HOST, self.port), TIMEOUT_SECONDS, (source, 0))
        with plain, contextlib.closing(http.client.HTTPConnection(self._name, self.port)) as connection:
            connection.sock = context.wrap_socket(plain, server_hostname=self._name)
            sent = None if body is None else json.dumps(body)
            connection.request(method, path, sent, {"Content-Type": "application/json", **(headers or {})})
            answer = connection.getresponse()
            return Answer(answer.status, answer.headers, answer.read().decode())
