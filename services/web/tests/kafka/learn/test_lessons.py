"""Tests of the interactive lessons: a visitor predicts a result, starts a drill (a failure experiment), and sees the verdict.

The verdict must come from what the drill measured, and must be compared with the prediction made before it started. Most tests
use lesson 12, whose drill kills a partition's leader. A lesson page also has a map of the Kafka cluster.

The fixture `control` fakes the supervisor, the process that runs drills. `control.orders` lists the start requests, and
`control.begin(drill, member)` starts somebody else's run. `control.end(answer, holds=..., **measurements)` finishes a run, with
the index of the answer that proved right and whether the lesson's claim held. Without `control`, as under Docker Compose, a page
shows commands to type instead. `looked(*ids)` sets which brokers are alive.

A drill's texts have `.ko` and `.en`: `why` explains the expected result, `otherwise` any other, and `single` a run with one
replica.

`control.fail(problem)` makes a run fail, and `control.offered` lists the drills that this site can run. The fixture `reading`
sets who may read the site and each board (forum section). `./board` is the command-line tool, and "this board" means the whole
site. In a page's text, "article -topic -0" is the map's row for partition 0 of article-topic.
"""

import re
from dataclasses import replace
from typing import Any

import pytest
from board_lessons.drills import DRILLS
from board_lessons.steps import LESSONS
from board_lessons.text import Text
from board_web.accounts import admission
from board_web.kafka.learn import control as module
from private_reading import Reading, reading
from servicekit.rest.problems import Unavailable

from .conftest import ControlPort

__all__ = ["reading"]
LEADER_DIES = DRILLS["leader-dies"]
PUBLISHED = "127.0.0.1:7001,127.0.0.1:7005,127.0.0.1:7003"  # The brokers' addresses under Docker Compose.
# The indexes of lesson 12's answers about what happens when the leader dies. `control.end` takes them as integers.
STOPS, HARDLY_STOPS, LOSES = "0", "1", "2"


def predict_and_start(visitor: Any, answer: str = HARDLY_STOPS, **fields: str) -> Any:
    return visitor.post("/learn/12", answer=answer, **fields)


def at_the_machine(visitor: Any) -> Any:
    """Make the visitor's requests local. Django's default host, `testserver`, does not count as the loopback interface."""
    visitor.client.defaults["HTTP_HOST"] = "localhost:8000"
    return visitor


@pytest.mark.ci
def test_index_links_to_all_nineteen_lessons(guest: Any, control: ControlPort) -> None:
    page = guest.get("/learn")
    assert "0/19" in page.text and page.text.count("아직") == 19  # Korean: "not yet"
    for lesson in LESSONS:
        assert f'href="/learn/{lesson.number}"' in page.html and DRILLS[lesson.drill].title.ko in page.text
        lesson_page = guest.get(f"/learn/{lesson.number}")
        assert lesson_page.status == 200 and DRILLS[lesson.drill].question.ko in lesson_page.text
        assert lesson.sentence.ko not in page.text + lesson_page.text
    assert guest.get("/learn/20").status == guest.get("/learn/0").status == guest.get("/console/drills/nothing").status == 404


@pytest.mark.ci
def test_every_drill_has_a_page_of_its_own(guest: Any, control: ControlPort) -> None:
    page = guest.get("/console/drills")
    for name, drill in DRILLS.items():
        assert f'href="/console/drills/{name}"' in page.html and drill.title.ko in page.text
        assert drill.question.ko in guest.get(f"/console/drills/{name}").text


def test_guest_is_sent_to_log_in_while_sign_up_is_closed(guest: Any, control: ControlPort) -> None:
    admission.set_mode("closed")
    assert "먼저 가입하기" not in at_the_machine(guest).get("/learn/12").text  # Korean: "sign up first"
    assert predict_and_start(guest).location == "/login?next=%2Flearn%2F12"


