"""Builds a distribution that bundles other members (Python projects) of this repository, instead of requiring them (ADR 0037).

If we required them by name, whoever owns that name at a package index could supply the code. So `[tool.bundle] dependencies` in a
pyproject.toml lists members by path, beside ordinary requirements. The wheel contains a copy of those members in a private
directory, which a .pth file appends to `sys.path`, and inherits their requirements. No two distributions install the same file.

Each member names this file as its hook for pdm-backend, which calls the functions `pdm_build_*` (ADR 0037). It is in libs/wire
because all members need that library, so a copy of only some directories has the hook too.
"""

import io
import locale
import re
import runpy
import sys
import tempfile
import tomllib
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:  # setup.py uses this file without pdm-backend.
    from pdm.backend.hooks import Context

HOOK = Path(__file__).resolve()
COMPILE_SCRIPT = HOOK.with_name("compile_walk.py")
# pdm-backend ignores a hook that is missing, and would build an incomplete wheel. So each pyproject.toml has this invalid key in
# `wheel-data`, which stops the build with these words unless the hook has removed it.
MISSING_HOOK_GUARD = "the build needs libs/wire of the repository; copy it too"
# A source distribution has no checkout around it: it holds what was collected from one under these names.
SDIST_FILES, SDIST_REQUIREMENTS = Path("bundle"), Path("bundle-requirements.txt")
# Where `board_cli.services` looks for installed services.
SERVICES = "board_services"
# A path, which may have wildcards, and its extras: ../libs/servicekit[service]
MEMBER = re.compile(r"(?P<path>\.[^\[]*)(\[(?P<extras>.*)\])?")


@dataclass
class Bundle:
    """The requirements and files that a project takes from the members that it depends on."""

    requirements: set[str] = field(default_factory=set)
    # Path in the bundle's directory -> content.
    files: dict[str, bytes] = field(default_factory=dict)
    # The members' directories `src`, for an editable installation.
    sources: set[Path] = field(default_factory=set)
    # The names of their distributions.
    names: set[str] = field(default_factory=set)


def collect(project: Path) -> Bundle:
    """Return the bundle of the project in this directory, which is in a checkout or an unpacked source distribution."""
    if (project / SDIST_REQUIREMENTS).is_file():
        return Bundle(set((project / SDIST_REQUIREMENTS).read_text("utf-8").splitlines()), files_in(project / SDIST_FILES))
    bundle = Bundle()
    add(bundle, project.resolve(), extras=[])
    # A service may name a member as any requirement. The bundle has it, so no index is asked for it.
    bundle.requirements = {text for text in bundle.requirements if name_in(text) not in bundle.names}
    is_root = (project / "libs/wire").is_dir()  # The root has no code of its own.
    if not is_root:
        require_code(project / "src")
    for source in sorted(bundle.sources):
        require_code(source)
        bundle.files |= files_in(source)
    return bundle


def require_code(source: Path) -> None:
    if not any(source.rglob("*.py")):
        raise SystemExit(f"the build needs the code in {source}, which is not there; copy it too, or build in a whole checkout")


def name_in(requirement: str) -> str:
    """Return the normalised distribution name (PEP 503) of a requirement."""
    return re.sub(r"[-_.]+", "-", re.split(r"[^\w.-]", requirement.strip())[0]).lower()


def add(bundle: Bundle, project: Path, extras: list[str]) -> None:
    """Add the project's requirements and members to the bundle, recursively."""
    try:
        manifest = tomllib.loads((project / "pyproject.toml").read_text("utf-8"))
    except ValueError as error:
        raise SystemExit(f"{project / 'pyproject.toml'} cannot be read as TOML: {error}") from None
    bundle.names.add(name_in(manifest["project"]["name"]))
    tool = manifest.get("tool", {})
    if "board" in tool:
        bundle.files |= service_files(project)
    needed = [*manifest["project"].get("dependencies", []), *tool.get("bundle", {}).get("dependencies", [])]
    needed += [requirement for extra in extras for requirement in manifest["project"]["optional-dependencies"][extra]]
    for requirement in needed:
        member = MEMBER.fullmatch(requirement)
        if member is None:
            bundle.requirements.add(requirement)
            continue
        found = [path.parent.resolve() for path in project.glob(f"{member['path']}/pyproject.toml")]
        if not found:
            raise SystemExit(f"{project} needs {member['path']}, which is not there; build it in a whole checkout")
        for directory in found:
            bundle.sources.add(directory / "src")
            add(bundle, directory, member["extras"].split(",") if member["extras"] else [])
    # One wheel serves all extras, so it always contains their members. Each extra lists its members' requirements itself.
    bundle.sources |= {(project / path / "src").resolve() for path in tool.get("bundle", {}).get("for-extras", [])}


