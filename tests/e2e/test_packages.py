"""Installs our wheels in an empty environment, and uses them from a project that has its own package called `broker`.

The wheel `tinykraft` is our Kafka broker, with a pytest plugin that provides `kafka_cluster` and `kafka_topic`. It bundles a
private copy of our protocol library `tinykraft-wire`, which is also a wheel of its own (a "member" of this repository).
"""

import shutil
import subprocess
import sys
from pathlib import Path
from zipfile import ZipFile

import pytest
from tinykraft import __version__
from wheels import ROOT, TIMEOUT_S, build, copy_sources, install, must, pip, run, skip_without_compiler

# A user's project. Our broker's source directory is also called `broker`, and that name must not clash.
PROJECT = {
    "broker/__init__.py": "",
    "broker/testing.py": 'BROKER = "somebody else\'s"',
    "tests/test_orders.py": """
from broker.testing import BROKER
from confluent_kafka import Producer

def test_a_cluster_beside_a_broker_of_ones_own(kafka_cluster, kafka_topic):
    topic = kafka_topic()
    kafka_cluster.kill(kafka_cluster.leader_of(topic, 0))
    producer = Producer({"bootstrap.servers": kafka_cluster.bootstrap_servers})
    producer.produce(topic, BROKER.encode())
    assert producer.flush(60) == 0
""",
    "tests/test_sums.py": "def test_sums():\n    assert 1 + 1 == 2\n",
}
# A user's own service, made as the manual of 0.16 said.
SERVICE = {
    "manage.py": "",
    "src/mine/__init__.py": "",
    "src/mine/settings.py": "",
    "pyproject.toml": """
build-system = { requires = ["setuptools>=77"], build-backend = "setuptools.build_meta" }
project = { name = "mine", version = "1", dynamic = ["dependencies"] }
tool.bundle.dependencies = ["../../libs/wire"]
tool.board.port = 8
""",
}

pytestmark = pytest.mark.timeout(3 * TIMEOUT_S)


@pytest.fixture(scope="module")
def wheels(tmp_path_factory: pytest.TempPathFactory) -> dict[str, Path]:
    return {wheel.name.partition("-")[0]: wheel for wheel in build(tmp_path_factory.mktemp("packages"), "libs/wire", "broker")}


