"""Builds a distribution that bundles other members (Python projects) of this repository, instead of requiring them (ADR 0037).

If we required them by name, whoever owns that name at a package index could supply the code. So `[tool.bundle] dependencies` in a
pyproject.toml lists members by path, beside ordinary requirements. The wheel contains a copy of those members in a private
directory, which a .pth file appends to `sys.path`, and inherits their requirements. No two distributions install the same file.

The setup.py of each such member is a symbolic link to this file. setuptools runs it in the directory of the project being built.
"""

import base64
import hashlib
import re
import tempfile
import tomllib
import zipfile
from dataclasses import dataclass, field
from pathlib import Path

from setuptools import Command, setup
from setuptools.command.bdist_wheel import bdist_wheel
from setuptools.command.editable_wheel import editable_wheel
from setuptools.command.sdist import sdist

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
    for source in sorted(bundle.sources):
        bundle.files |= files_in(source)
    return bundle


def name_in(requirement: str) -> str:
    """Return the normalised distribution name (PEP 503) of a requirement."""
    return re.sub(r"[-_.]+", "-", re.split(r"[^\w.-]", requirement.strip())[0]).lower()


def add(bundle: Bundle, project: Path, extras: list[str]) -> None:
    """Add the project's requirements and members to the bundle, recursively."""
    manifest = tomllib.loads((project / "pyproject.toml").read_text("utf-8"))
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


def extend_wheel(command: Command, files: dict[str, bytes], paths: list[str]) -> None:
    """Add files to the wheel that the command has built, and a .pth file with these paths. RECORD lists them for uninstalling."""
    name = bundle_directory(command).removesuffix("_bundle")
    wheel = max(Path(command.dist_dir).glob(f"{name}-*.whl"), key=lambda path: path.stat().st_mtime)
    added = {**files, f"{name}_bundle.pth": "".join(f"{path}\n" for path in paths).encode()}
    with zipfile.ZipFile(wheel) as archive:
        built = {entry: archive.read(entry) for entry in archive.infolist()}
    record = next(entry for entry in built if entry.filename.endswith(".dist-info/RECORD"))
    with zipfile.ZipFile(wheel, "w") as archive:
        for path, content in added.items():
            entry = zipfile.ZipInfo(path, record.date_time)
            entry.external_attr = record.external_attr
            archive.writestr(entry, content, zipfile.ZIP_DEFLATED)
            digest = base64.urlsafe_b64encode(hashlib.sha256(content).digest()).rstrip(b"=").decode()
            built[record] += f"{path},sha256={digest},{len(content)}\n".encode()
        for entry, content in built.items():
            archive.writestr(entry, content)


def bundle_directory(command: Command) -> str:
    """Return the name of the directory for bundled members, which is unique to the distribution."""
    return f"{command.distribution.get_name().replace('-', '_')}_bundle"


class Wheel(bdist_wheel):
    """Builds a wheel that contains copies of the members."""

    def run(self) -> None:
        super().run()
        directory = bundle_directory(self)
        extend_wheel(self, {f"{directory}/{path}": content for path, content in collect(Path()).files.items()}, [directory])


class EditableWheel(editable_wheel):
    """Builds an editable wheel that points to the members in the checkout."""

    def run(self) -> None:
        super().run()
        extend_wheel(self, {}, sorted(map(str, collect(Path()).sources)))


class SourceDistribution(sdist):
    """Builds a source distribution that contains the bundle, so that a wheel can be built without the checkout."""

    def make_release_tree(self, base_dir: str, files: list[str]) -> None:
        super().make_release_tree(base_dir, [name for name in files if name != "setup.py"])  # it may be a link
        bundle = collect(Path())
        contents = {SDIST_FILES / path: content for path, content in bundle.files.items()}
        contents[SDIST_REQUIREMENTS] = "\n".join(sorted(bundle.requirements)).encode()
        contents[Path("setup.py")] = Path("setup.py").read_bytes()
        for path, content in contents.items():
            (base_dir / path).parent.mkdir(parents=True, exist_ok=True)
            (base_dir / path).write_bytes(content)


if __name__ == "__main__":
    # A persistent build/ directory would put modules that have since been deleted into the next wheel.
    with tempfile.TemporaryDirectory() as build_base:
        setup(
            install_requires=sorted(collect(Path()).requirements),
            cmdclass={"bdist_wheel": Wheel, "editable_wheel": EditableWheel, "sdist": SourceDistribution},
            options={"build": {"build_base": build_base}},
        )
