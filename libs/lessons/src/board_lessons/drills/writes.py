"""Korean and English texts of the drills (experiments) about acks, the ISR and min.insync.replicas."""

from board_lessons.drill import STRICT, Drill
from board_lessons.drills.brokers import LEADER
from board_lessons.text import PROGRAM, Text

# One partition that broker 1 leads, so that broker 3 is a follower.
CREATE = "kafka-topics.sh --bootstrap-server {broker} --create --if-not-exists --topic my-acks --replica-assignment 1:2:3"
MINIMUM = " --config min.insync.replicas=2"
# Writes one record. Append the value of acks.
SEND = (
    "kafka-producer-perf-test.sh --bootstrap-server {broker} --topic my-acks --num-records 1 --record-size 100 --throughput -1 "
    "--command-property acks="
)
# Thirty records, one a second. It prints their longest latency.
SEND_SLOWLY = SEND.replace("--num-records 1 ", "--num-records 30 ").replace("--throughput -1", "--throughput 1")
# Waits until a producer is writing, so that a fault does not depend on how fast a tool starts or the reader pastes.
WRITING = (
    "kafka-console-consumer.sh --bootstrap-server {broker} --topic my-acks --partition 0 --max-messages 1 --timeout-ms 60000 "
    "| grep -q . && sleep 3"
)
# Runs three producers at once, one for each value of acks.
COMPARE = f'for acks in 0 1 all; do echo "acks=$acks: $({SEND_SLOWLY}$acks | tail -n 1)" & done; wait'
SHORT = "kafka-topics.sh --bootstrap-server {broker} --describe --under-replicated-partitions --topic my-acks"

