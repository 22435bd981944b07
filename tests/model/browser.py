"""The HTTP client of the model-based test: persistent connections, and each person's cookies and token."""

import json
import re
import time
from dataclasses import dataclass, field
from html import unescape
from http.client import HTTPConnection, HTTPException, HTTPMessage
from typing import Any
from urllib.parse import urlencode, urlsplit

from urllib3 import encode_multipart_formdata
from waiting import TIMEOUT_SECONDS

# Shorter than the services keep an idle connection, or a request could be sent into one that is closing.
IDLE_SECONDS = 3.0
RETRY_SECONDS = 0.25


@dataclass
class Response:
    status: int
    location: str
    # The headers and the body, for the search for markers.
    whole: str
    text: str
    # Whether the request was sent again after a 503, so that it may have taken effect before.
    is_repeat: bool
    headers: HTTPMessage

    def json(self) -> Any:
        return json.loads(self.text)

    @property
    def is_refusal(self) -> bool:
        """A refused vote leads back to its poll, with the reason in the query."""
        return self.status >= 400 or self.location.startswith("/login") or "?vote=" in self.location

    def hidden_fields(self) -> dict[str, str]:
        inputs = [dict(re.findall(r'(\w+)="([^"]*)"', tag)) for tag in re.findall(r"<input\b[^>]*>", self.text)]
        return {found["name"]: unescape(found.get("value", "")) for found in inputs if found.get("type") == "hidden"}

    def __str__(self) -> str:
        return f"{self.status} {self.location} {' '.join(re.sub(r'<[^>]*>', ' ', self.text).split())[:1500]}"


class Connections:
    """One connection to each service, from the IP address `source`."""

    def __init__(self, urls: dict[str, str], source: str = "127.0.0.1") -> None:
        self._connections = {
            name: HTTPConnection(urlsplit(url).netloc, timeout=TIMEOUT_SECONDS, source_address=(source, 0))
            for name, url in urls.items()
        }
        self._used_at = dict.fromkeys(urls, 0.0)
        self.requests = self.unavailable = 0

    def close(self) -> None:
        for connection in self._connections.values():
            connection.close()

    def send(self, service: str, method: str, path: str, body: bytes | None, headers: dict[str, str]) -> tuple[Any, bytes]:
        connection = self._connections[service]
        if time.monotonic() - self._used_at[service] > IDLE_SECONDS:
            connection.close()
        self.requests += 1
        try:
            connection.request(method, path, body, headers)
            response = connection.getresponse()
            return response, response.read()
        except (OSError, HTTPException) as error:
            raise AssertionError(f"{service} did not respond to {method} {path}: {error!r}") from error
        finally:
            self._used_at[service] = time.monotonic()


@dataclass
class Browser:
    """One person's client. It uses the session for pages, and the token for the REST API."""

    connections: Connections
    token: str = ""
    token_made_at: float = 0.0
    cookies: dict[str, str] = field(default_factory=dict)

    @property
    def session(self) -> str:
        return next((value for name, value in self.cookies.items() if name.startswith("session")), "")

    def credentials_for(self, path: str) -> dict[str, str]:
        if path.startswith(("/v1/", "/read-view/v1/")):
            return {"Authorization": f"Bearer {self.token}"} if self.token else {}
        return {"Cookie": "; ".join(f"{name}={value}" for name, value in self.cookies.items())} if self.cookies else {}

    def request(self, service: str, method: str, path: str, body: bytes | None = None, **more: str) -> Response:
        """Fail for any 5xx. A 503 is tried again for a while, because a loaded machine misses the services' timeouts."""
        headers = {"Accept-Language": "en", **{name.replace("_", "-"): value for name, value in more.items()}}
        headers |= self.credentials_for(path)
        deadline, is_repeat = time.monotonic() + TIMEOUT_SECONDS, False
        while True:
            raw, content = self.connections.send(service, method, path, body, headers)
            if raw.status != 503 or time.monotonic() > deadline:
                break
            is_repeat = True
            self.connections.unavailable += 1
            time.sleep(RETRY_SECONDS)
        for cookie in raw.headers.get_all("Set-Cookie", []):
            name, _, value = cookie.partition(";")[0].partition("=")
            self.cookies[name] = value
            if "Max-Age=0" in cookie:
                del self.cookies[name]
        text = content.decode(errors="replace")
        whole = f"{raw.getheaders()}\n{text}"
        response = Response(raw.status, raw.headers.get("Location", ""), whole, text, is_repeat, raw.headers)
        assert raw.status < 500, f"{method} {service} {path}: {response}"
        return response

    def read(self, service: str, path: str, **headers: str) -> Response:
        """Read as a browser does ahead of time, which counts no view and marks no notification as seen or read."""
        return self.request(service, "GET", path, Sec_Purpose="prefetch", **headers)

    def call(self, service: str, method: str, path: str, body: dict[str, Any] | None = None, **headers: str) -> Response:
        content = None if body is None else json.dumps(body).encode()
        return self.request(service, method, f"/v1/{path}", content, Content_Type="application/json", **headers)

    def _csrf_field(self) -> dict[str, str]:
        if not any("csrf" in name for name in self.cookies):
            self.read("web", "/login")
        return {"csrfmiddlewaretoken": next(value for name, value in self.cookies.items() if "csrf" in name)}

    def upload(self, path: str, **fields: str | tuple[str, bytes]) -> Response:
        """Send a form with files, each of which is a name and its content."""
        body, content_type = encode_multipart_formdata(fields | self._csrf_field())
        return self.request("web", "POST", path, body, Content_Type=content_type)

    def submit(self, path: str, **fields: str) -> Response:
        """Send a form. If the page holds the text back with a warning, send it again."""
        fields |= self._csrf_field()
        response = self.request("web", "POST", path, urlencode(fields).encode(), Content_Type="application/x-www-form-urlencoded")
        if response.status == 422 and "warned" not in fields and (warned := response.hidden_fields().get("warned")):
            return self.submit(path, **fields, warned=warned)
        return response