@pytest.mark.ci
def test_first_visitor_predicts_signs_up_runs_the_drill_and_sees_the_explanation(guest: Any, control: ControlPort) -> None:
    # A guest's prediction is kept during the sign-up.
    assert "먼저 가입하기" in at_the_machine(guest).get("/learn/12").text  # Korean: "sign up first"
    answer = predict_and_start(guest)
    assert answer.location == "/signup?next=%2Flearn%2F12" and control.orders == []
    assert guest.post("/signup", name="minji", password="outbox before broker", next="/learn/12").location == "/learn/12"
    assert 'value="1" required checked' in guest.get("/learn/12").html and control.orders == []
    assert predict_and_start(guest).location == "/learn/12#run"
    assert control.orders == [{"name": "leader-dies", "replicas": 3, "by": "minji"}]
    # While the drill runs, the page shows its steps and refreshes itself, but has no explanation yet.
    running_page = guest.get("/learn/12")
    assert (
        "브로커 2를 끕니다" in running_page.text and LEADER_DIES.why.ko not in running_page.text
    )  # Korean: "broker 2 is killed"
    # `data-follow` makes the page's script poll the run. The URL is for a refresh without JavaScript.
    assert "url=/learn/12?seen=" in running_page.html and "data-follow" in running_page.html
    # The result has the verdict, the measurements, the explanation, and the drill's source (its function `changes_without`).
    control.end(1, holds=True, taken=128, refused=0, silence_seconds=0.3)
    result_page = guest.get("/learn/12")
    # Korean: "as you expected", "128 accepted", "longest delay"
    assert (
        "예상과 같았습니다" in result_page.text
        and "저장 128개" in result_page.text
        and "최대 전달 지연 0.3초" in result_page.text
    )
    assert (
        LEADER_DIES.why.ko in result_page.text and "changes_without" in result_page.text and "data-follow" not in result_page.html
    )
    assert "예상과 같음" in guest.get("/learn").text and "1/19" in guest.get("/learn").text  # Korean: "as expected"


@pytest.mark.ci
@pytest.mark.parametrize(
    ("language", "results", "clean_up_note"),
    [
        ("ko", ["이전 리더는 브로커 2", "새 리더는 브로커 3", "유실 0개"], "뒷정리로 지운 실습용 글 7개"),
        ("en", ["old leader: broker 2", "new leader: broker 3", "0 lost"], "practice posts deleted to clean up: 7"),
    ],
)
def test_results_follow_the_drills_order_and_exclude_the_clean_up(
    join: Any, control: ControlPort, language: str, results: list[str], clean_up_note: str
) -> None:
    staff = join("minji", is_staff=True, language=language)
    predict_and_start(staff)
    control.end(1, holds=True, old_leader=2, new_leader=3, lost=0, deleted_posts=7)
    _, _, from_the_list = staff.get("/learn/12").html.partition('<ul class="measured">')
    list_html, _, after_the_list = from_the_list.partition("</ul>")
    assert re.findall("<li>(.*)</li>", list_html) == results and clean_up_note in after_the_list


def test_posts_that_remain_are_shown_with_the_command_of_the_deployment(join: Any, control: ControlPort, settings: Any) -> None:
    staff = join("minji", is_staff=True, language="en")
    predict_and_start(staff)
    control.end(1, holds=True, remaining_posts=783)
    assert "remain at /b/drills: 783. To delete them, run ./board drill one-post" in staff.get("/learn/12").text
    settings.COMPOSE_BROKERS = PUBLISHED
    assert "To delete them, run docker compose run --rm board drill one-post" in staff.get("/learn/12").text


@pytest.mark.ci
def test_lessons_statement_is_shown_only_with_a_result(join: Any, control: ControlPort) -> None:
    staff, sentence = join("minji", is_staff=True), LESSONS[11].sentence.ko
    predict_and_start(staff)
    assert sentence not in staff.get("/learn/12").text + staff.get("/learn").text
    control.end(1, holds=True)
    assert f'<h1 id="heading">{sentence}</h1>' in staff.get("/learn/12").html and sentence in staff.get("/learn").text