# `claim` is the index of the expected answer; `why` explains that result, and `otherwise` any other. `kafka` has the experiment
# as shell commands, in which `{broker}` becomes an address, and a placeholder such as `{kill}` a command for the broker `$id`.
DRILLS = (
    Drill(
        name="acks",
        title=Text("acks 0, 1, all", "acks 0, 1, all"),
        background=Text(
            "acks는 쓰기마다 어떤 응답을 기다릴지 정하는 프로듀서 설정이고, 값은 0, 1, all입니다. 일시 정지된 브로커는 연결은 "
            "남아 있지만 아무 응답도 하지 않습니다.",
            "acks is the producer setting for which acknowledgement a write waits for: 0, 1 or all. A paused broker keeps its "
            "connections open, but does not respond.",
        ),
        question=Text(
            "팔로워 하나를 일시 정지하고 acks=0, acks=1, acks=all로 씁니다. 어느 쓰기가 바로 끝날까요?",
            "You pause a follower, and write with acks=0, acks=1 and acks=all. Which writes complete immediately?",
        ),
        answers=(
            Text("셋 다", "All three"),
            Text("acks=0과 acks=1", "acks=0 and acks=1"),
            Text("acks=0만", "Only acks=0"),
        ),
        claim=1,
        button=Text("팔로워를 일시 정지하고 쓰기", "Pause a follower and write"),
        seconds=25,
        why=Text(
            "acks=0은 응답을 기다리지 않고, acks=1은 리더만 기다립니다. acks=all은 ISR 전체를 기다립니다. 일시 정지된 팔로워는 "
            "약 9초 뒤에야 ISR에서 빠지므로, acks=all은 그때 끝납니다.",
            "acks=0 waits for no response, and acks=1 only for the leader. acks=all waits for the whole ISR. The paused "
            "follower is removed from the ISR after about nine seconds, and only then does acks=all complete.",
        ),
        details=Text(
            "빠른 쓰기에는 대가가 있습니다. acks=1로 응답받은 레코드는 팔로워가 가져가기 전에 리더가 죽으면 사라집니다. 그래서 "
            "이 게시판은 acks=all을 씁니다. 이 브로커들은 응답하기 전에 레코드를 fsync하므로, 모두 한꺼번에 정전되어도 응답받은 "
            "레코드는 남습니다. Apache Kafka는 flush.messages=1일 때만 그렇게 합니다.",
            "The faster writes have a price. With acks=1, an acknowledged record is lost if the leader dies before a follower "
            "has fetched it. That is why this board uses acks=all. Its brokers also fsync a record before they acknowledge it, "
            "so it survives a power cut of all of them. Apache Kafka does that only with flush.messages=1.",
        ),
        otherwise=Text(
            "일시 정지된 팔로워가 처음부터 ISR에 없었다면 acks=all도 바로 끝나고, 끝내 ISR에서 빠지지 않으면 응답을 받지 "
            "못합니다. acks=1도 기다렸다면 리더가 느렸던 것입니다.",
            "If the follower was not in the ISR to begin with, acks=all completes immediately as well; if it never leaves, "
            "acks=all gets no response. If acks=1 had to wait, the leader itself was slow.",
        ),
        code="broker/src/tinykraft/replication/manager.py:ReplicaManager.when_committed",
        kafka=(CREATE + MINIMUM, f"id=3; ({WRITING} && {{hang}} && sleep 15 && {{resume}}) &", COMPARE),
        topics=("playground",),
        single=Text(
            "replication factor가 1이면 ISR에 리더만 있어서 acks=all도 바로 끝납니다. 빠르지만, 그 한 벌을 잃으면 남는 것이 "
            "없습니다.",
            "With a replication factor of 1 the ISR is the leader alone, so acks=all completes immediately as well. That is "
            "fast, but nothing is left when that one copy is lost.",
        ),
    ),
    Drill(
        name="no-majority",
        title=Text("브로커 셋 가운데 둘이 응답하지 않으면", "Two of three brokers stop responding"),
        background=Text(
            "min.insync.replicas는 acks=all 쓰기에 필요한 ISR의 최소 크기이고, 이 게시판에서는 2입니다. 이 실험은 먼저 브로커 "
            "한 대를 강제 종료해서 이 설정을 시험한 다음, 두 대를 일시 정지합니다.",
            "min.insync.replicas is the smallest ISR that a write with acks=all needs, which is 2 on this board. The experiment "
            "first kills one broker to test this setting, and then pauses two.",
        ),
        question=Text(
            "게시판은 글을 데이터베이스에 저장한 다음, 그 이벤트를 acks=all로 보냅니다. 브로커 세 대 가운데 두 대가 일시 정지된 "
            "동안 쓴 글은 어떻게 될까요?",
            "The board saves a post in its database, and then sends its event with acks=all. What happens to posts that are "
            "written while two of the three brokers are paused?",
        ),
        answers=(
            Text("거절된다", "They are refused"),
            Text("저장되고, 이벤트는 기다렸다가 나간다", "They are saved, and their events wait"),
            Text("저장된 듯하지만 사라진다", "They seem to be saved, but are lost"),
        ),
        claim=1,
        button=Text("한 대 강제 종료 후 두 대 일시 정지", "Kill one broker, then pause two"),
        seconds=30,
        why=Text(
            "브로커 한 대로는 min.insync.replicas=2를 채울 수 없어서 어떤 이벤트도 응답받지 못했습니다. 그래도 글은 저장되었고, "
            "이벤트는 아웃박스라는 데이터베이스 테이블에서 기다렸습니다. 브로커가 돌아오자 이벤트가 모두 전송되었습니다.",
            "One broker cannot satisfy min.insync.replicas=2, so no event was acknowledged. The posts were still saved, and "
            "their events waited in a database table called the outbox. They were sent when the brokers were back.",
        ),
        details=Text(
            "첫 단계에서는 ISR에 둘이 남았습니다. 이때 acks=all 쓰기는 min.insync.replicas가 2인 토픽에서는 성공했고, 3인 "
            "토픽에서는 거절되었습니다. 두 대가 일시 정지되면 쓰기는 거절되는 대신 기다립니다. ISR을 줄이는 결정에도 세 대 "
            "가운데 두 대가 필요하기 때문입니다(다음 강의).",
            "In the first step, two replicas were left in the ISR. A write with acks=all then succeeded on a topic with "
            "min.insync.replicas=2, and was refused on one with 3. With two brokers paused, writes wait instead of being "
            "refused. That is because the decision to shrink an ISR also needs two of the three servers (see the next lesson).",
        ),
        otherwise=Text(
            "쓰기의 성공 여부가 min.insync.replicas와 맞지 않았거나, 글이 거절되었거나, 이벤트가 나중에 전송되지 않았습니다. "
            "누가 토픽의 min.insync.replicas를 바꿨을 수도 있습니다.",
            "The writes did not behave as min.insync.replicas requires, or posts were refused, or their events were not sent "
            "later. Somebody may have changed min.insync.replicas of a topic.",
        ),
        code="broker/src/tinykraft/replication/partition.py:Partition.append",
        kafka=(
            CREATE + MINIMUM,
            CREATE.replace("my-acks", "my-strict") + MINIMUM.replace("=2", "=3"),
            "id=3; {hang}; sleep 20",
            f"{SEND}all",
            f"{SEND}all enable.idempotence=false retries=0".replace("my-acks", "my-strict"),
            "id=2; {hang}",
            f"timeout 30 {SEND}all",
            "id=2; {resume}; id=3; {resume}",
            f"{SEND}all",
        ),
        topics=("article-topic", STRICT),
    ),
    Drill(
        name="follower-falls-behind",
        title=Text("팔로워가 뒤처지면", "A follower falls behind"),
        question=Text(
            "팔로워 브로커 하나를 일시 정지합니다. 이때 쓴 글은 어떻게 될까요?",
            "You pause one follower. What happens to posts that are written meanwhile?",
        ),
        answers=(
            Text("팔로워가 돌아올 때까지 거절된다", "They are refused until it is back"),
            Text(
                "저장되고, 이벤트는 팔로워가 ISR에서 빠질 때까지 기다린다",
                "They are saved; their events wait until it has left the ISR",
            ),
            Text("아무도 알아채지 못한다", "Nobody notices"),
        ),
        claim=1,
        button=Text("팔로워 일시 정지", "Pause a follower"),
        seconds=25,
        why=Text(
            "acks=all은 ISR 전체를 기다리므로, 일시 정지된 팔로워가 ISR에 있는 동안은 이벤트가 응답받지 못합니다. 약 9초 뒤 "
            "ISR에서 빠지자 나머지 둘로 쓰기가 이어졌습니다. 팔로워는 재개된 뒤 밀린 레코드를 가져와 ISR로 돌아왔습니다.",
            "acks=all waits for the whole ISR, so no event is acknowledged while the paused follower is part of it. It was "
            "removed after about nine seconds, and the other two continued. Once resumed, it caught up and rejoined the ISR.",
        ),
        otherwise=Text(
            "일시 정지된 브로커를 아무도 기다리지 않았거나, 제때 ISR에서 빠지지 않았습니다. 그 브로커가 처음부터 ISR에 없었다면 "
            "쓰기는 기다리지 않습니다. 죽지 않고 느리기만 한 팔로워는 replica.lag.time.max.ms(기본 30초)가 지나야 ISR에서 "
            "빠집니다.",
            "Nothing waited for the paused broker, or it did not leave the ISR in time. Writes do not wait for a replica that "
            "was not in the ISR to begin with. A follower that is alive but slow leaves only after replica.lag.time.max.ms, 30 "
            "seconds by default.",
        ),
        code="broker/src/tinykraft/replication/leader_state.py:PartitionLeader.next_high_watermark",
        kafka=(CREATE + MINIMUM, f"id=3; ({WRITING} && {{hang}}) &", f"{SEND_SLOWLY}all; wait", SHORT, "id=3; {resume}"),
        topics=("article-topic",),
    ),
    Drill(
        name="busy-and-broken",
        title=Text("바쁠 때 리더가 죽으면", "A leader dies under load"),
        question=Text(
            "쉬지 않고 글을 쓰는 동안 리더 하나를 강제 종료합니다. 이 게시판은 1초에 글을 몇 개 받을까요?",
            "People post as fast as they can, and you kill a leader meanwhile. How many posts per second does this board accept?",
        ),
        answers=(
            Text("10개보다 적게", "Fewer than 10"),
            Text("10개에서 50개", "10 to 50"),
            Text("50개보다 많이", "More than 50"),
        ),
        claim=None,
        button=Text("부하를 주고 리더 강제 종료", "Start the load and kill a leader"),
        seconds=40,
        why=Text(
            "리더가 죽어도 다른 브로커가 이어받아 거절된 글이 없었습니다(가용성). 사라진 글도 없었습니다(내구성). 측정한 속도는 "
            "브로커만이 아니라 Django와 데이터베이스까지 합친 게시판 전체의 속도입니다.",
            "Another broker took over, so no post was refused (availability). No post was lost either (durability). The rate is "
            "that of the whole board with Django and its database, not of the brokers alone.",
        ),
        details=Text(
            "확장성은 브로커를 늘려 더 많이 처리할 수 있다는 뜻입니다. 컴퓨터 한 대로는 볼 수 없어 측정하지 않았습니다.",
            "Scalability means that more brokers can handle more load. It was not measured, because one machine cannot show it.",
        ),
        otherwise=Text(
            "리더를 이어받은 브로커가 없었거나, 거절되거나 찾을 수 없는 글이 있었습니다. 컴퓨터가 너무 바빠 제시간에 답하지 "
            f"못했을 수도 있습니다. {PROGRAM} verify가 모든 글을 하나씩 확인합니다.",
            "No broker took over, or some posts were refused or could not be found. The machine may have been too busy to "
            f"respond in time. {PROGRAM} verify checks every post.",
        ),
        code="libs/servicekit/src/servicekit/outbox/publishing.py:publish",
        kafka=(
            CREATE + MINIMUM,
            LEADER.replace("my-posts", "my-acks"),
            f"({WRITING} && {{kill}}) & "
            + SEND.replace("{broker}", "{brokers}").replace("--num-records 1 ", "--num-records 500000 ").replace("-1 ", "30000 ")
            + "all; wait",  # 500,000 records at 30,000 a second with acks=all, while the leader is killed
            "kafka-get-offsets.sh --bootstrap-server {brokers} --topic my-acks",
        ),
        topics=("article-topic",),
    ),
)
