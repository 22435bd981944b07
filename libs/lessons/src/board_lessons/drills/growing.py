"""Korean and English texts of the drills (experiments) about adding a broker and reassigning replicas to it."""

from board_lessons.drill import Drill
from board_lessons.text import Text

# Apache Kafka has no tool that adds a broker, so these commands show only the reassignment: from broker 1 to the unused broker 3.
CREATE = "kafka-topics.sh --bootstrap-server {brokers} --create --if-not-exists --topic my-moves --replica-assignment 1:2"
DESCRIBE = "kafka-topics.sh --bootstrap-server {brokers} --describe --topic my-moves"
PLAN = """plan='{{"version":1,"partitions":[{{"topic":"my-moves","partition":0,"replicas":[3,2]}}]}}'"""
REASSIGN = 'echo "$plan" | kafka-reassign-partitions.sh --bootstrap-server {brokers} --reassignment-json-file /dev/stdin'

# `claim` indexes the expected answer; `why` explains that result, `otherwise` any other. `kafka` is the same as shell commands.
DRILLS = (
    Drill(
        name="new-broker",
        title=Text("브로커 한 대 늘리기", "One more broker"),
        question=Text(
            "사람들이 글을 쓰는 동안 브로커를 한 대 더 켭니다. 새 브로커는 기존 토픽의 복제본을 언제 맡게 될까요?",
            "While people are posting, you start one more broker. When does it get replicas of the existing topics?",
        ),
        answers=(
            Text("클러스터에 들어오자마자 저절로 맡는다", "Automatically, as soon as it has joined"),
            Text("누군가 복제본을 옮겨 줘야 맡는다", "When somebody moves replicas to it"),
            Text("맡지 못한다. 새 토픽만 맡을 수 있다", "Never: it can only take new topics"),
        ),
        claim=1,
        button=Text("브로커 추가하기", "Add a broker"),
        seconds=25,
        why=Text(
            "복제본을 어느 브로커에 둘지는 파티션을 만들 때 정해지고, 컨트롤러는 이를 스스로 바꾸지 않습니다. 새 브로커는 "
            "복제본을 옮기는 명령, 곧 재할당을 실행한 뒤에야 복제본을 맡았습니다.",
            "Replicas are placed when their partition is created, and the controller never moves them by itself. The new broker "
            "got some only after a command that moves replicas, which is called a reassignment.",
        ),
        details=Text(
            "재할당하면 새 복제본이 팔로워로서 리더의 로그를 복사합니다. 옛 복제본은 새 복제본이 ISR에 들어온 뒤에야 "
            "지워집니다. 그래서 옮기는 동안에도 글을 잃지 않고 계속 쓸 수 있습니다.",
            "In a reassignment, the new replica copies the leader's log as a follower. The old one is deleted only when the new "
            "one is in the ISR. So people can keep posting meanwhile, and nothing is lost.",
        ),
        otherwise=Text(
            "재할당하기 전에 복제본이 생겼다면 다른 누군가가 같은 때에 파티션을 옮긴 것입니다. 재할당한 뒤에도 비어 있거나 글이 "
            "보이지 않았다면 브로커의 로그를 확인하세요.",
            "If it had replicas before the reassignment, somebody else moved partitions at the same time. If it stayed empty "
            "afterwards, or a post did not arrive, look at the brokers' logs.",
        ),
        code="broker/src/tinykraft/controller/reassignments.py:_alter",
        kafka=(CREATE, DESCRIBE, PLAN, f"{REASSIGN} --execute", f"{REASSIGN} --verify", DESCRIBE),
        topics=("article-topic", "comment-topic"),
    ),
)
