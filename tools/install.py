"""Installs pinned packages into the virtual environment of the Python that runs it: install.py ARGUMENT... (ADR 0179).

The arguments are those that `pip install` and `uv pip install` share. pip fetches uv, which installs many times faster. uv reads
none of pip's settings, so they are translated. pip does the work itself if uv cannot be had, fails, or would ignore a setting.
No bytecode is compiled. `./board` and the Dockerfile run this file in an empty environment, with only the standard library.
"""

import ast
import importlib.metadata
import os
import shutil
import subprocess
import sys
import sysconfig
import tomllib
from pathlib import Path

CONSTRAINTS = Path(__file__).resolve().parents[1] / "constraints.txt"
PYPROJECT = CONSTRAINTS.with_name("pyproject.toml")
PYTHON = (sys.executable, "-P")
PIP = (*PYTHON, "-m", "pip")
PIP_INSTALL = ("install", "--disable-pip-version-check", "--progress-bar=off", "--no-input", "--no-compile")
# The sections of pip's settings that apply to `pip install`. A later one overrides an earlier one.
SECTIONS = ("global", "install", ":env:")
# uv gets pip's settings as variables, because an address may contain a password, and every user can read a command line.
UV_VARIABLES = {
    "index-url": ["UV_INDEX_URL"],
    "extra-index-url": ["UV_EXTRA_INDEX_URL"],
    "find-links": ["UV_FIND_LINKS"],
    "trusted-host": ["UV_INSECURE_HOST"],
    "proxy": ["HTTP_PROXY", "HTTPS_PROXY", "http_proxy", "https_proxy"],
    "cert": ["SSL_CERT_FILE"],
    "client-cert": ["SSL_CLIENT_CERT"],
    "timeout": ["UV_HTTP_TIMEOUT"],
    "default-timeout": ["UV_HTTP_TIMEOUT"],
    "retries": ["UV_HTTP_RETRIES"],
    "no-cache-dir": ["UV_NO_CACHE"],
}
LIST_SEPARATORS = {"extra-index-url": " ", "find-links": ",", "trusted-host": " "}
IRRELEVANT_SETTINGS = {
    *("disable-pip-version-check", "no-color", "no-input", "progress-bar", "quiet", "root-user-action", "verbose"),
    *("break-system-packages", "cache-dir", "config-file", "require-virtualenv"),
    *("constraint", "no-deps", "require-hashes", "user"),  # The launcher turns these off.
}
UV_DEFAULTS = {
    "UV_NO_CONFIG": "1",
    "UV_NO_PROGRESS": "1",
    "UV_SYSTEM_CERTS": "1",
    "UV_INDEX_STRATEGY": "unsafe-best-match",  # Like pip, look for the pinned version in all indexes.
    "UV_LINK_MODE": "copy",  # With hard links, an edit of an installed file would change the cache and other environments.
}


class NeedsPip(Exception):
    """uv cannot do the installation. The message says why."""


def succeeds(*command: str | Path, environment: dict[str, str] | None = None) -> bool:
    # The program inherits the launcher's lock, which is an open file descriptor.
    return subprocess.run(command, env=environment, close_fds=False, check=False).returncode == 0


def installed_version(name: str) -> str | None:
    importlib.invalidate_caches()
    try:
        return importlib.metadata.version(name)
    except importlib.metadata.PackageNotFoundError:
        return None


def bundled_pip() -> Path | None:
    """Return the wheel of pip that comes with Python. Debian and Fedora keep it outside of the standard library."""
    directory = sysconfig.get_config_var("WHEEL_PKG_DIR") or Path(sysconfig.get_path("stdlib"), "ensurepip/_bundled")
    return max(Path(directory).glob("pip-*.whl"), default=None)


def ensure_pip() -> None:
    if not installed_version("pip") and not succeeds(*PYTHON, "-m", "ensurepip", "--default-pip"):
        sys.exit("This Python cannot install pip; on Debian and Ubuntu: apt-get install python3-venv")


def ensure_uv() -> None:
    """Install pip and the pinned uv if they are missing. Raises NeedsPip."""
    pin = next(word for word in CONSTRAINTS.read_text("utf-8").split() if word.startswith("uv=="))
    if pin == f"uv=={installed_version('uv')}":
        return
    wheel = bundled_pip()
    if wheel and not installed_version("pip"):
        # pip runs from its wheel and installs itself too. ensurepip would take several times as long, to compile bytecode.
        command = (*PYTHON, wheel / "pip", *PIP_INSTALL, wheel)
    else:
        ensure_pip()
        command = (*PIP, *PIP_INSTALL)
    # The other pins do not apply here, because that of pip would refuse the wheel that comes with Python.
    if not succeeds(*command, "--only-binary=uv", pin):
        raise NeedsPip("uv cannot be installed")


