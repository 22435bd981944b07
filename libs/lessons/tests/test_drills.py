"""Tests of the drills' texts and shell commands: complete in both languages, short, and without unfilled placeholders.

A drill is a multiple-choice question of a Kafka lesson, which an experiment answers. `claim` is the index of the expected answer.
`why` explains it, `otherwise` explains another result, and `single` a run with one replica. `kafka` has templates of shell
commands that repeat the experiment; `tools.commands` fills them in for local brokers (`tools.place`) or for Docker Compose. A
"fact" is a named measurement, which `say` renders as text.
"""

import re
import shlex

import pytest
from board_lessons import tools
from board_lessons.drill import Drill
from board_lessons.drills import DRILLS
from board_lessons.drills.topics import ENDS, SIX
from board_lessons.facts import FACTS, say
from board_lessons.steps import LESSONS
from board_lessons.text import LANGUAGES, Text

SENTENCES_MAX = 3
WORDS_MAX = {"ko": 18, "en": 26}  # In one sentence. A Korean word includes its particles.
ANSWERS = 3
# Names of topics and settings are the same in all languages.
HANGUL = re.compile("[가-힣]")


def texts(drill: Drill) -> list[Text]:
    found = [drill.title, drill.question, drill.button, drill.why, drill.otherwise, drill.single, drill.background, drill.details]
    return [text for text in found if text is not None]


@pytest.mark.parametrize("drill", DRILLS.values(), ids=DRILLS)
def test_a_drill_is_complete_in_both_languages(drill: Drill) -> None:
    for text in texts(drill)[1:]:  # The title is left out.
        assert HANGUL.search(text.ko) and not HANGUL.search(text.en)
    assert drill.question.ko.endswith("까요?") and drill.question.en.endswith("?")  # The Korean ending of a question.
    for language in LANGUAGES:
        assert len({answer.of(language) for answer in drill.answers}) == ANSWERS
    assert drill.claim is None or 0 <= drill.claim < ANSWERS
    assert drill.topics


@pytest.mark.parametrize("drill", DRILLS.values(), ids=DRILLS)
@pytest.mark.parametrize("language", LANGUAGES)
def test_background_and_explanation_have_at_most_three_short_sentences(drill: Drill, language: str) -> None:
    for text in filter(None, (drill.background, drill.why)):
        sentences = re.split(r"(?<=[.?!]) ", text.of(language))
        assert len(sentences) <= SENTENCES_MAX
        assert [sentence for sentence in sentences if len(sentence.split()) > WORDS_MAX[language]] == []


def test_each_of_the_nineteen_lessons_has_its_own_drill() -> None:
    assert [lesson.number for lesson in LESSONS] == list(range(1, 20))
    assert len({lesson.drill for lesson in LESSONS}) == len(LESSONS)
    assert {lesson.drill for lesson in LESSONS} <= DRILLS.keys()
    # 다. is the Korean ending of a statement.
    assert all(lesson.sentence.ko.endswith("다.") and lesson.sentence.en.endswith(".") for lesson in LESSONS)


@pytest.mark.parametrize("drill", DRILLS.values(), ids=DRILLS)
def test_commands_can_be_copied_into_a_shell(drill: Drill) -> None:
    for where in (tools.place("localhost:19092,localhost:19093,localhost:19094"), tools.in_compose(tools.USUAL)):
        for line in tools.commands(drill, where):
            assert shlex.split(line)
            # A brace before a quote begins a JSON object; any other is a gap that was not filled.
            assert not re.search(r'{(?!")', line) and "broker-1:" not in line
            assert "timeout" not in shlex.split(line), "macOS has no such program"


@pytest.mark.parametrize("drill", DRILLS.values(), ids=DRILLS)
def test_with_only_docker_every_tool_runs_in_a_container_and_only_a_pipe_is_its_input(drill: Drill) -> None:
    block = "\n".join(tools.commands(drill, tools.ONLY_DOCKER))
    run = r"(\| docker compose run --rm -T|(?<!\| )docker compose run --rm -T -i=false) kafka (timeout (-s KILL )?\d+ )?\S+ "
    rest, count = re.subn(run, "", block)
    assert count == block.count("--bootstrap-server broker-1:19092") > 0
    assert not re.search(r"\.sh\b|(?<!\S)timeout |\./board|lsof|127\.0\.0\.1| > ", rest)
    # In zsh, a colon and a letter after a variable are a modifier: "$n:text" loses its t.
    assert not re.search(r"\$\w+:\w", block)


def test_restart_command_fits_local_brokers_and_compose() -> None:
    drill = DRILLS["rolling-restart"]
    here = tools.commands(drill, tools.place("localhost:19092,localhost:19093"))
    assert "id=1; kill -TERM $(lsof -t -i :$((19091 + id)) -s TCP:LISTEN)" in here
    assert "id=1; docker compose restart broker-$id" in tools.commands(drill, tools.in_compose(tools.USUAL))


def test_an_added_broker_is_found_on_its_own_port() -> None:
    where = tools.place(tools.USUAL, {2: 9093, 3: 9094, 4: 9118})  # The default addresses, and the ports by broker id.
    assert where.kill == "kill -KILL $(lsof -t -i :$((id == 4 ? 9118 : 9091 + id)) -s TCP:LISTEN)"


def test_killed_broker_is_started_again_only_under_compose() -> None:
    """Compose leaves it down; the board's supervisor does not."""
    drill = DRILLS["leader-dies"]
    assert tools.commands(drill, tools.in_compose(tools.USUAL))[-1] == "docker compose start broker-$id"
    assert len(tools.commands(drill, tools.place())) == len(drill.kafka)


@pytest.mark.parametrize("name", [name for name, drill in DRILLS.items() if "{kill}" in "".join(drill.kafka)])
def test_commands_look_up_which_broker_to_kill(name: str) -> None:
    """Earlier lessons move leaders. The id is set outside any subshell, since the last command needs it."""
    assert any(line.startswith("id=$(") for line in DRILLS[name].kafka)


def test_commands_compare_the_state_before_and_after_their_writes() -> None:
    """ENDS is the command that prints the end offsets, and SIX writes six records."""
    assert DRILLS["one-comment"].kafka[-3::2] == (ENDS, ENDS)
    assert DRILLS["six-posts"].kafka[-3:] == DRILLS["one-address"].kafka[-3:] == (ENDS, SIX, ENDS)
    _create, first, *_, last = DRILLS["popular-is-killed"].kafka
    assert first == last


def test_topics_are_extracted_from_the_create_commands() -> None:
    assert tools.topics(DRILLS["no-majority"]) == ("my-acks", "my-strict")
    assert tools.topics(DRILLS["controller-dies"]) == ()


def test_every_fact_is_rendered_with_its_value() -> None:
    # With acks=0 nobody waits, so there is no time to say.
    for name in FACTS.keys() - {"acks_0_seconds"}:
        for language in LANGUAGES:
            assert "17" in say(name, 17, language)


def test_offsets_are_rendered_with_their_partitions() -> None:
    # The Korean means "end offset (partition 0: 12, ...)".
    assert say("end", "12/9/14", "ko") == "끝 오프셋 (파티션 0: 12, 파티션 1: 9, 파티션 2: 14)"
    for name in ("committed", "end", "continued_at", "newcomer_at"):
        assert say(name, "12/–", "en").endswith("(partition 0: 12, partition 1: –)")
