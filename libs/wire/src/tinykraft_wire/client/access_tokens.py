"""Obtains a Kafka client's OAuth access token, from a file or from a token endpoint with client credentials (RFC 6749, 4.4).

`refresh` blocks, so an event loop must run it in a thread; `current` does not. The broker also uses `read_url` for a JWKS.
"""

import base64
import http.client
import json
import math
import re
import time
import urllib.error
import urllib.request
from collections.abc import Mapping
from pathlib import Path
from urllib.parse import quote_plus, urlencode, urlsplit

from tinykraft_wire.client.exchange import ConnectionFailed, LoginFailed
from tinykraft_wire.client.spelling import TOKEN_URL

SCHEMES = ("file", "http", "https")
DOCUMENT_BYTES_MAX = 1 << 20
TIMEOUT_S = 10.0
# The fraction of a token's lifetime after which it is renewed, as Kafka's sasl.login.refresh.window.factor.
REFRESH_AT = 0.8
UNKNOWN_LIFETIME_S = 60.0
# A token file is reread this often, because another program renews it.
FILE_READ_EVERY_S = 1.0
_TOKEN = re.compile(r"[-\w~+/.]+=*", re.ASCII)  # the syntax of a bearer token (RFC 6750)


def read_url(url: str, data: bytes | None = None, headers: Mapping[str, str] | None = None) -> bytes:
    """Return the document at a file, http or https URL. With `data` the request is a POST. Raises OSError on failure."""
    try:
        parts = urlsplit(url)
        if parts.scheme not in SCHEMES:
            raise OSError("the URL must begin with file:, http: or https:")
        if parts.scheme == "file":
            source = Path(urllib.request.url2pathname(parts.path)).open("rb")  # noqa: SIM115 - closed below
        else:
            request = urllib.request.Request(url, data)
            for name, value in (headers or {}).items():
                request.add_unredirected_header(name, value)  # a redirect must not get the client's secret
            source = urllib.request.urlopen(request, timeout=TIMEOUT_S)
        with source:
            document = source.read(DOCUMENT_BYTES_MAX + 1)
    except urllib.error.HTTPError as error:
        error.close()
        raise
    except (ValueError, http.client.HTTPException) as error:
        raise OSError(f"the URL or the response is malformed ({type(error).__name__})") from None
    if len(document) > DOCUMENT_BYTES_MAX:
        raise OSError(f"the document has more than {DOCUMENT_BYTES_MAX} bytes")
    return document


class AccessTokens:
    """Caches and renews the access token that all connections of one client share."""

    def __init__(self, url: str, client_id: str = "", client_secret: str = "", scope: str = "") -> None:
        self._url = url
        self._client_id = client_id
        self._client_secret = client_secret
        self._scope = scope
        self._token: str | None = None
        self._due_at = self._expires_at = -math.inf
        self._wall_offset_s = math.inf  # How far the wall clock was ahead of the monotonic one when the token was fetched.

    @classmethod
    def of(cls, sasl_settings: Mapping[str, str]) -> "AccessTokens":
        """Create one from SASL settings with librdkafka's names. Raises ValueError if a setting is missing or invalid."""
        url = sasl_settings.get(TOKEN_URL, "")
        if url.partition(":")[0] not in SCHEMES:
            raise ValueError(f"OAUTHBEARER needs {TOKEN_URL}: an https URL, or the file: URL of a token")
        client_id = sasl_settings.get("sasl.oauthbearer.client.id", "")
        client_secret = sasl_settings.get("sasl.oauthbearer.client.secret", "")
        if not url.startswith("file:") and not (client_id and client_secret):
            raise ValueError(f"{TOKEN_URL} needs clientId and clientSecret in sasl.jaas.config")
        return cls(url, client_id, client_secret, sasl_settings.get("sasl.oauthbearer.scope", ""))

    def current(self) -> str | None:
        """Return the cached token, or None if there is none or it has expired."""
        return self._token if self._now() < self._expires_at else None

    @property
    def is_due(self) -> bool:
        return self._now() >= self._due_at

    def _now(self) -> float:
        """Return the monotonic time plus any time that the machine has slept since the last fetch, in which the token aged."""
        return max(time.monotonic(), time.time() - self._wall_offset_s)

    def refresh(self) -> None:
        """Fetch a new token if one is due.

        Raises LoginFailed if the request is refused, and ConnectionFailed if it fails and no valid token is left.
        """
        if not self.is_due:
            return
        started_at, started_wall_s = time.monotonic(), time.time()
        is_file = self._url.startswith("file:")
        try:
            token, lifetime_s = self._from_file() if is_file else self._from_endpoint()
        except OSError as error:
            text = f"cannot get an access token from {TOKEN_URL}: {error}"
            if isinstance(error, urllib.error.HTTPError) and error.code in (400, 401, 403):
                raise LoginFailed(f"{text}; check the client id, the secret and the scope") from None
            if is_file or self.current() is None:
                raise ConnectionFailed(text) from None
            self._due_at = (self._now() + self._expires_at) / 2  # keep the valid token, and retry halfway to its expiry
            return
        if not _TOKEN.fullmatch(token):
            raise LoginFailed(f"what {TOKEN_URL} gives is not an access token")
        self._token, self._expires_at, self._wall_offset_s = token, started_at + lifetime_s, started_wall_s - started_at
        self._due_at = started_at + (FILE_READ_EVERY_S if is_file else lifetime_s * REFRESH_AT)

    def _from_file(self) -> tuple[str, float]:
        """Read the token from its file. Its lifetime counts as infinite, since the broker checks the expiry."""
        return read_url(self._url).decode("utf-8-sig", "replace").strip(), math.inf

    def _from_endpoint(self) -> tuple[str, float]:
        form = {"grant_type": "client_credentials"} | ({"scope": self._scope} if self._scope else {})
        basic = base64.b64encode(f"{quote_plus(self._client_id)}:{quote_plus(self._client_secret)}".encode()).decode()
        document = read_url(
            self._url, urlencode(form).encode(), {"Authorization": f"Basic {basic}", "Accept": "application/json"}
        )
        try:
            response = json.loads(document)
            token = str(response["access_token"])
            return token, float(response.get("expires_in") or _seconds_left(token))
        except (ValueError, KeyError, TypeError):
            raise OSError("its response is not JSON with an access_token") from None


def _seconds_left(token: str) -> float:
    """Return the seconds until a JWT's `exp` claim. That is only a hint here, so the signature is not verified."""
    try:
        return float(json.loads(base64.urlsafe_b64decode(token.split(".")[1] + "=="))["exp"]) - time.time()
    except (ValueError, LookupError, TypeError):
        return UNKNOWN_LIFETIME_S
