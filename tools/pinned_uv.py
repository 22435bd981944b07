"""Runs the pinned uv on the virtual environment of the Python that runs this file: pinned_uv.py ARGUMENT... (ADR 0179).

pip fetches uv first. Neither program reads the other's settings, so each is told of a mirror that is configured for the other.
`./board` and the Dockerfile run this file in an empty environment, with only the standard library.
"""

import os
import re
import shutil
import subprocess
import sys
import sysconfig
import tomllib
from contextlib import suppress
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

CONSTRAINTS = Path(__file__).resolve().parents[1] / "constraints.txt"
UV_DIRECTORY = Path(sys.prefix, "uv")
# uv gets pip's settings as variables, because an address may contain a password, and every user can read a command line.
UV_VARIABLES = {
    "index-url": ["UV_INDEX_URL"],
    "extra-index-url": ["UV_EXTRA_INDEX_URL"],
    "find-links": ["UV_FIND_LINKS"],
    "trusted-host": ["UV_INSECURE_HOST"],
    "proxy": ["HTTP_PROXY", "HTTPS_PROXY", "http_proxy", "https_proxy"],
    "cert": ["SSL_CERT_FILE"],
    "client-cert": ["SSL_CLIENT_CERT"],
    "keyring-provider": ["UV_KEYRING_PROVIDER"],
    "timeout": ["UV_HTTP_TIMEOUT"],
    "default-timeout": ["UV_HTTP_TIMEOUT"],
    "cache-dir": [],  # `uv_cache` reads it.
    "no-cache-dir": ["UV_NO_CACHE"],
}
LIST_SEPARATORS = {"extra-index-url": " ", "find-links": ",", "trusted-host": " "}
# These variables of uv say where packages come from. The others are meant for other projects, and could override the pins.
KEPT = re.compile(r"UV_.*(INDEX|FIND_LINKS|INSECURE_HOST|KEYRING|CREDENTIALS|HTTP|OFFLINE|CACHE|CONFIG_FILE)")
UV_DEFAULTS = {
    "UV_PROJECT_ENVIRONMENT": sys.prefix,
    "UV_PYTHON": sys.executable,
    "UV_SYSTEM_CERTS": "1",
    "UV_LINK_MODE": "copy",  # With hard links, an edit of an installed file would change the cache and other environments.
}


def bundled_pip() -> Path:
    """Return the wheel of pip that comes with Python. Debian and Fedora keep it outside of the standard library."""
    directory = sysconfig.get_config_var("WHEEL_PKG_DIR") or Path(sysconfig.get_path("stdlib"), "ensurepip/_bundled")
    wheel = max(Path(directory).glob("pip-*.whl"), default=None)
    if wheel is None:
        sys.exit("board: this Python has no pip; on Debian and Ubuntu: apt-get install python3-venv")
    return wheel


def pip_settings() -> dict[str, str]:
    """Return the settings of `pip install` that concern uv, by name, from all its files and variables."""
    # `pip config list` does not tell which of two files overrides the other, so this asks pip's own class.
    from pip._internal.configuration import Configuration, ConfigurationError  # noqa: PLC0415 - main puts pip on the path

    configuration = Configuration(isolated=False)
    configuration.load()
    settings = {}
    for section in ("global", "install", ":env:"):  # A later one overrides an earlier one.
        for name in (*UV_VARIABLES, "no-index"):
            with suppress(ConfigurationError):  # It is not set.
                if value := configuration.get_value(f"{section}.{name}"):
                    settings[name] = value
    return settings


def uv_files() -> list[dict[str, Any]]:
    """Return the contents of the user's and the system's uv.toml, in the order of their precedence."""
    user = os.environ.get("XDG_CONFIG_HOME") or os.path.expanduser("~/.config")
    system = (os.environ.get("XDG_CONFIG_DIRS") or "/etc/xdg").split(":")
    paths = [Path(directory, "uv/uv.toml") for directory in (user, *system, "/etc")]
    if chosen := os.environ.get("UV_CONFIG_FILE"):
        paths = [Path(chosen)]
    return [tomllib.loads(path.read_text("utf-8")) for path in paths if os.path.isfile(path)]


def uv_addresses(*variables: str) -> list[str]:
    """Return the addresses in these variables of uv, where each may follow a name and an equals sign."""
    return [re.sub(r"^[\w.-]+=", "", word) for name in variables for word in os.environ.get(name, "").split()]


def uv_mirror() -> str | None:
    """Return the index that replaces PyPI in uv's own settings."""
    addresses = uv_addresses("UV_DEFAULT_INDEX", "UV_INDEX_URL")
    for file in uv_files():
        addresses += [index["url"] for index in file.get("index", []) if index.get("default")]
        addresses.append(file.get("index-url"))
    return next(filter(None, addresses), None)