@pytest.fixture(scope="module")
def python(wheels: dict[str, Path], tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The interpreter of an environment that has the broker's wheel, pytest and a client."""
    return install(tmp_path_factory.mktemp("environment"), wheels["tinykraft"], "pytest", "confluent-kafka")


@pytest.fixture
def project(tmp_path: Path) -> Path:
    for name, text in PROJECT.items():
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text(text)
    return tmp_path


def test_project_with_its_own_broker_package_can_run_a_cluster(python: Path, project: Path) -> None:
    assert "2 passed" in must(project, python, "-m", "pytest")
    assert must(project, python.with_name("tinykraft"), "--version").strip() == __version__


def test_wheels_have_the_licence(wheels: dict[str, Path]) -> None:
    for name, path in wheels.items():
        with ZipFile(path) as wheel:
            assert wheel.read(f"{name}-{__version__}.dist-info/licenses/LICENSE") == (ROOT / "LICENSE").read_bytes()


def test_broken_installation_fails_only_the_tests_that_use_it(python: Path, project: Path) -> None:
    """The pytest plugin is loaded in every session, so loading it must not import the broker."""
    (project / "tinykraft.py").write_text("raise ImportError('broken on purpose')")
    assert "1 passed" in must(project, python, "-m", "pytest", "tests/test_sums.py")
    broken = run(project, python, "-m", "pytest", "tests/test_orders.py")
    assert "broken on purpose" in broken.stdout
    assert "1 error" in broken.stdout


def test_installed_member_takes_precedence_over_its_bundled_copy_and_uninstalls_cleanly(
    python: Path, wheels: dict[str, Path], tmp_path: Path
) -> None:
    # Prints the directory from which the library is imported.
    where = (python, "-c", "import tinykraft_wire.protocol as module; print(module.__path__[0].split('/')[-3])")
    must(tmp_path, *pip(python), "install", "--no-index", "--no-compile", wheels["tinykraft_wire"])
    assert must(tmp_path, *where) == "site-packages\n"
    must(tmp_path, *pip(python), "uninstall", "--yes", "tinykraft-wire")
    assert must(tmp_path, *where) == "tinykraft_bundle\n"


def test_users_service_with_a_link_to_the_roots_setup_py_still_builds(tmp_path: Path) -> None:
    """Such a service uses setuptools. `build` makes its wheel from a source distribution, and pip an editable one."""
    checkout = copy_sources(tmp_path)
    service = checkout / "services/mine"
    (service / "src/mine").mkdir(parents=True)
    for name, text in SERVICE.items():
        (service / name).write_text(text)
    (service / "setup.py").symlink_to("../../setup.py")
    must(checkout, sys.executable, "-m", "build", "--no-isolation", "--outdir", tmp_path, service)
    must(service, sys.executable, "-c", f"import setuptools.build_meta as backend; backend.build_editable({str(tmp_path)!r})")
    with ZipFile(tmp_path / "mine-1-py3-none-any.whl") as wheel:
        bundled = {"mine_bundle/tinykraft_wire/__init__.py", "mine_bundle/board_services/mine/service.toml"}
        assert {"mine/settings.py", *bundled} <= set(wheel.namelist())
        assert wheel.read("mine_bundle.pth") == b"mine_bundle\n"
        assert b"Requires-Dist: crc32c" in wheel.read("mine-1.dist-info/METADATA")
    with ZipFile(tmp_path / "mine-1-0.editable-py3-none-any.whl") as wheel:
        assert wheel.read("mine_bundle.pth").decode() == f"{checkout.resolve()}/libs/wire/src\n"


@pytest.fixture
def partial_copy(tmp_path: Path) -> Path:
    """Only the directories that the broker needs, as a Dockerfile would copy them."""
    copy = tmp_path / "partial copy"
    for member in ("broker", "libs/wire"):
        shutil.copytree(ROOT / member, copy / member, ignore=shutil.ignore_patterns("tests", "examples", "__pycache__"))
    return copy


def build_broker(copy: Path, kind: str, **variables: str) -> subprocess.CompletedProcess[str]:
    """Build the "wheel" or the "editable" wheel into the directory `copy`."""
    return run(copy / "broker", sys.executable, "-c", f"import pdm.backend; pdm.backend.build_{kind}('..')", **variables)


def test_partial_copy_without_a_compiler_builds_the_whole_pure_wheel(partial_copy: Path, wheels: dict[str, Path]) -> None:
    build_broker(partial_copy, "wheel", TINYKRAFT_COMPILED="", CC="", PATH="/nowhere")
    with ZipFile(partial_copy / f"tinykraft-{__version__}-py3-none-any.whl") as built, ZipFile(wheels["tinykraft"]) as whole:
        assert built.namelist() == whole.namelist()


@pytest.mark.parametrize("missing", ["libs/wire", "libs/wire/src", "broker/src"])
def test_build_names_the_directory_that_it_lacks(partial_copy: Path, missing: str) -> None:
    shutil.rmtree(partial_copy / missing)
    last_line = build_broker(partial_copy, "wheel").stderr.splitlines()[-1]
    assert missing in last_line and "copy it too" in last_line
    assert not list(partial_copy.glob("*.whl"))


@pytest.mark.parametrize("kind", ["wheel", pytest.param("editable", marks=pytest.mark.soak)])
def test_wheel_has_the_compiled_loop_and_platform_tags(partial_copy: Path, kind: str, tmp_path: Path) -> None:
    skip_without_compiler()
    assert build_broker(partial_copy, kind, TINYKRAFT_COMPILED="", CFLAGS="-O0").stderr == ""
    (wheel,) = partial_copy.glob(f"tinykraft-*-cp3{sys.version_info.minor}-*.whl")
    program = "from tinykraft.log.walk_loader import load_compiled; print(load_compiled().__file__)"
    assert "/tinykraft_bundle/_tinykraft_record_walk_" in must(tmp_path, install(tmp_path, wheel), "-c", program)
