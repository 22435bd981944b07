"""Java for the tests: downloads Kafka's jars from Maven Central, and runs Java programs with them.

The jars, our compiled classes and Kafka's class archive are cached outside the repository. Programs run in a reused JVM, in which
ProgramRunner.java isolates them from each other. One of Kafka's tools takes 10 to 40 ms of CPU there, and 1,300 ms in a new JVM.
Needs a JDK 17+ and, for the first use, Maven. KAFKA_PEER_LIBS names a directory that already holds the jars.
"""

import atexit
import hashlib
import os
import select
import shutil
import struct
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

VERSION = "4.3.1"
LOG4J_VERSION = "2.25.1"
JUNIT_VERSION = "5.13.1"
CLOUDEVENTS_VERSION = "5.1.0"
CLOUDEVENTS_KAFKA_VERSION = "4.0.1"
DOWNLOAD_TIMEOUT_SECONDS = 600
COMPILE_TIMEOUT_SECONDS = 300
END_TIMEOUT_SECONDS = 30
RUNNER = Path(__file__).with_name("ProgramRunner.java")
# The jars of Kafka's tools: their classes are loaded anew for every run, with whatever they keep in static fields.
PROGRAM_JARS = ("kafka-tools-", "kafka-shell-", "kafka_2.13-")
# The flags of JVMs for short programs, which are not worth optimising.
PROGRAM_FLAGS = ("-Xmx256m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC")
LOG4J = """appender.out.type=Console
appender.out.name=out
appender.out.layout.type=PatternLayout
appender.out.layout.pattern=[%d] %p %m (%c)%n
rootLogger.level=${sys:peer.log.level:-INFO}
rootLogger.appenderRef.out.ref=out
"""


class PeerMissing(Exception):
    """Java, Maven or the jars are unavailable. The message says which."""


def libs() -> Path:
    """The directory of Kafka's jars, downloaded on first use; PeerMissing says what is lacking."""
    if sys.platform == "win32":
        raise PeerMissing("the tests start Java only on POSIX systems")
    if shutil.which("javac") is None:
        raise PeerMissing("a Java Development Kit, 17 or newer, is not installed (Debian: default-jdk-headless)")
    named = os.environ.get("KAFKA_PEER_LIBS")
    if named:
        if not any(Path(named).glob("kafka_2.13-*.jar")):
            raise PeerMissing(f"KAFKA_PEER_LIBS={named} holds no kafka_2.13-*.jar")
        return Path(named)
    wanted = [("org.apache.kafka", name, VERSION) for name in ("kafka_2.13", "kafka-tools", "kafka-shell")]
    return _downloaded(_cache() / VERSION, wanted)


def streams_jars() -> list[Path]:
    """Kafka Streams and what it needs, downloaded on first use. They are apart from the others because RocksDB is large."""
    return sorted(_downloaded(_cache() / f"streams-{VERSION}", [("org.apache.kafka", "kafka-streams", VERSION)]).glob("*.jar"))


def workload_jars() -> list[Path]:
    """The programs of Kafka's own system tests and what they need, downloaded on first use. Some are in its jars of tests."""
    wanted = [("org.apache.kafka", name, VERSION) for name in ("kafka-tools", "trogdor", "kafka-streams")]
    wanted += [("org.apache.kafka", name, VERSION, "test") for name in ("kafka-streams", "kafka-clients")]
    wanted.append(("org.junit.jupiter", "junit-jupiter-api", JUNIT_VERSION))
    return sorted(_downloaded(_cache() / f"workloads-{VERSION}", wanted).glob("*.jar"))


def jars_of_release(version: str) -> list[Path]:
    """The tools and clients of another release of Kafka, downloaded on first use."""
    return sorted(_downloaded(_cache() / f"tools-{version}", [("org.apache.kafka", "kafka-tools", version)]).glob("*.jar"))


def broker_jars_of_release(version: str) -> list[Path]:
    """The broker of another release of Kafka, downloaded on first use. Before 4.0, that includes ZooKeeper."""
    return sorted(_downloaded(_cache() / f"broker-{version}", [("org.apache.kafka", "kafka_2.13", version)]).glob("*.jar"))