def service_files(service: Path) -> dict[str, bytes]:
    """Return the files that `board up` needs besides a service's package: manage.py and the service's manifest."""
    packages = [settings.parent.name for settings in service.glob("src/*/settings.py")]
    if len(packages) != 1:
        raise SystemExit(f"{service}: there must be one package with settings, src/PACKAGE/settings.py")
    manifest = f'package = "{packages[0]}"\n\n'.encode() + (service / "pyproject.toml").read_bytes()
    directory = f"{SERVICES}/{service.name}"
    return {f"{directory}/service.toml": manifest, f"{directory}/manage.py": (service / "manage.py").read_bytes()}


def files_in(directory: Path) -> dict[str, bytes]:
    """Return the contents of all files by relative path, without caches, build metadata and editor backups."""
    paths = [path.relative_to(directory) for path in sorted(directory.rglob("*")) if path.is_file()]
    left_over = re.compile(r"__pycache__|.*\.egg-info|\..*|.*~")
    return {path.as_posix(): (directory / path).read_bytes() for path in paths if not any(map(left_over.fullmatch, path.parts))}


def bundle_directory(name: str) -> str:
    return f"{name.replace('-', '_')}_bundle"


def editable_only_sources(project: Path) -> set[Path]:
    """Return the directories `src` of the members in `[tool.bundle] for-editable`, which no wheel contains."""
    manifest = tomllib.loads((project / "pyproject.toml").read_text("utf-8"))
    members = manifest.get("tool", {}).get("bundle", {}).get("for-editable", [])
    return {(project / member / "src").resolve() for member in members}


def added_files(project: Path, name: str, target: str) -> dict[str, bytes]:
    """Return what the bundle adds to the "sdist", "wheel" or "editable" wheel of the distribution with this name."""
    bundle = collect(project)
    directory = bundle_directory(name)
    if target == "sdist":
        files = {f"{SDIST_FILES}/{path}": content for path, content in bundle.files.items()}
        requirements = "\n".join(sorted(bundle.requirements)).encode()
        scripts = {f"libs/wire/{script.name}": script.read_bytes() for script in (HOOK, COMPILE_SCRIPT)}
        return files | scripts | {SDIST_REQUIREMENTS.name: requirements}
    if target == "editable":
        sources = bundle.sources | editable_only_sources(project)
        # Every supported Python reads a .pth file in the locale's encoding, which on Windows is not UTF-8.
        files, paths = {}, "".join(f"{path}\n" for path in sorted(sources)).encode(locale.getencoding())
    else:
        files, paths = {f"{directory}/{path}": content for path, content in bundle.files.items()}, f"{directory}\n".encode()
    return files | {f"{directory}.pth": paths} if bundle.files else {}


def write_files(directory: Path, files: dict[str, bytes]) -> None:
    for path, content in files.items():
        (directory / path).parent.mkdir(parents=True, exist_ok=True)
        (directory / path).write_bytes(content)


def add_compiled_loop(context: "Context") -> None:
    """Compile the broker's loop over records into a wheel that contains the broker, if this machine can."""
    script = runpy.run_path(str(COMPILE_SCRIPT))
    places = [context.root / "src", context.root / SDIST_FILES, *context.bundle.sources]
    sources = [place / script["SOURCE"] for place in places if (place / script["SOURCE"]).is_file()]
    directory = bundle_directory(context.config.metadata["name"])
    if not sources or not script["compile_into"](context.build_dir / directory, sources[0]):
        return
    context.config.build_config["is-purelib"] = False  # The wheel gets the tags of this Python and platform.
    if context.target == "editable":
        with (context.build_dir / f"{directory}.pth").open("ab") as paths:
            paths.write(f"{directory}\n".encode())


def pdm_build_initialize(context: "Context") -> None:
    """Fill in the requirements, and build outside the checkout, which may be read-only."""
    context.config.build_config.wheel_data.pop(MISSING_HOOK_GUARD, None)
    context.bundle = collect(context.root)
    context.config.metadata["dependencies"] = sorted(context.bundle.requirements)
    context.config.metadata["dynamic"] = [key for key in context.config.metadata.get("dynamic", []) if key != "dependencies"]
    context.temporary = tempfile.TemporaryDirectory()  # It is removed together with the context.
    context.build_dir = Path(context.temporary.name)
    if isinstance(sys.stdout, io.TextIOWrapper):
        sys.stdout.reconfigure(errors="replace")  # The back end prints paths, which a code page of Windows may not have.


def pdm_build_update_files(context: "Context", files: dict[str, Path]) -> None:
    """Choose the project's own files by the same rule as the bundle's. The back end packs all that is in the build directory."""
    files.clear()
    if context.target != "editable":
        write_files(context.build_dir / ("src" if context.target == "sdist" else ""), files_in(context.root / "src"))
    write_files(context.build_dir, added_files(context.root, context.config.metadata["name"], context.target))
    if context.target == "sdist":
        context.config.build_config["custom-hook"] = "libs/wire/pdm_build.py"  # That is its own copy of this file.
    else:
        add_compiled_loop(context)
