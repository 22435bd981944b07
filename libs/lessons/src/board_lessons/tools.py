"""Builds the shell commands that repeat a drill (an experiment of the lessons) with Kafka's own tools, on the user's cluster.

`Drill.kafka` has the commands as templates. `{broker}` is one address, and `{brokers}` all of them. `{kill}`, `{hang}`,
`{resume}` and `{restart}` act on the broker whose id is in the shell variable `id`. `{tinykraft}` is our broker's program. The
lines must work in bash and zsh, and use no file, since a tool may run in a container.
A "board" is an installation of this project.
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass, replace

from board_lessons.drill import Drill
from board_lessons.text import PROGRAM, Text

USUAL = "127.0.0.1:9092,127.0.0.1:9093,127.0.0.1:9094"  # The brokers of a default local installation.
SECOND_DATA, SECOND_PORT_BASE = "data/lessons", 28000  # The data directory and first port of a second, temporary installation.
# Where a tool's command begins. `timeout` counts as part of it: it must signal the tool itself, and macOS has none.
TOOL = re.compile(r"(?P<pipe>\| )?(?P<command>(timeout (-s \w+ )?\d+ )?(kafka-[a-z-]+\.sh|tinykraft) )")

NOT_OFFERED = Text(
    "이 훈련에는 게시판이 직접 켠 브로커 세 대가 필요합니다. 프로젝트 폴더에서 다음 명령을 실행하면 연습용 게시판을 따로 켜서 "
    "측정합니다. 지금 게시판은 건드리지 않습니다.",
    "This drill needs three brokers that the board has started itself. In the project's directory, these commands measure it "
    "on a second board, and leave this one alone.",
)
NEEDED = Text(
    "프로젝트 폴더에서 한 줄씩 실행하세요. Apache Kafka(4.2 이상)의 bin 폴더가 PATH에 있어야 합니다.",
    "Run them line by line in the project's directory, with the directory bin of Apache Kafka (4.2 or newer) in your PATH.",
)
NEEDED_IN_COMPOSE = Text(
    "프로젝트 폴더에서 bash나 zsh에 한 줄씩, 또는 한꺼번에 붙여 넣으세요. Docker만 있으면 됩니다. kafka 컨테이너에 Kafka의 "
    "스크립트와 이름과 옵션이 같은 도구가 들어 있습니다.",
    "Paste them into bash or zsh in the project's directory, line by line or all at once. You need only Docker: the container "
    "kafka has tools with the names and options of Kafka's scripts.",
)
WITHOUT_TOOLS = Text(
    "Kafka 도구가 없다면 연습용 게시판을 따로 켜서 측정할 수 있습니다.",
    "Without Kafka's tools, a second board can measure the same.",
)


@dataclass(frozen=True)
class Place:
    """The brokers' addresses, and the commands that kill, suspend, resume and restart one."""

    brokers: str
    kill: str
    hang: str
    resume: str
    restart: str
    start: str | None = None  # Starts a killed broker again; None where the board does that itself.
    container: str | None = None  # The Compose service that runs the tools; None if they are installed on this machine.

    @property
    def broker(self) -> str:
        return self.brokers.partition(",")[0]


def place(bootstrap_servers: str = USUAL, ports: Mapping[int, int] | None = None) -> Place:
    """Return the commands for brokers on this machine. Broker 1 has the first address, and the others the next ports.

    `ports` maps broker ids to their actual ports, for brokers that do not follow this rule.
    """
    base_port = int(bootstrap_servers.partition(",")[0].rpartition(":")[2]) - 1
    exceptions = "".join(f"id == {node} ? {port} : " for node, port in (ports or {}).items() if port != base_port + node)
    # Signals the process that listens on the port of broker `$id`, which the shell computes: `$((id == 4 ? 9118 : 9091 + id))`.
    template = f"kill -{{}} $(lsof -t -i :$(({exceptions}{base_port} + id)) -s TCP:LISTEN)"
    kill, hang, resume, restart = (template.format(signal) for signal in ("KILL", "STOP", "CONT", "TERM"))
    return Place(bootstrap_servers, kill, hang, resume, restart)


def in_compose(published: str) -> Place:
    """Return the commands for Docker Compose. `published` has the addresses at which the tools reach the brokers.

    A killed broker gets `start`, because `up` would recreate its container if the user's shell has other port or image variables.
    """
    return Place(published, *(f"docker compose {verb} broker-$id" for verb in ("kill", "pause", "unpause", "restart", "start")))


# For a machine that has only Docker. The addresses are those inside the project's network.
ONLY_DOCKER = replace(in_compose("broker-1:19092,broker-2:19092,broker-3:19092"), container="kafka")


def topics(drill: Drill) -> tuple[str, ...]:
    """The topics that the drill's commands create and use."""
    return tuple(re.findall(r"--create .*--topic (\S+)", "\n".join(drill.kafka)))


def commands(drill: Drill, where: Place) -> tuple[str, ...]:
    """The drill's commands as they can be copied into a shell."""
    placeholders = vars(where) | {"broker": where.broker, "tinykraft": "tinykraft" if where.container else f"{PROGRAM} broker"}
    lines = tuple(line.format(**placeholders) for line in drill.kafka)
    if where.container:
        lines = tuple(_in_container(line, where.container) for line in lines)
    else:  # macOS has no `timeout`, but it has Perl. The alarm survives `exec`, and ends the tool as abruptly as SIGKILL.
        lines = tuple(re.sub(r"^timeout (?:-s \w+ )?(\d+) ", r"perl -e 'alarm \1; exec @ARGV' ", line) for line in lines)
    kills_a_broker = any("{kill}" in line for line in drill.kafka)
    return (*lines, where.start) if kills_a_broker and where.start else lines


def _in_container(line: str, service: str) -> str:
    """Run each tool of the line in a new container of a Compose service.

    Without -T, pipes and background jobs would fail for lack of a terminal. Without -i=false, a tool that is not fed by a pipe
    would swallow the lines that were pasted after it.
    """

    def prefixed(tool: re.Match[str]) -> str:
        run = "| docker compose run --rm -T" if tool["pipe"] else "docker compose run --rm -T -i=false"
        return f"{run} {service} {tool['command']}"

    return TOOL.sub(prefixed, line)


def on_second_board(drill: Drill, language: str | None = None, program: str = PROGRAM) -> tuple[str, ...]:
    """Return commands that run the drill on a temporary installation with its own brokers. `language` defaults to the shell's."""
    return (
        f"BOARD_UPLOADS= BOARD_BOOTSTRAP_SERVERS= {program} up --detach --data {SECOND_DATA} --port-base {SECOND_PORT_BASE}",
        f"{program} drill {drill.name} --data {SECOND_DATA}" + (f" --language {language}" if language else ""),
        f"{program} down --data {SECOND_DATA}",
    )