@pytest.mark.ci
@pytest.mark.parametrize("has_button", [True, False])
def test_background_precedes_the_question_and_details_are_folded_below_the_explanation(
    join: Any, control: ControlPort, monkeypatch: pytest.MonkeyPatch, has_button: bool
) -> None:
    monkeypatch.setitem(DRILLS, "leader-dies", replace(LEADER_DIES, background=Text("TERMS", ""), details=Text("DEPTH", "")))
    control.offered = ["leader-dies"] if has_button else []
    staff = join("minji", is_staff=True)
    text = staff.get("/learn/12").text
    assert text.index("TERMS") < text.index(LEADER_DIES.question.ko) and "DEPTH" not in text
    predict_and_start(staff)
    if has_button:
        control.end(1, holds=True)
    page = staff.get("/learn/12")
    assert page.text.index(LEADER_DIES.why.ko) < page.text.index("DEPTH")
    assert re.search(r"</summary>\s*<p[^>]*>DEPTH</p>\s*</details>", page.html)


@pytest.mark.ci
def test_timeline_is_shown_during_and_after_a_run_whose_steps_have_events(join: Any, control: ControlPort) -> None:
    staff = join("minji", is_staff=True, language="en")
    predict_and_start(staff)
    assert 'class="timeline' not in staff.get("/learn/12").html  # The steps are those of an earlier release.
    event = {"seconds": 1.2, "role": "broker", "lane": "2", "kind": "down", "label": {"ko": "종료", "en": "<killed>"}}
    assert control.run is not None
    control.run["steps"] = [control.run["steps"][0] | {"events": [event]}]
    cell = r'<td class="is-down begins">\s*<b>&lt;killed&gt;</b>'
    assert re.search(cell, staff.get("/learn/12").html)
    control.end(1, holds=True)
    page = staff.get("/learn/12")
    assert re.search(cell, page.html) and "broker 2 is killed" in page.text


def test_drills_source_code_is_shown_only_with_the_result(join: Any, control: ControlPort) -> None:
    staff = join("minji", is_staff=True)
    predict_and_start(staff)
    assert "def changes_without(" not in staff.get("/learn/12").text
    control.end(1, holds=True)
    assert "def changes_without(" in staff.get("/learn/12").text


@pytest.mark.ci
def test_the_verdict_is_what_was_measured_not_what_the_text_claims(join: Any, control: ControlPort) -> None:
    staff = join("minji", is_staff=True)
    predict_and_start(staff, HARDLY_STOPS)
    control.end(0, holds=False, taken=3)
    page = staff.get("/learn/12")
    # Korean: "not as you expected", "it stops for about 9 s", "the claim did not hold this time"
    assert "예상과 달랐습니다" in page.text and "9초쯤 멈춘다" in page.text and "강의 제목과 다른 결과" in page.text
    assert LEADER_DIES.otherwise.ko in page.text and LEADER_DIES.why.ko not in page.text
    predict_and_start(staff, STOPS)
    control.end(None, holds=False)
    page = staff.get("/learn/12")
    # Korean: "none of the three answers was right", "as expected"
    assert "세 답 모두 맞지 않았습니다" in page.text and "예상과 같" not in page.text


@pytest.mark.ci
def test_a_run_with_one_replica_has_no_grade_and_an_explanation_of_its_own(join: Any, control: ControlPort) -> None:
    staff = join("minji", is_staff=True)
    predict_and_start(staff, HARDLY_STOPS)
    control.end(1, holds=True, taken=128)
    assert "복제본이 하나일 때는?" in staff.get("/learn/12").text  # Korean: "and with one replica?"
    # With one replica, neither a right nor a wrong prediction is graded, and the grade of the first run stays.
    for answer in (HARDLY_STOPS, STOPS):
        predict_and_start(staff, answer, replicas="1")
        assert control.orders[-1]["replicas"] == 1
        control.end(1, holds=False, taken=3, silence_seconds=15.2)
        page = staff.get("/learn/12")
        # Korean: "on a topic with one replica", "longest delay", "3 accepted"
        assert "복제본이 하나인 토픽에서 · 저장 3개 · 최대 전달 지연 15.2초" in page.text
        assert "예상과" not in page.text  # Korean: "(not) as expected"
        # Korean: "the claim did not hold this time"
        assert "강의 제목과 다른 결과" in page.text and "복제본이 하나일 때는?" in page.text
        assert LEADER_DIES.single is not None and LEADER_DIES.single.ko in page.text
        assert LEADER_DIES.otherwise.ko not in page.text
        assert "✓ 예상과 같음" in staff.get("/learn").text and "1/19" in staff.get("/learn").text  # Korean: "as expected"
    # A later run with three replicas is graded again.
    predict_and_start(staff, STOPS)
    control.end(1, holds=True)
    # Korean: "not as you expected"
    assert "예상과 달랐습니다" in staff.get("/learn/12").text and "1/19" in staff.get("/learn").text


