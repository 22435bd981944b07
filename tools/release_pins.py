"""`./board release --pins`: lists the pins that have a newer release, and fails if a sensitive one has no recorded reason.

tools/pin_reasons.toml names the sensitive packages and holds the reasons. uv finds the releases in the index that it or pip is
configured with. It leaves out yanked releases, those without a wheel, and pre-releases unless the pin is one.
"""

import subprocess
import sys
import tempfile
import tomllib
from collections import defaultdict
from dataclasses import dataclass
from itertools import zip_longest
from pathlib import Path

import pinned_uv
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name
from packaging.version import Version

ROOT = Path(__file__).resolve().parents[1]
REASONS = "tools/pin_reasons.toml"
TIMEOUT_SECONDS = 300


class PinsError(Exception):
    """The pins cannot be compared with the index. The message says why."""


@dataclass(frozen=True, order=True)
class Pin:
    """A package's normalized name (PEP 503) and a version. It has no marker, so every machine checks all platforms' pins."""

    name: str
    version: Version

    @classmethod
    def parse(cls, line: str) -> "Pin":
        """Raises ValueError unless the line is `NAME==VERSION`, with or without a marker."""
        requirement = Requirement(line)
        if [specifier.operator for specifier in requirement.specifier] != ["=="]:
            raise ValueError(f"{line!r} is not of the form NAME==VERSION")
        (specifier,) = requirement.specifier
        return cls(canonicalize_name(requirement.name), Version(specifier.version))

    def __str__(self) -> str:
        return f"{self.name}=={self.version}"


@dataclass(frozen=True)
class Policy:
    sensitive: set[str]
    reasons: dict[tuple[Pin, Version], str]  # By the pin that stays, and the newer release that was judged.


def parse_pins(text: str) -> set[Pin]:
    lines = [line.partition("#")[0].strip() for line in text.splitlines()]
    return {Pin.parse(line) for line in lines if line}


def read_policy(root: Path) -> Policy:
    """Raises PinsError if the file is malformed."""
    try:
        document = tomllib.loads((root / REASONS).read_text("utf-8"))
        reasons = {
            (Pin.parse(entry["pin"]), Version(version)): entry["reason"].strip()
            for entry in document.get("held", [])
            for version in entry["judged"]
        }
        return Policy({canonicalize_name(name) for name in document["sensitive"]}, reasons)
    except (KeyError, ValueError) as error:
        raise PinsError(f"{REASONS} needs `sensitive`, and `pin`, `judged` and `reason` in each [[held]]: {error!r}") from error


def index_environment() -> dict[str, str]:
    """Return the variables that point uv at pip's index. Raises PinsError."""
    settings = pinned_uv.pip_settings()
    if pinned_uv.has_no_index(settings):
        raise PinsError("pip has the setting no-index")
    environment = pinned_uv.uv_environment(settings)
    environment.pop("UV_FIND_LINKS", None)  # Local wheels would answer in place of an index that lacks the package.
    return environment


def resolve(requirements: list[str], oldest_python: str, environment: dict[str, str]) -> set[Pin]:
    """Return the newest release for each requirement, and a second one where newer Pythons get another. Raises PinsError."""
    options = ("--quiet", "--no-deps", "--universal", f"--python-version={oldest_python}", "--only-binary=:all:")
    command = [sys.executable, "-P", "-m", "uv", "pip", "compile", "--python", sys.executable, *options, "-"]
    try:
        done = subprocess.run(
            command,
            input="\n".join(requirements),
            env=environment,
            capture_output=True,
            text=True,
            timeout=TIMEOUT_SECONDS,
            check=False,
        )
    except subprocess.TimeoutExpired:
        raise PinsError(f"the index has not answered within {TIMEOUT_SECONDS} s") from None
    if done.returncode != 0:
        raise PinsError(f"uv failed:\n{done.stderr.rstrip()}")
    return parse_pins(done.stdout)


def newer_releases(pins: set[Pin], oldest_python: str) -> list[tuple[Pin, Version]]:
    """Return each pin with the newest release of its package, and with that of its own minor series. Raises PinsError.

    The series is asked for separately, because Django 6 would otherwise hide a security release of 5.2.
    """
    by_name = defaultdict(list)
    for pin in sorted(pins):
        by_name[pin.name].append(pin)
    newer = set()
    # The cache starts empty, because an earlier answer would hide a new release or an index that is down.
    with tempfile.TemporaryDirectory() as cache:
        environment = index_environment() | {"UV_CACHE_DIR": cache}
        for row in zip_longest(*by_name.values()):  # One resolution can take only one pin of each package.
            asked = {pin.name: pin for pin in row if pin}
            anywhere = [f"{pin.name}>={pin.version}" for pin in asked.values()]
            in_series = [f"{pin.name}=={pin.version.major}.{pin.version.minor}.*" for pin in asked.values()]
            found = resolve(anywhere, oldest_python, environment) | resolve(anywhere + in_series, oldest_python, environment)
            newer |= {(asked[new.name], new.version) for new in found if new.version > asked[new.name].version}
    return sorted(newer)


def main(root: Path = ROOT) -> int:
    pins = parse_pins((root / "constraints.txt").read_text("utf-8"))
    project = tomllib.loads((root / "pyproject.toml").read_text("utf-8"))["project"]
    try:
        policy = read_policy(root)
        newer = newer_releases(pins, project["requires-python"].removeprefix(">="))
    except PinsError as error:
        print(f"board: the pins were not compared with the index: {error}", file=sys.stderr)
        return 1
    failures = 0
    for pin, version in newer:
        if reason := policy.reasons.get((pin, version)):
            verdict = f"held: {reason}"
        elif pin.name in policy.sensitive:
            verdict = "FAILED: it is sensitive, and no reason is recorded for this release"
            failures += 1
        else:
            verdict = "not sensitive"
        print(f"{pin!s:40} {version!s:12} {verdict}")
    print(f"{len({pin for pin, _ in newer})} of {len(pins)} pins have a newer release; {failures} failed")
    if failures:
        print(f"read the release notes, and raise the pin or record a reason in {REASONS}; see docs/releasing.md")
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
