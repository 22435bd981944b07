"""Renders the lessons (statements about Kafka) and their drills (experiments with a quiz) as Markdown for `docs/learn`."""

from collections.abc import Iterable

from board_lessons import tools
from board_lessons.drill import Drill
from board_lessons.drills import DRILLS
from board_lessons.steps import LESSONS
from board_lessons.text import LANGUAGES, Text

FILES = {"ko": "README.ko.md", "en": "README.md"}  # File names as in the rest of the repository: English without a suffix.
TITLE = Text("열아홉 문장으로 배우는 Kafka", "Kafka in nineteen sentences")
OTHER_LANGUAGE = Text("[English](README.md)", "[한국어](README.ko.md)")
INTRODUCTION = Text(
    "Kafka를 공부하며 적은 문장 열아홉 개입니다. 문장마다 먼저 답을 예상하고, 진짜 클러스터에서 눌러 보고, 왜 그런지 읽습니다. "
    "`./board up`으로 보드를 켠 다음 <http://127.0.0.1:8000/learn>을 여세요. 여기 적힌 훈련은 터미널에서도 할 수 있습니다.",
    "Each of the nineteen lessons tests one statement on Kafka. For each, predict an answer, press a button that does it to "
    "the real cluster, and read why. Start the board with `./board up` and open <http://127.0.0.1:8000/learn>. A shell can run "
    "the same drills.",
)
GENERATED = "<!-- Made from libs/lessons by `.venv/bin/python -m board_lessons`; change the texts there. -->"
ANSWER = Text("답과 까닭", "Answer and reason")
PROMISED = Text("나와야 할 답:", "Expected:")
NOT_PROMISED = Text("정해진 답이 없습니다. 컴퓨터마다 다릅니다.", "There is no fixed answer: it depends on the machine.")
OTHERWISE = Text("다르게 나왔다면:", "If it was different:")
SINGLE = Text("`--replicas 1`로 해 보면:", "The same with `--replicas 1`:")
CODE = Text("코드로 보기:", "In our code:")
TOOLS = Text("Kafka 도구로 해 보기(4.2 이상):", "The same with Kafka's own tools (4.2 or newer):")
OTHERS = Text("다른 훈련", "Other drills")


def render(language: str) -> str:
    lessons, others = list[str](), list[str]()
    for lesson in LESSONS:
        lessons += _section(f"## {lesson.number}. {lesson.sentence.of(language)}", lesson.drill, language)
    for name, drill in DRILLS.items():
        if all(lesson.drill != name for lesson in LESSONS):
            others += _section(f"### {drill.title.of(language)}", name, language)
    head = [f"# {TITLE.of(language)}", GENERATED, OTHER_LANGUAGE.of(language), INTRODUCTION.of(language)]
    return "\n\n".join([*head, *lessons, f"## {OTHERS.of(language)}", *others]) + "\n"


def _section(title: str, name: str, language: str) -> Iterable[str]:
    """Yield the paragraphs about one drill. The answer is folded, so that the reader can predict it."""
    drill = DRILLS[name]
    yield title
    yield drill.question.of(language)
    yield "\n".join(f"- {answer.of(language)}" for answer in drill.answers)
    yield f"```sh\n./board drill {name}\n```"
    yield f"<details><summary>{ANSWER.of(language)}</summary>"
    yield _promise(drill, language)
    yield drill.why.of(language)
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