def test_prediction_cannot_be_changed_once_the_run_has_started(join: Any, control: ControlPort) -> None:
    staff = join("minji", is_staff=True)
    predict_and_start(staff, STOPS)
    # Too late: the run has begun.
    predict_and_start(staff, HARDLY_STOPS)
    control.end(1, holds=True)
    assert "예상과 달랐습니다" in staff.get("/learn/12").text and len(control.orders) == 1  # Korean: "not as you expected"
    # The supervisor keeps only its latest run, but a result that the visitor has seen is still shown.
    control.begin("acks", "jun")
    assert "예상과 달랐습니다" in staff.get("/learn/12").text


def test_run_is_graded_although_the_start_request_timed_out(
    join: Any, control: ControlPort, monkeypatch: pytest.MonkeyPatch
) -> None:
    staff = join("minji", is_staff=True)
    start = module.start

    def start_and_time_out(*order: Any) -> None:
        start(*order)
        raise Unavailable("no answer within 2.5 s")

    monkeypatch.setattr(module, "start", start_and_time_out)
    assert predict_and_start(staff).location == "/learn/12#run"
    control.end(1, holds=True)
    assert "예상과 같았습니다" in staff.get("/learn/12").text  # Korean: "as you expected"


def test_a_run_that_failed_has_no_verdict(join: Any, control: ControlPort) -> None:
    staff = join("minji", is_staff=True)
    predict_and_start(staff)
    control.fail("broker-2 is not ready after 90 s")
    page = staff.get("/learn/12")
    assert "결과가 없습니다" in page.text and "broker-2 is not ready" in page.text  # Korean: "there is no result"
    assert "예상과" not in page.text and LEADER_DIES.why.ko not in page.text  # Korean: "(not) as expected"
    assert "예상과" not in staff.get("/learn").text


def test_page_says_when_an_unseen_result_was_replaced_by_another_run(join: Any, control: ControlPort) -> None:
    staff = join("minji", is_staff=True)
    predict_and_start(staff)
    control.begin("acks", "jun")
    control.end(1, holds=True)
    page = staff.get("/learn/12")
    # Korean: "the result is no longer kept", "(not) as expected"
    assert "결과가 남아 있지 않습니다" in page.text and "예상과" not in page.text


def test_run_of_another_member_blocks_a_new_one_and_is_not_graded(join: Any, control: ControlPort) -> None:
    staff = join("minji", is_staff=True)
    control.begin("acks", "jun")
    page = staff.get("/learn/12")
    # Korean: "another drill is running", "drill started by"
    assert "다른 훈련이 실행 중입니다" in page.text and "jun 님이 시작한 훈련: acks 0, 1, all" in page.text
    assert LEADER_DIES.button.ko not in page.text
    assert predict_and_start(staff).status == 303 and control.orders == []
    control.end(1, holds=True)
    page = staff.get("/learn/13")
    # Korean: "last run by", "(not) as expected"
    assert "jun 님의 지난 실행" in page.text and "예상과" not in page.text and DRILLS["acks"].why.ko not in page.text


def test_degraded_cluster_must_be_restored_before_a_drill(join: Any, control: ControlPort, looked: Any) -> None:
    staff = join("minji", is_staff=True)
    looked(1, 3)
    page = staff.get("/learn/12")
    # Korean: "restore first", "broker 2: down", "1 under-replicated partition"
    assert "먼저 되돌리기" in page.text and "브로커 2: 꺼짐" in page.text and "복제본이 모자란 파티션 1개" in page.text
    assert LEADER_DIES.button.ko not in page.text


