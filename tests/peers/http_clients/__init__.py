"""Real HTTP clients with their default settings, behind one interface: `send` makes several requests at once.

Each is only told which certificate authority to trust. The programs beside this file keep one client, and so its connections, for
as long as they run. They read one request from each line of their input, and print a line for each response, with tabs between:

    in:   METHOD  URL  BODY_FILE  OUTPUT_FILE  NAME:VALUE ...      BODY_FILE is empty if there is no body
    out:  OUTPUT_FILE  STATUS  ETAG  CONTENT_LENGTH                the response's body is in OUTPUT_FILE
"""

import re
import shutil
import ssl
import subprocess
import tempfile
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass, field
from pathlib import Path

import httpx
import requests
from wheels import foreign_environment

from peers.java import PROGRAM_FLAGS, PeerMissing

HERE = Path(__file__).parent
TIMEOUT_SECONDS = 120
AT_ONCE = 4


@dataclass(frozen=True)
class Request:
    method: str
    url: str
    headers: dict[str, str] = field(default_factory=dict)
    body: bytes | None = None


@dataclass(frozen=True)
class Response:
    """`etag` and `length` are the headers ETag and Content-Length, or empty."""

    status: int
    etag: str
    length: str
    body: bytes


@dataclass(frozen=True)
class Place:
    """A directory for the client's files, and the certificate of the authority that it trusts."""

    directory: Path
    authority: Path | None

    def files_for(self, request: Request) -> tuple[Path | None, Path]:
        """Return a file with the request's body, if it has one, and an empty file for the response's body."""
        directory = Path(tempfile.mkdtemp(dir=self.directory))
        (directory / "output").touch()
        if request.body is None:
            return None, directory / "output"
        (directory / "body").write_bytes(request.body)
        return directory / "body", directory / "output"


Send = Callable[[list[Request]], list[Response]]


def _require(program: str, package: str) -> None:
    if shutil.which(program) is None:
        raise PeerMissing(f"there is no {program}; on Debian and Ubuntu: apt-get install {package}")


def _run(*command: str | Path) -> subprocess.CompletedProcess[str]:
    return subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT_SECONDS, check=False)


def _printed_response(printed: str, body: bytes) -> Response:
    """Read the headers that a command has printed. The last status counts, because `100 Continue` may precede it."""
    statuses = re.findall(r"^ *HTTP/[\d.]+ (\d{3})", printed, re.MULTILINE)
    assert statuses, printed
    headers = {name.lower(): value for name, value in re.findall(r"^ *([\w-]+): (.*)$", printed, re.MULTILINE)}
    return Response(int(statuses[-1]), headers.get("etag", ""), headers.get("content-length", ""), body)


@contextmanager
def _in_threads(send_one: Callable[[Request], Response]) -> Iterator[Send]:
    with ThreadPoolExecutor(AT_ONCE) as threads:
        yield lambda batch: list(threads.map(send_one, batch))