def pip_settings() -> dict[str, str]:
    """Return the settings of `pip install` by name, from all its files and variables. Raises NeedsPip."""
    environment = os.environ | {"PIP_QUIET": "0", "PIP_VERBOSE": "0"}  # A quiet pip would list nothing.
    listing = subprocess.run([*PIP, "config", "list"], env=environment, capture_output=True, text=True, check=False)
    sections: dict[str, dict[str, str]] = {section: {} for section in SECTIONS}
    for line in listing.stdout.splitlines():  # An example is global.timeout='60'.
        key, _, quoted = line.partition("=")
        section, _, name = key.partition(".")
        if section in sections:
            value = ast.literal_eval(quoted)
            if sections[section].setdefault(name, value) != value:  # The list does not tell which file overrides the other.
                raise NeedsPip(f"two of pip's files set {name}")
    if "quiet" not in sections[":env:"]:
        raise NeedsPip("pip does not list its settings")
    return {name: value for section in sections.values() for name, value in section.items() if value}


def uv_environment(settings: dict[str, str]) -> dict[str, str]:
    """Return the variables with which uv follows these settings of pip. Raises NeedsPip if one has no translation."""
    unknown = settings.keys() - UV_VARIABLES.keys() - IRRELEVANT_SETTINGS
    if unknown:
        raise NeedsPip(f"uv would ignore the setting {min(unknown)}")
    # The user's own variables for uv are meant for other projects, and could override the pins or the index.
    environment = {name: value for name, value in os.environ.items() if not name.startswith("UV_") or name == "UV_CACHE_DIR"}
    if certificates := os.environ.get("REQUESTS_CA_BUNDLE") or os.environ.get("CURL_CA_BUNDLE"):
        environment["SSL_CERT_FILE"] = certificates
    if "proxy" in settings:  # pip uses this proxy for every host, and applies no_proxy only to the proxies of the environment.
        environment = {name: value for name, value in environment.items() if name.lower() != "no_proxy"}
    if "cache-dir" in settings:
        environment.setdefault("UV_CACHE_DIR", os.path.expanduser(Path(settings["cache-dir"], "uv")))
    for name, value in settings.items():
        text = LIST_SEPARATORS[name].join(value.split()) if name in LIST_SEPARATORS else os.path.expanduser(value)
        environment |= dict.fromkeys(UV_VARIABLES.get(name, []), text)
    return environment | UV_DEFAULTS


def forget_unfinished_packages() -> None:
    """Make the packages that an interrupted uv has copied in part count as missing. It writes INSTALLER after their files."""
    for metadata in Path(sysconfig.get_path("purelib")).glob("*.dist-info"):
        if not (metadata / "INSTALLER").exists():
            shutil.rmtree(metadata)


def install_with_uv(arguments: list[str]) -> None:
    """Raises NeedsPip."""
    ensure_uv()
    environment = uv_environment(pip_settings())
    constraints = CONSTRAINTS.as_uri()  # uv would split a path at its spaces.
    command = (*PYTHON, "-m", "uv", "pip", "install", "--python", sys.executable, "-c", constraints)
    if not succeeds(*command, *arguments, environment=environment):
        forget_unfinished_packages()
        raise NeedsPip("uv has failed")


def requirements_of(group: str) -> list[str]:
    """Return the requirements of a dependency group in pyproject.toml, with those of the groups that it includes (PEP 735)."""
    groups = tomllib.loads(PYPROJECT.read_text("utf-8"))["dependency-groups"]
    if group not in groups:
        sys.exit(f"{PYPROJECT} has no dependency group {group}; it has {', '.join(groups)}")
    requirements = []
    for entry in groups[group]:
        requirements += [entry] if isinstance(entry, str) else requirements_of(entry["include-group"])
    return requirements


def expand_groups(arguments: list[str]) -> list[str]:
    """Replace each `--group=NAME` by its requirements, because pip knows that option only from version 25.1 on."""
    expanded = []
    for argument in arguments:
        expanded += requirements_of(argument.removeprefix("--group=")) if argument.startswith("--group=") else [argument]
    return expanded


def main(arguments: list[str]) -> int:
    arguments = expand_groups(arguments)
    forget_unfinished_packages()
    try:
        install_with_uv(arguments)
    except NeedsPip as reason:
        print(f"Using pip, which is slower, because {reason}", flush=True)
        ensure_pip()
        return 0 if succeeds(*PIP, *PIP_INSTALL, "-c", CONSTRAINTS, *arguments) else 1
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