def pip_environment(settings: dict[str, str]) -> dict[str, str]:
    """Return the variables with which pip follows uv's indexes, unless it has a mirror of its own."""
    if "index-url" in settings:
        return os.environ | {"PIP_INDEX_URL": settings["index-url"]}
    mirror = uv_mirror() or ""  # pip ignores an empty variable.
    extra = [*settings.get("extra-index-url", "").split(), *uv_addresses("UV_INDEX", "UV_EXTRA_INDEX_URL")]
    trusted = [*settings.get("trusted-host", "").split(), *uv_addresses("UV_INSECURE_HOST")]
    for file in uv_files():
        extra += [index["url"] for index in file.get("index", []) if not index.get("explicit")]
        extra += file.get("extra-index-url", [])
        trusted += file.get("allow-insecure-host", [])
    # Unlike uv, pip uses plain HTTP only with a trusted host.
    trusted += [urlsplit(address).hostname for address in (mirror, *extra) if address.startswith("http://")]
    return os.environ | {"PIP_INDEX_URL": mirror, "PIP_EXTRA_INDEX_URL": " ".join(extra), "PIP_TRUSTED_HOST": " ".join(trusted)}


def uv_cache(settings: dict[str, str]) -> dict[str, str]:
    """Return the variable that puts uv's cache beside pip's. Unlike pip, uv would fail if it cannot write there."""
    default = os.environ.get("XDG_CACHE_HOME") or "~/.cache"
    directory = os.environ.get("UV_CACHE_DIR") or os.path.expanduser(Path(settings.get("cache-dir", default), "uv"))
    with suppress(OSError):
        os.makedirs(directory, exist_ok=True)
    return {"UV_CACHE_DIR": os.path.abspath(directory)} if os.access(directory, os.W_OK) else {"UV_NO_CACHE": "1"}


def uv_environment(settings: dict[str, str]) -> dict[str, str]:
    """Return the variables with which uv follows these settings of pip, where it has none of its own."""
    environment = {name: value for name, value in os.environ.items() if not name.startswith("UV_")}
    if certificates := os.environ.get("REQUESTS_CA_BUNDLE") or os.environ.get("CURL_CA_BUNDLE"):
        environment["SSL_CERT_FILE"] = certificates
    if "proxy" in settings:  # pip uses this proxy for every host, and applies no_proxy only to the proxies of the environment.
        environment = {name: value for name, value in environment.items() if name.lower() != "no_proxy"}
    if "extra-index-url" in settings:  # Like pip, look for the pinned version in all indexes.
        environment["UV_INDEX_STRATEGY"] = "unsafe-best-match"
    for name, value in settings.items():
        text = LIST_SEPARATORS[name].join(value.split()) if name in LIST_SEPARATORS else os.path.expanduser(value)
        environment |= dict.fromkeys(UV_VARIABLES.get(name, []), text)
    if uv_mirror():
        environment.pop("UV_INDEX_URL", None)
    return environment | {name: value for name, value in os.environ.items() if value and KEPT.match(name)} | UV_DEFAULTS


def has_no_index(settings: dict[str, str]) -> bool:
    return settings.get("no-index", "no").lower() not in ("0", "f", "false", "n", "no", "off")


def fetch_uv(settings: dict[str, str]) -> Path:
    """Return the pinned uv, which pip installs if it is missing."""
    pin = next(word for word in CONSTRAINTS.read_text("utf-8").split() if word.startswith("uv=="))
    directory = UV_DIRECTORY / pin.removeprefix("uv==")
    if not directory.exists():
        shutil.rmtree(UV_DIRECTORY, ignore_errors=True)
        unfinished = UV_DIRECTORY / "unfinished"
        options = ("--quiet", "--disable-pip-version-check", "--no-input", "--root-user-action=ignore", "--only-binary=uv")
        command = [sys.executable, "-P", bundled_pip() / "pip", "install", *options, "--target", unfinished, pin]
        # pip inherits the launcher's lock, which is an open file descriptor.
        if subprocess.run(command, env=pip_environment(settings), close_fds=False, check=False).returncode != 0:
            sys.exit(f"board: pip could not fetch {pin}")
        unfinished.rename(directory)
    return directory / "bin/uv"


def main(arguments: list[str]) -> None:
    sys.path.insert(0, str(bundled_pip()))
    settings = pip_settings()
    for file in uv_files():  # `uv sync` would ignore a mirror in the table for `uv pip`.
        if mirror := file.get("pip", {}).get("index-url"):
            settings.setdefault("index-url", mirror)
    if has_no_index(settings):  # uv has no variable for this.
        arguments = [*arguments, "--no-index"]
    uv = fetch_uv(settings)
    os.execve(uv, [uv, *arguments], uv_environment(settings) | uv_cache(settings))


if __name__ == "__main__":
    main(sys.argv[1:])
