"""Tests that a beginner who takes the lessons in order meets no term before the lesson that explains it.

A lesson shows its drill's title, background, question, answers and button first, and its other texts after the experiment.
"""

import re

import pytest
from board_lessons.document import render
from board_lessons.drills import DRILLS
from board_lessons.steps import LESSONS
from board_lessons.text import LANGUAGES, Text

# The terms that each lesson explains, as regular expressions. Korean has no word boundary before a particle.
TERMS = {
    1: [("이벤트", "event"), ("토픽", "topic"), ("프로듀서", "producer"), ("컨슈머", "consumer")],
    2: [("레코드", "record")],
    3: [("파티션", "partition"), (r"\b키[가는를의]", "key")],
    5: [("브로커", "broker"), ("랙", r"lag\b")],
    6: [("클러스터", "cluster"), ("클라이언트", "client"), ("리더", "leader")],
    7: [("오프셋", "offset"), (r"\b로그", r"log\b")],
    8: [("그룹", "group"), ("커밋", "commit"), ("강제 종료", "kill")],
    10: [("리밸런스", "rebalance")],
    11: [("복제본", r"replicas?\b"), ("팔로워", "follower"), ("replication factor", "replication factor")],
    12: [("ISR", "ISR"), ("컨트롤러", "controller"), ("응답받", "acknowledge")],
    13: [("acks", "acks"), ("일시 정지", "pause")],
    14: [("min.insync.replicas", "min.insync.replicas"), ("아웃박스", "outbox")],
    15: [("메타데이터", "metadata"), ("Raft", "Raft"), ("KRaft", "KRaft"), ("에포크", "epoch"), ("쿼럼", "quorum")],
    17: [("(?<!데이터베이스 )트랜잭션", "(?<!database )transaction"), ("read_committed", "read_committed"), ("LSO", "LSO")],
    18: [("공유 그룹", "share group"), ("Celery", "Celery"), ("태스크", "task")],
    19: [("재할당", "reassign")],
}


@pytest.mark.parametrize("language", LANGUAGES)
def test_a_term_is_first_used_where_it_is_explained(language: str) -> None:
    def uses(term: Text, *texts: Text | None) -> bool:
        pattern = term.ko if language == "ko" else rf"\b{term.en}"
        return any(re.search(pattern, text.of(language), re.IGNORECASE) for text in texts if text is not None)

    for number, term in ((number, Text(*term)) for number, terms in TERMS.items() for term in terms):
        for lesson in LESSONS[:number]:
            drill = DRILLS[lesson.drill]
            if lesson.number < number:
                texts = drill.title, drill.background, drill.question, *drill.answers, drill.button, lesson.sentence
                assert not uses(term, *texts, drill.why, drill.details, drill.otherwise, drill.single), (term, lesson.number)
            elif uses(term, drill.title, drill.question, *drill.answers, drill.button):
                assert uses(term, drill.background), (term, number)
            elif uses(term, lesson.sentence, drill.why, drill.otherwise, drill.single):
                assert uses(term, drill.background, drill.why), (term, number)
            else:
                assert uses(term, drill.background, drill.details), (term, number)


@pytest.mark.parametrize("language", LANGUAGES)
def test_the_document_folds_each_statement_with_its_answer(language: str) -> None:
    document = render(language)
    for lesson in LESSONS:
        drill = DRILLS[lesson.drill]
        section = document.partition(f"\n## {lesson.number}. {drill.title.of(language)}\n")[2].partition("\n## ")[0]
        shown, _, folded = section.partition("<details>")
        assert lesson.sentence.of(language) in folded and lesson.sentence.of(language) not in shown
        assert drill.background is None or drill.background.of(language) in shown
        assert drill.details is None or drill.details.of(language) in folded.partition("<details>")[2]
