"""Finds an installation of Apache Kafka, builds its start command, and records which of the board's brokers run it.

`drills.migration` moves a broker from tinykraft to Apache Kafka, keeping its directory, ports and settings (docs/migration.md).
"""

import json
import os
import re
import shutil
import subprocess
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass
from pathlib import Path

from board_cli.errors import CliError
from board_cli.files import write_atomically
from board_cli.installation import PROGRAM

FILE = "apache-kafka.json"
HOME = "KAFKA_HOME"
START_SCRIPT = "kafka-server-start.sh"
HEAP = "512m"
JARS = "libs/kafka_2.13-*.jar"
VERSION = re.compile(r"-(?P<major>\d+)\.(?P<minor>\d+)[^-]*\.jar$")  # Finds 4 and 3 in a name such as kafka_2.13-4.3.1.jar.
OLDEST, OLDEST_JAVA = (4, 3), 17  # The oldest supported versions of Apache Kafka and of Java.
JAVA_VERSION = re.compile(r'version "(?P<major>\d+)')
JAVA_SECONDS = 30  # The timeout for `java -version`.


@dataclass(frozen=True)
class ApacheKafka:
    """An installation of Apache Kafka, and the ids of the brokers that use it."""

    java: str
    home: str
    brokers: tuple[int, ...] = ()

    def command(self, settings: Mapping[str, str], log_directory: Path, java_options: Sequence[str] = ()) -> tuple[str, ...]:
        """Return the command that Kafka's start script would run. The properties file is /dev/null; settings are --override."""
        logging = Path(self.home) / "config" / "log4j2.yaml"
        options = [f"-Dkafka.logs.dir={log_directory / 'apache-kafka'}", *java_options]
        if logging.exists():
            options.append(f"-Dlog4j2.configurationFile={logging.as_uri()}")
        overrides = [part for name, value in settings.items() for part in ("--override", f"{name}={value}")]
        classes = str(Path(self.home) / "libs" / "*")
        return (self.java, f"-Xmx{HEAP}", "-XX:+UseG1GC", *options, "-cp", classes, "kafka.Kafka", os.devnull, *overrides)

    def save(self, data: Path) -> None:
        """Write the file atomically: the supervisor (the process of `./board up`) may read it at any time."""
        write_atomically(data / FILE, json.dumps(asdict(self)) + "\n")

    def check(self, data: Path) -> None:
        """Raises CliError if brokers need the installation, and it no longer exists."""
        for path in (self.java, self.home) if self.brokers else ():
            if not Path(path).exists():
                raise CliError(
                    f"brokers of this board are Apache Kafka, and {path} is no longer there: put it back, "
                    f"or remove {data / FILE} and they start as tinykraft"
                )


def chosen(data: Path) -> ApacheKafka | None:
    """Return the recorded installation, or None if no broker ever ran Apache Kafka. Raises CliError if the file is damaged."""
    try:
        fields = json.loads((data / FILE).read_text("utf-8"))
        return ApacheKafka(fields["java"], fields["home"], tuple(fields["brokers"]))
    except FileNotFoundError:
        return None
    except (ValueError, KeyError, TypeError) as error:
        raise CliError(f"{data / FILE} is damaged: remove it, and all brokers start as tinykraft") from error


def installed() -> ApacheKafka:
    """Return the installation in KAFKA_HOME or PATH. Raises CliError if Apache Kafka or Java is missing or too old."""
    candidates = [shutil.which("java", path=f"{os.environ.get('JAVA_HOME')}/bin"), shutil.which("java")]
    java = next((path for path in candidates if path is not None and _java_version(path) >= OLDEST_JAVA), None)
    if java is None:
        raise CliError(
            f"Apache Kafka needs Java {OLDEST_JAVA} or newer, and there is none in "
            "JAVA_HOME or PATH (Debian: default-jre-headless)"
        )
    script = shutil.which(START_SCRIPT)
    home = os.environ.get(HOME) or (str(Path(script).resolve().parents[1]) if script else "")  # The script is in HOME/bin.
    if not home:
        raise CliError(
            f"unpack Apache Kafka 4.3 or newer (https://kafka.apache.org/downloads), and name its directory in {HOME}, "
            f"as in {HOME}=/opt/kafka_2.13-4.3.1 {PROGRAM} drill move-to-kafka"
        )
    if not any(_is_new_enough(jar.name) for jar in Path(home).glob(JARS)):
        raise CliError(f"{home} is not an unpacked Apache Kafka 4.3 or newer: its {JARS} is missing, or older")
    return ApacheKafka(java, str(Path(home).resolve()))


def _java_version(java: str) -> int:
    """Return the major version of Java, or 0 if it is unknown."""
    try:
        result = subprocess.run([java, "-version"], capture_output=True, text=True, timeout=JAVA_SECONDS, check=False)
    except (OSError, subprocess.TimeoutExpired):
        return 0
    match = JAVA_VERSION.search(result.stderr)
    return int(match["major"]) if match else 0


def _is_new_enough(jar: str) -> bool:
    match = VERSION.search(jar)
    return match is not None and (int(match["major"]), int(match["minor"])) >= OLDEST