@contextmanager
def _curl(place: Place, *options: str) -> Iterator[Send]:
    """One command sends all requests of a batch. It has half as many connections, so each is used again."""
    _require("curl", "curl")
    trust = ["--cacert", place.authority] if place.authority else []

    def send(batch: list[Request]) -> list[Response]:
        command: list[str | Path] = ["curl", "--no-progress-meter", "--parallel", "--parallel-max", str(AT_ONCE // 2)]
        outputs = []
        for request in batch:
            body, output = place.files_for(request)
            outputs.append(output)
            command += [*options, *trust, request.url, "--dump-header", output.with_name("headers")]
            # With --head, curl writes the headers to the output too.
            command += ["--head", "-o", "/dev/null"] if request.method == "HEAD" else ["-X", request.method, "-o", output]
            command += ["--data-binary", f"@{body}"] if body else []
            for name, value in request.headers.items():
                command += ["--header", f"{name}: {value}"]
            command.append("--next")
        done = _run(*command[:-1])
        assert done.returncode == 0, done.stderr
        return [_printed_response(output.with_name("headers").read_text(), output.read_bytes()) for output in outputs]

    yield send


def _wget(place: Place) -> AbstractContextManager[Send]:
    """One command has only one method and one body, so each request has its own connection."""
    _require("wget", "wget")
    trust = [f"--ca-certificate={place.authority}"] if place.authority else []

    def send_one(request: Request) -> Response:
        body, output = place.files_for(request)
        options = [f"--method={request.method}", *(f"--header={name}: {value}" for name, value in request.headers.items())]
        options += [f"--body-file={body}"] if body else []
        # This option keeps the body of an error. With a condition it would make wget wait for the body of a 304.
        options += [] if "If-None-Match" in request.headers else ["--content-on-error"]
        # By default, wget would hide a broken connection by trying twenty times.
        reporting = ["--tries=1", "--quiet", "--server-response", f"--output-document={output}"]
        done = _run("wget", *trust, *options, *reporting, request.url)
        return _printed_response(done.stderr, output.read_bytes())

    return _in_threads(send_one)


@contextmanager
def _program(place: Place, *command: str | Path, **variables: str) -> Iterator[Send]:
    def send(batch: list[Request]) -> list[Response]:
        outputs = []
        for request in batch:
            body, output = place.files_for(request)
            outputs.append(output)
            headers = [f"{name}:{value}" for name, value in request.headers.items()]
            print(request.method, request.url, body or "", output, *headers, sep="\t", file=process.stdin, flush=True)
        responses = {}
        for _ in batch:
            line = process.stdout.readline()
            assert line, f"{command[0]} has ended; its error is in the captured output"
            name, status, etag, length = line.removesuffix("\n").split("\t")
            responses[Path(name)] = Response(int(status), etag, length, Path(name).read_bytes())
        return [responses[output] for output in outputs]

    environment = foreign_environment() | variables
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, env=environment) as process:
        try:
            yield send
        finally:
            process.kill()


def _java(place: Place) -> AbstractContextManager[Send]:
    _require("javac", "default-jdk-headless")
    trust = [place.authority] if place.authority else []
    return _program(place, "java", *PROGRAM_FLAGS, HERE / "Client.java", *trust)


def _go(place: Place) -> AbstractContextManager[Send]:
    _require("go", "golang-go")
    program = place.directory / "client"
    subprocess.run(["go", "build", "-o", program, HERE / "client.go"], check=True)
    trust = [place.authority] if place.authority else []
    return _program(place, program, *trust)


def _node(place: Place) -> AbstractContextManager[Send]:
    _require("node", "nodejs")
    trust = {"NODE_EXTRA_CA_CERTS": str(place.authority)} if place.authority else {}
    return _program(place, "node", HERE / "client.mjs", **trust)


def _python_response(response: requests.Response | httpx.Response) -> Response:
    headers = response.headers
    return Response(response.status_code, headers.get("ETag", ""), headers.get("Content-Length", ""), response.content)


@contextmanager
def _requests(place: Place) -> Iterator[Send]:
    verify = str(place.authority) if place.authority else True

    def send_one(request: Request) -> Response:
        return _python_response(client.request(request.method, request.url, None, request.body, request.headers, verify=verify))

    with requests.Session() as client, _in_threads(send_one) as send:
        yield send


@contextmanager
def _httpx(place: Place) -> Iterator[Send]:
    def send_one(request: Request) -> Response:
        return _python_response(client.request(request.method, request.url, headers=request.headers, content=request.body))

    # The default timeout, five seconds, is too short for a machine that runs other tests meanwhile.
    verify = ssl.create_default_context(cafile=place.authority)
    with httpx.Client(verify=verify, timeout=TIMEOUT_SECONDS) as client, _in_threads(send_one) as send:
        yield send


# Opening a client raises PeerMissing if its program is not installed.
CLIENTS: dict[str, Callable[[Place], AbstractContextManager[Send]]] = {
    "curl": _curl,
    "curl --http2": lambda place: _curl(place, "--http2"),
    # Debian 12's curl would name only HTTP/1.0 in the TLS handshake (ALPN), which Caddy refuses.
    "curl --http1.0": lambda place: _curl(place, "--http1.0", "--no-alpn"),
    "wget": _wget,
    "Java": _java,
    "Go": _go,
    "Node.js": _node,
    "requests": _requests,
    "httpx": _httpx,
}
