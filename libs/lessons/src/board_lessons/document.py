"""Renders the lessons (statements about Kafka) and their drills (experiments with a quiz) as Markdown for `docs/learn`."""

from collections.abc import Iterable

from board_lessons import tools
from board_lessons.drill import Drill
from board_lessons.drills import DRILLS
from board_lessons.steps import LESSONS
from board_lessons.text import LANGUAGES, Text

FILES = {"ko": "README.ko.md", "en": "README.md"}  # File names as in the rest of the repository: English without a suffix.
TITLE = Text("Kafka 강의", "Kafka lessons")
OTHER_LANGUAGE = Text("[English](README.md)", "[한국어](README.ko.md)")
INTRODUCTION = Text(
    "Kafka의 동작을 하나씩 실험해 보는 강의 열아홉 개입니다. 강의마다 결과를 예상하고, 실제 클러스터에서 실험(훈련)을 실행한 "
    "뒤, 이유를 읽습니다. `./board up`이나 `docker compose up --build --wait`로 게시판을 켠 다음 "
    "<http://127.0.0.1:8000/learn>을 여세요. 터미널에서는 `./board drill NAME`으로, Compose에서는 `docker compose run --rm "
    "board drill NAME`으로 같은 훈련을 실행합니다.",
    "Each of these nineteen lessons tests one thing that Kafka does. You predict the result, run an experiment (a drill) on the "
    "real cluster, and read why it happened. Start the board with `./board up` or `docker compose up --build --wait`, and open "
    "<http://127.0.0.1:8000/learn>. In a terminal, the same drill is `./board drill NAME`, or under Compose `docker compose run "
    "--rm board drill NAME`.",
)
GENERATED = "<!-- Made from libs/lessons by `.venv/bin/python -m board_lessons`; change the texts there. -->"
ANSWER = Text("답과 이유", "Answer and explanation")
DETAILS = Text("더 자세히", "More detail")
PROMISED = Text("예상되는 결과:", "Expected result:")
NOT_PROMISED = Text("정해진 답이 없습니다. 컴퓨터마다 다릅니다.", "There is no fixed answer: it depends on the machine.")
OTHERWISE = Text("다르게 나왔다면:", "If your result differs:")
SINGLE = Text("`--replicas 1`로 해 보면:", "The same with `--replicas 1`:")
CODE = Text("코드로 보기:", "In the source code:")
TOOLS = Text("Kafka 도구로 해 보기:", "With Kafka's own tools:")
ONLY_DOCKER = Text(
    "아래 Kafka 도구 명령에는 Apache Kafka 4.2 이상의 bin 폴더가 필요합니다. Compose에서는 각 강의 페이지가 같은 명령을 "
    "Docker만으로 실행할 수 있는 형태로 보여 줍니다.",
    "The commands for Kafka's tools below need the bin directory of Apache Kafka 4.2 or newer. Under Compose, each lesson's page "
    "shows them in a form that needs only Docker.",
)
OTHERS = Text("다른 훈련", "Other drills")


def render(language: str) -> str:
    lessons, others = list[str](), list[str]()
    for lesson in LESSONS:
        lessons += _section(f"## {lesson.number}. {DRILLS[lesson.drill].title.of(language)}", lesson.drill, language)
    for name, drill in DRILLS.items():
        if all(lesson.drill != name for lesson in LESSONS):
            others += _section(f"### {drill.title.of(language)}", name, language)
    head = [f"# {TITLE.of(language)}", GENERATED, *(text.of(language) for text in (OTHER_LANGUAGE, INTRODUCTION, ONLY_DOCKER))]
    return "\n\n".join([*head, *lessons, f"## {OTHERS.of(language)}", *others]) + "\n"


def _section(title: str, name: str, language: str) -> Iterable[str]:
    """Yield the paragraphs about one drill. The answer and the lesson's statement are folded, so the reader can predict."""
    drill = DRILLS[name]
    yield title
    if drill.background is not None:
        yield drill.background.of(language)
    yield drill.question.of(language)
    yield "\n".join(f"- {answer.of(language)}" for answer in drill.answers)
    yield f"```sh\n./board drill {name}\n```"
    yield f"<details><summary>{ANSWER.of(language)}</summary>"
    yield _promise(drill, language)
    yield from (f"> {lesson.sentence.of(language)}" for lesson in LESSONS if lesson.drill == name)
    yield drill.why.of(language)
    if drill.details is not None:
        yield from (f"<details><summary>{DETAILS.of(language)}</summary>", drill.details.of(language), "</details>")
    yield f"{OTHERWISE.of(language)} {drill.otherwise.of(language)}"
    if drill.single is not None:  # the explanation for a run with replication factor 1
        yield f"{SINGLE.of(language)} {drill.single.of(language)}"
    path, _, function = drill.code.partition(":")
    yield f"{CODE.of(language)} [`{function}`](../../{path})"
    yield TOOLS.of(language)
    yield "\n".join(["```sh", *tools.commands(drill, tools.place()), "```"])  # `place()` is the default local cluster
    yield "</details>"


def _promise(drill: Drill, language: str) -> str:
    if drill.claim is None:  # `claim` is the index of the expected answer
        return NOT_PROMISED.of(language)
    return f"{PROMISED.of(language)} **{drill.answers[drill.claim].of(language)}**"


def documents() -> dict[str, str]:
    """Return the text of each page by its file name."""
    return {FILES[language]: render(language) for language in LANGUAGES}