def jars_of_testcontainers(artifact: str, version: str) -> list[Path]:
    """Testcontainers' Kafka module, Kafka's client and what they need, downloaded on first use."""
    wanted = [("org.testcontainers", artifact, version), ("org.apache.kafka", "kafka-clients", VERSION)]
    return sorted(_downloaded(_cache() / f"testcontainers-{version}-{VERSION}", wanted).glob("*.jar"))


def cloudevents_jars() -> list[Path]:
    """The CloudEvents SDK with its JSON format and its Kafka binding, downloaded on first use."""
    wanted = [("io.cloudevents", name, CLOUDEVENTS_VERSION) for name in ("cloudevents-core", "cloudevents-json-jackson")]
    wanted += [("io.cloudevents", "cloudevents-kafka", CLOUDEVENTS_KAFKA_VERSION), ("org.apache.kafka", "kafka-clients", VERSION)]
    home = _cache() / f"cloudevents-{CLOUDEVENTS_VERSION}-{CLOUDEVENTS_KAFKA_VERSION}-{VERSION}"
    return sorted(_downloaded(home, wanted).glob("*.jar"))


def _downloaded(home: Path, wanted: Sequence[tuple[str, ...]]) -> Path:
    """`wanted` has the group, name and version of each artifact, and its classifier if it has one."""
    if not (home / "complete").exists():
        home.mkdir(parents=True, exist_ok=True)
        with _alone_in(home):
            if not (home / "complete").exists():
                _download(home, wanted)
    return home / "libs"


@contextmanager
def _alone_in(directory: Path) -> Iterator[None]:
    """Lock the directory against other test sessions."""
    import fcntl  # Windows has none, and imports this module too.

    descriptor = os.open(directory, os.O_RDONLY)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX)
        yield
    finally:
        os.close(descriptor)


def jars() -> list[Path]:
    """Return Kafka's jars in a fixed order, because a class archive is valid for only one class path."""
    return sorted(libs().glob("*.jar"))


def _cache() -> Path:
    return Path(os.environ.get("XDG_CACHE_HOME", Path.home() / ".cache")) / "board-kafka-peer"


def _download(home: Path, wanted: Sequence[tuple[str, ...]]) -> None:
    if shutil.which("mvn") is None:
        raise PeerMissing("Maven is not installed (Debian: maven), or set KAFKA_PEER_LIBS")
    log4j = [("org.apache.logging.log4j", name, LOG4J_VERSION) for name in ("log4j-core", "log4j-slf4j-impl")]
    tags = ("groupId", "artifactId", "version", "classifier")
    elements = ["".join(f"<{tag}>{text}</{tag}>" for tag, text in zip(tags, parts, strict=False)) for parts in (*wanted, *log4j)]
    dependencies = "".join(f"<dependency>{element}</dependency>" for element in elements)
    (home / "pom.xml").write_text(
        '<project xmlns="http://maven.apache.org/POM/4.0.0"><modelVersion>4.0.0</modelVersion>'
        "<groupId>peer</groupId><artifactId>peer</artifactId><version>1</version>"
        f"<dependencies>{dependencies}</dependencies></project>"
    )
    command = ["mvn", "-q", "-f", str(home / "pom.xml"), "dependency:copy-dependencies", f"-DoutputDirectory={home / 'libs'}"]
    done = subprocess.run(command, capture_output=True, text=True, timeout=DOWNLOAD_TIMEOUT_SECONDS, check=False)
    if done.returncode != 0:
        raise PeerMissing(f"Maven could not fetch Kafka {VERSION}: {done.stdout[-800:]}")
    (home / "complete").touch()


def java(arguments: Sequence[str], *, log_level: str = "ERROR", classpath: Sequence[Path] = ()) -> list[str]:
    """The command that runs a class with Kafka's jars, or with those of `classpath`."""
    places = os.pathsep.join(map(str, classpath or jars()))
    log4j = Path(tempfile.gettempdir()) / f"board-peer-log4j2-{os.getuid()}.properties"
    if not log4j.exists() or log4j.read_text() != LOG4J:
        whole = log4j.with_suffix(f".{os.getpid()}")  # another session's JVM may be reading it
        whole.write_text(LOG4J)
        whole.replace(log4j)
    return ["java", "-cp", places, f"-Dlog4j2.configurationFile={log4j}", f"-Dpeer.log.level={log_level}", *arguments]