@pytest.mark.full
@pytest.mark.parametrize("host", ["localhost:8000", "127.0.0.1:8000", "[::1]:8000"])
def test_every_member_on_the_local_machine_may_start_drills(join: Any, control: ControlPort, host: str) -> None:
    join("minji", is_staff=True)
    member = join("jun_h")
    member.client.defaults["HTTP_HOST"] = host
    page = member.get("/learn/12")
    assert LEADER_DIES.button.ko in page.text and "운영진만" not in page.text  # Korean: "staff only"
    assert predict_and_start(member).location == "/learn/12#run"
    assert control.orders == [{"name": "leader-dies", "replicas": 3, "by": "jun_h"}]


@pytest.mark.full
@pytest.mark.parametrize(
    ("request_meta", "proxies"),
    [
        ({"HTTP_HOST": "testserver"}, []),
        ({"HTTP_X_FORWARDED_FOR": "192.0.2.7"}, []),
        ({"REMOTE_ADDR": "192.0.2.7"}, []),
        ({}, ["127.0.0.1"]),
    ],
    ids=["other host name", "forwarded", "remote address", "site behind a proxy"],
)
def test_remote_visitors_are_told_that_drills_are_for_staff(
    guest: Any, join: Any, control: ControlPort, settings: Any, request_meta: dict[str, str], proxies: list[str]
) -> None:
    member, staff = join("jun_h", language="en"), join("minji", is_staff=True)
    settings.PROXIES = proxies
    for visitor in (guest, member, staff):
        at_the_machine(visitor).client.defaults.update(request_meta)
    page = guest.get("/learn/12")
    # Korean: "only staff can start drills", "sign up first"
    assert "훈련은 운영진만 시작할 수 있습니다" in page.text and "먼저 가입하기" not in page.text
    assert '<a href="/login?next=%2Flearn%2F12">운영진으로 로그인' in page.html  # Korean: "log in as staff"
    assert "Only staff can start drills." in member.get("/learn/12").text
    assert predict_and_start(guest).location == predict_and_start(member).location == "/learn/12#run" and control.orders == []
    predict_and_start(staff)
    assert [order["by"] for order in control.orders] == ["minji"]
    # A remote member may watch the run, but is not told that they can start a drill afterwards.
    page = member.get("/learn/12")
    assert "Started by minji" in page.text and "data-follow" in page.html and "You can start yours" not in page.text


def test_remote_member_is_told_how_to_become_staff(join: Any, control: ControlPort) -> None:
    member = join("jun_h")
    assert "./board staff jun_h" in member.get("/learn/12").text
    assert predict_and_start(member).location == "/learn/12#run" and control.orders == []


@pytest.mark.full
@pytest.mark.parametrize("answer", ["", "3", "-1", "x"])
def test_drill_does_not_start_without_a_prediction(join: Any, control: ControlPort, answer: str) -> None:
    page = predict_and_start(join("minji", is_staff=True), answer)
    assert page.status == 422 and "먼저 답을 하나 골라" in page.text and control.orders == []  # Korean: "choose an answer first"


def test_starting_a_drill_requires_the_csrf_token(join: Any, control: ControlPort) -> None:
    staff = join("minji", is_staff=True)
    assert staff.client.post("/learn/12", {"answer": "1"}).status_code == 403 and control.orders == []


def test_a_drill_that_the_board_cannot_run_says_why(join: Any, control: ControlPort) -> None:
    control.refusal = "name: there is no Java"
    page = predict_and_start(join("minji", is_staff=True))
    assert page.status == 422 and "there is no Java" in page.text and "예상과" not in page.text  # Korean: "(not) as expected"


def test_drills_cannot_be_started_while_the_supervisor_is_down(join: Any, control: ControlPort) -> None:
    staff = join("minji", is_staff=True)
    control.stop()
    assert "지금은 훈련을 시작할 수 없습니다" in staff.get("/learn/12").text  # Korean: "drills cannot be started now"
    assert staff.get("/learn").status == 200


