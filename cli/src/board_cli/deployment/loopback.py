"""HTTP sessions for requests to the board's own processes on this machine, without proxies or automatic retries."""

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    import requests

CONNECTIONS = 4


def new_session() -> "requests.Session":
    """A session for the commands' HTTP requests; each thread has its own."""
    import requests.adapters  # noqa: PLC0415 - 8 MB that a process which sends no request need not load

    session = requests.Session()
    # http_proxy, ~/.netrc and the like are for other machines.
    session.trust_env = False
    # No hidden retries: `./board load` must record every attempt to write.
    session.mount("http://", requests.adapters.HTTPAdapter(max_retries=0, pool_maxsize=CONNECTIONS))
    return session


def probe(url: str, timeout_seconds: float) -> "requests.Response":
    """Send one GET on a new connection. Raises requests.RequestException if there is no response."""
    with new_session() as session:
        return session.get(url, timeout=timeout_seconds)