def compiled(source: Path, classpath: Sequence[Path] = ()) -> Path:
    """The directory with the classes of one of our sources, compiled on first use with Kafka's jars, or with `classpath`."""
    classes = _cache() / "classes" / hashlib.sha256(source.read_bytes()).hexdigest()
    if not classes.exists():
        classes.parent.mkdir(parents=True, exist_ok=True)
        made = tempfile.mkdtemp(dir=classes.parent)
        places = os.pathsep.join(map(str, classpath or jars()))
        command = ["javac", "--release", "17", "-encoding", "UTF-8", "-cp", places, "-d", made, str(source)]
        done = subprocess.run(command, capture_output=True, text=True, timeout=COMPILE_TIMEOUT_SECONDS, check=False)
        assert done.returncode == 0, done.stdout + done.stderr
        try:
            Path(made).rename(classes)
        except OSError:  # another session was faster
            shutil.rmtree(made)
    return classes


def class_archive() -> Path:
    """Where the classes of a running Kafka are kept for its next start (`-XX:SharedArchiveFile`), by JVM and jars."""
    command = Path(shutil.which("java") or "java").resolve()
    made_of = (command, command.stat().st_mtime_ns, *jars())
    return _cache() / f"kafka-{hashlib.sha256(repr(made_of).encode()).hexdigest()}.jsa"


class ProgramRunner:
    """A JVM that runs one program at a time. It ends with this process, which holds its standard input."""

    def __init__(self) -> None:
        self._programs = [jar for jar in jars() if jar.name.startswith(PROGRAM_JARS)]
        shared = [compiled(RUNNER), *(jar for jar in jars() if jar not in self._programs)]
        self._output = tempfile.TemporaryFile("w+")  # noqa: SIM115 - closed with the JVM
        self._errors = tempfile.TemporaryFile("w+")  # noqa: SIM115 - closed with the JVM
        self._status, status = os.pipe()
        self._process = subprocess.Popen(
            java([*PROGRAM_FLAGS, "ProgramRunner", f"/dev/fd/{status}"], classpath=shared),
            stdin=subprocess.PIPE,
            stdout=self._output,
            stderr=self._errors,
            pass_fds=[status],
        )
        os.close(status)
        atexit.register(self.close)

    def run(
        self, main: str, arguments: Sequence[str], classes: Sequence[Path], stdin: str, timeout_seconds: float
    ) -> "subprocess.CompletedProcess[str]":
        """Run a program. Like `subprocess.run`, it returns a CompletedProcess or raises TimeoutExpired."""
        for file in (self._output, self._errors):  # the JVM shares their file position
            file.seek(0)
            file.truncate()
        places = os.pathsep.join(map(str, [*self._programs, *classes]))
        parts = [part.encode() for part in (places, main, stdin, *arguments)]
        assert self._process.stdin is not None
        self._process.stdin.write(struct.pack(">i", len(parts)))
        self._process.stdin.writelines(struct.pack(">i", len(part)) + part for part in parts)
        self._process.stdin.flush()
        ended = select.poll()
        ended.register(self._status, select.POLLIN)
        if not ended.poll(timeout_seconds * 1000):
            self.close()
            raise subprocess.TimeoutExpired([main, *arguments], timeout_seconds)
        answer = os.read(self._status, 1)
        returncode = answer[0] if answer else self._process.wait(END_TIMEOUT_SECONDS)
        for file in (self._output, self._errors):
            file.seek(0)
        return subprocess.CompletedProcess([main, *arguments], returncode, self._output.read(), self._errors.read())

    @property
    def alive(self) -> bool:
        return self._process.returncode is None

    def close(self) -> None:
        atexit.unregister(self.close)
        self._process.kill()
        self._process.communicate()
        os.close(self._status)
        self._output.close()
        self._errors.close()


_idle: list[ProgramRunner] = []


def run_program(
    main: str, *arguments: str, classes: Sequence[Path] = (), stdin: str = "", timeout_seconds: float
) -> "subprocess.CompletedProcess[str]":
    """Run a class of Kafka's tools, or one in the directories `classes`, to its end."""
    runner = _idle.pop() if _idle else ProgramRunner()
    done = runner.run(main, arguments, classes, stdin, timeout_seconds)
    if runner.alive:
        _idle.append(runner)
    else:
        runner.close()
    return done