def test_under_compose_the_page_shows_commands_instead_of_a_verdict(guest: Any, looked: Any, settings: Any) -> None:
    settings.COMPOSE_BROKERS = PUBLISHED
    assert "docker compose" not in guest.get("/learn/12").text
    assert predict_and_start(guest).location == "/learn/12#run"
    page = guest.get("/learn/12")
    # Korean: "if you saw this", "if you saw something else"
    assert "docker compose kill broker-$id" in page.text and "이렇게 보였다면" in page.text and "다르게 보였다면" in page.text
    assert "예상과 같" not in page.text and "예상과 달" not in page.text  # Korean: "as expected", "not as expected"
    assert "Docker만" in page.text and "./board drill leader-dies" in page.text and "changes_without" in page.text


def test_under_compose_the_commands_need_only_docker(guest: Any, looked: Any, settings: Any) -> None:
    settings.COMPOSE_BROKERS = PUBLISHED
    guest.post("/learn/4", answer="1")
    text = guest.get("/learn/4").text
    assert text.index("Docker만") < text.index("kafka kafka-topics.sh --bootstrap-server broker-1:19092")  # Korean: "only Docker"
    assert "PATH" not in text and "TimeoutException" not in text


def test_commands_come_with_their_prerequisites_and_the_brokers_addresses(guest: Any, looked: Any, settings: Any) -> None:
    settings.KAFKA_BOOTSTRAP_SERVERS = PUBLISHED
    predict_and_start(guest)
    text = guest.get("/learn/12").text
    assert text.index("PATH") < text.index(f"--bootstrap-server {PUBLISHED}")
    assert "TimeoutException" not in text
    # Only a lesson whose commands run a consumer until it times out explains the TimeoutException.
    guest.post("/learn/4", answer="1")
    assert "TimeoutException" in guest.get("/learn/4").text


def test_under_compose_a_member_at_the_machine_starts_a_drill(
    join: Any, control: ControlPort, settings: Any, monkeypatch
) -> None:
    monkeypatch.setenv("BOARD_COMPOSE_ADDRESS", "127.0.0.1")
    member = at_the_machine(join("jun_h"))
    settings.COMPOSE_BROKERS = PUBLISHED
    member.client.defaults["REMOTE_ADDR"] = "172.18.0.1"  # Docker's gateway.
    predict_and_start(member)
    assert control.orders == []
    settings.CONSOLE_IS_LOCAL = True  # The pages are published on the loopback interface only.
    predict_and_start(member)
    assert [order["name"] for order in control.orders] == ["leader-dies"]


@pytest.mark.parametrize("reason", ["club", "published", "proxy", "no token", "other brokers"])
def test_under_compose_a_lesson_without_its_drill_shows_the_fault_as_a_command(
    join: Any, control: ControlPort, settings: Any, monkeypatch, reason: str
) -> None:
    staff = join("minji", is_staff=True)
    settings.COMPOSE_BROKERS = PUBLISHED
    monkeypatch.setenv("BOARD_COMPOSE_ADDRESS", "192.0.2.7" if reason == "published" else "127.0.0.1")
    if reason == "proxy":
        settings.PROXIES = ["192.0.2.1"]
    elif reason == "club":
        settings.MODE = "club"
    elif reason == "no token":
        settings.CONTROL.token_file.unlink()
    elif reason == "other brokers":
        control.offered = ["one-post"]
    predict_and_start(staff)
    assert control.orders == [] and "docker compose kill broker-$id" in staff.get("/learn/12").text


def test_beside_commands_the_map_shows_their_topics(guest: Any, looked: Any) -> None:
    text = guest.get("/learn/12").text
    # Korean: "this page's commands create the topic"
    assert "my-posts 토픽은 이 페이지의 명령으로 만듭니다" in text and "article -topic -0" not in text
    assert "article -topic -0" in guest.get("/learn/15").text


def test_in_compose_a_member_finds_the_way_to_the_map(join: Any, looked: Any, settings: Any) -> None:
    """The map is for staff here, so the lesson links to the console, whose error page says how to become staff."""
    settings.COMPOSE_BROKERS, settings.CONSOLE_IS_PUBLIC = PUBLISHED, False
    member = join("jun_h")
    assert '<a href="/console">운영진' in member.get("/learn/12").html  # Korean: "staff"
    page = member.get("/console")
    assert page.status == 403 and "docker compose run --rm board staff jun_h" in page.text


