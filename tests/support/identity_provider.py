"""An OAuth provider for tests: a signing key, its JWKS, and tokens; in files, or served on the loopback."""

import base64
import json
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler
from pathlib import Path
from typing import Any

import jwt
from cryptography.hazmat.primitives.asymmetric import ec
from local_http import LocalHTTPServer

AUDIENCE, ISSUER = "kafka", "https://issuer.test"
CLIENT_ID, CLIENT_SECRET = "shop", "shop-s3cret"


class IdentityProvider:
    """`answers` can be cleared, and requests wait until it is set again."""

    def __init__(self, directory: Path) -> None:
        self.jwks_file = directory / "jwks.json"
        self.requests: list[str] = []
        self.answers = threading.Event()
        self.answers.set()
        self._keys_made = 0
        self.rotate()

    def rotate(self) -> None:
        """Sign with a new key, and publish only that one."""
        self._keys_made += 1
        self._key = ec.generate_private_key(ec.SECP256R1())
        public = jwt.algorithms.ECAlgorithm.to_jwk(self._key.public_key(), as_dict=True)
        self.jwks_file.write_text(json.dumps({"keys": [{**public, "kid": f"key-{self._keys_made}", "use": "sig"}]}))

    def token(self, user: str = "alice", *, seconds: int = 3600, **claims: Any) -> str:
        """A claim that is None is left out."""
        now = int(time.time())
        claims = {"sub": user, "aud": AUDIENCE, "iss": ISSUER, "iat": now - 600, "exp": now + seconds} | claims
        given = {name: value for name, value in claims.items() if value is not None}
        return jwt.encode(given, jwt.Key.load(self._key, "ES256"), headers={"kid": f"key-{self._keys_made}"})

    @contextmanager
    def served(self) -> Iterator[str]:
        """Its URL: GET gives the JWKS, and POST a token for the client."""
        provider = self

        class Handler(BaseHTTPRequestHandler):
            def do_GET(self) -> None:
                self.answer(200, provider.jwks_file.read_bytes())

            def do_POST(self) -> None:
                self.rfile.read(int(self.headers["Content-Length"]))
                if self.headers["Authorization"] == "Basic " + base64.b64encode(f"{CLIENT_ID}:{CLIENT_SECRET}".encode()).decode():
                    self.answer(200, json.dumps({"access_token": provider.token(CLIENT_ID)}).encode())
                else:
                    self.answer(401, b'{"error": "invalid_client"}')

            def answer(self, status: int, body: bytes) -> None:
                provider.requests.append(self.command)
                provider.answers.wait()
                self.send_response(status)
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

            def log_message(self, format: str, *args: Any) -> None:
                pass

        with LocalHTTPServer(("127.0.0.1", 0), Handler) as server:
            threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
            try:
                yield f"http://127.0.0.1:{server.server_port}"
            finally:
                self.answers.set()
                server.shutdown()