def test_lesson_that_this_board_cannot_run_explains_how_to_start_a_second_board(guest: Any, control: ControlPort) -> None:
    control.offered = ["one-post"]
    at_the_machine(guest)
    # Korean: "sign up first"
    assert "먼저 가입하기" in guest.get("/learn/1").text and "먼저 가입하기" not in guest.get("/learn/12").text
    assert predict_and_start(guest).location == "/learn/12#run" and control.orders == []
    page = guest.get("/learn/12")
    assert "./board drill leader-dies --data data/lessons --language ko" in page.text and LEADER_DIES.why.ko in page.text
    # The page must not suggest killing a broker by its port, because this board did not start the brokers.
    assert "lsof" not in page.text and "예상과 같" not in page.text  # Korean: "as expected"


def test_starting_another_lesson_keeps_an_unseen_result(join: Any, control: ControlPort) -> None:
    staff = join("minji", is_staff=True)
    predict_and_start(staff)
    control.end(1, holds=True)
    staff.post("/learn/13", answer="1")
    assert "예상과 같았습니다" in staff.get("/learn/12").text  # Korean: "as you expected"


def test_result_is_also_shown_in_english(join: Any, control: ControlPort) -> None:
    staff = join("minji", is_staff=True, language="en")
    predict_and_start(staff)
    control.end(1, holds=True, taken=128)
    page = staff.get("/learn/12")
    assert "As you expected." in page.text and "128 accepted" in page.text and "broker 2 is killed" in page.text


def test_the_map_shows_the_topic_that_the_run_is_about(join: Any, control: ControlPort) -> None:
    staff = join("minji", is_staff=True)
    assert "article -topic -0" in staff.get("/learn/12").text
    predict_and_start(staff, replicas="1")
    page = staff.get("/learn/12")
    # Korean: "the topic is created by the first run"
    assert "playground-single 토픽은 처음 실행할 때 만들어집니다" in page.text and "article -topic -0" not in page.text


def test_map_is_hidden_from_visitors_who_may_not_read_the_console(guest: Any, control: ControlPort, settings: Any) -> None:
    settings.CONSOLE_IS_PUBLIC = False
    page = guest.get("/learn/12")
    assert LEADER_DIES.question.ko in page.text and "article -topic -0" not in page.text


@pytest.mark.ci
@pytest.mark.parametrize(("site_audience", "board_audience"), [("everybody", "staff"), ("members", "everybody")])
def test_staff_take_lessons_while_something_is_private(
    join: Any, control: ControlPort, reading: Reading, site_audience: str, board_audience: str
) -> None:
    staff = join("olga", is_staff=True)
    reading.set(site_audience, {1: board_audience})
    assert [staff.get(path).status for path in ("/learn", "/learn/12", "/console/drills")] == [200] * 3
    assert predict_and_start(staff).status == 303
    assert [order["name"] for order in control.orders] == ["leader-dies"]


@pytest.mark.ci
def test_only_staff_get_links_to_the_console_while_a_board_is_private(
    join: Any, control: ControlPort, reading: Reading, services: Any
) -> None:
    def pages_with_a_link(visitor: Any) -> list[str]:
        """Return the paths that link to the console. The drills' pages under /console do not count."""
        paths = ("/", "/learn", "/learn/12", "/console/drills")
        return [path for path in paths if re.search(r'href="/console(?!/drills)', visitor.get(path).html)]

    member, staff = join("minji"), join("olga", is_staff=True)
    # `hold` stalls the Kafka consumer that builds the lists. The row of a new, pending post then links to the console too.
    services.hold()
    response = member.post("/b/free/new", board="free", title="Hike", content="At nine")
    assert "/console/journey/" in member.get("/").html
    reading.set(boards={1: "everybody", 2: "staff"}, posts={response.location.removeprefix("/a/"): 1})
    assert "Hike" in member.get("/").html and pages_with_a_link(member) == []
    assert len(pages_with_a_link(staff)) == 4


def test_the_lessons_are_shown_when_the_supervisor_refuses_its_token(guest: Any, control: ControlPort, settings: Any) -> None:
    settings.CONTROL.token_file.write_text("of an earlier start")
    assert guest.get("/learn").status == guest.get("/learn/12").status == 200
