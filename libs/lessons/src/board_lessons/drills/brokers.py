"""Korean and English texts of the drills (experiments) about a cluster's leaders, replicas and controller."""

from board_lessons.drill import Drill
from board_lessons.drills.topics import CREATE, ENDS, PRODUCE, SIX
from board_lessons.text import Text

COPIED = f"{CREATE} --replication-factor 3"  # Three replicas, whatever the cluster's default is.
DESCRIBE = "kafka-topics.sh --bootstrap-server {brokers} --describe --topic my-posts"
QUORUM = "kafka-metadata-quorum.sh --bootstrap-server {brokers} describe --status"
# Sets the shell variable `id` to the broker that leads partition 0.
LEADER = f"id=$({DESCRIBE} | sed -n 's/.*Partition: 0.*Leader: \\([0-9]*\\).*/\\1/p')"

# `claim` is the index of the expected answer; `why` explains that result, and `otherwise` any other. `kafka` has the experiment
# as shell commands, in which `{broker}` becomes an address, and a placeholder such as `{kill}` a command for the broker `$id`.
DRILLS = (
    Drill(
        name="one-address",
        title=Text("주소 하나면 되는 까닭", "One address is enough"),
        question=Text(
            "클라이언트가 브로커 1의 주소만 압니다. 브로커 3이 리더인 파티션에 쓸 수 있을까요?",
            "A client knows only the address of broker 1. Can it write to a partition that broker 3 leads?",
        ),
        answers=(
            Text("쓸 수 없다", "No"),
            Text("다른 주소도 모두 적어 줘야 쓸 수 있다", "Only after somebody gives it the other addresses"),
            Text("쓸 수 있다", "Yes"),
        ),
        claim=2,
        button=Text("브로커 1만 아는 클라이언트로 쓰기", "Write with a client that knows broker 1"),
        seconds=5,
        why=Text(
            "클라이언트는 처음 만난 브로커에게 클러스터에 누가 있고 파티션마다 누가 리더인지 묻습니다. 그리고 리더에게 직접 "
            "연결해 씁니다. 처음 묻는 브로커가 꺼져 있을 수도 있으니, 보통은 주소를 둘 이상 적어 둡니다.",
            "The client asks the first broker for all brokers, and for the leader of each partition. Then it connects to that "
            "leader itself. The first broker may be down, so people usually give two addresses or more.",
        ),
        otherwise=Text(
            "클라이언트가 리더에게 닿지 못했습니다. 브로커가 알려 준 주소(advertised.listeners)로 연결할 수 없을 때 이렇게 "
            "됩니다.",
            "The client did not reach the leader. This happens when the address that brokers give to clients, "
            "advertised.listeners, does not work from where the client is.",
        ),
        code="broker/src/tinykraft/server/handlers/metadata.py:handle",
        kafka=(CREATE, DESCRIBE.replace("{brokers}", "{broker}"), ENDS, SIX, ENDS),
        topics=("playground",),
    ),
    Drill(
        name="three-copies",
        title=Text("레코드 하나의 복제본", "The copies of one record"),
        question=Text(
            "브로커는 세 대입니다. 레코드 하나를 쓰면 몇 대에 저장될까요?",
            "There are three brokers. You write one record. How many of them store it?",
        ),
        answers=(Text("한 대", "One"), Text("두 대", "Two"), Text("세 대", "Three")),
        claim=2,
        button=Text("레코드 하나 쓰기", "Write one record"),
        seconds=5,
        why=Text(
            "이 토픽의 replication factor는 3입니다. 프로듀서는 리더에게만 쓰고, 팔로워 둘이 리더에게서 가져가 같은 로그를 "
            "만듭니다. 그래서 한 대를 잃어도 두 벌이 남습니다.",
            "The replication factor of this topic is 3. The producer writes to the leader alone, and two followers fetch the "
            "record and store the same log. If any one broker is lost, two copies remain.",
        ),
        otherwise=Text(
            "세 대 모두에 바로 저장되지는 않았습니다. 꺼져 있거나 뒤처진 팔로워는 나중에 가져갑니다.",
            "Not all three had it at once. A follower that is down or behind fetches it later.",
        ),
        code="broker/src/tinykraft/replication/fetcher.py:ReplicaFetcher._take",
        kafka=(
            COPIED,
            f"echo 'one record' | {PRODUCE}",
            DESCRIBE,
            "kafka-log-dirs.sh --bootstrap-server {broker} --describe --topic-list my-posts",
        ),
        topics=("playground",),
        single=Text(
            "replication factor가 1이면 레코드는 리더에만 있습니다. 그 디스크를 잃으면 레코드도 사라집니다.",
            "With a replication factor of 1 a record is on its leader alone, and is lost with that disk.",
        ),
    ),
    Drill(
        name="leader-dies",
        title=Text("리더가 죽으면", "The leader dies"),
        question=Text(
            "사람들이 글을 쓰는 동안 리더 브로커를 갑자기 끕니다(kill -9). 이 클러스터에서 새 글의 전달은 어떻게 될까요?",
            "While people post, a leader is killed (kill -9). What happens to the delivery of new posts on this cluster?",
        ),
        answers=(
            Text("9초쯤 멈춘다", "It stops for about nine seconds"),
            Text("거의 멈추지 않는다", "It hardly stops"),
            Text("글 몇 개를 잃는다", "Some posts are lost"),
        ),
        claim=1,
        button=Text("리더 끄기", "Kill the leader"),
        seconds=20,
        why=Text(
            "컨트롤러가 ISR에 있던 팔로워 하나를 새 리더로 뽑았습니다. 이 프로젝트에서는 곧바로, Apache Kafka에서는 죽은 "
            "브로커의 세션이 끝난 뒤(기본 9초)에 뽑습니다. acks=all은 ISR 전체에 복제된 뒤에야 응답하므로, 새 리더에게는 "
            "응답받은 레코드가 모두 있었습니다.",
            "The controller made a follower from the ISR the new leader. This project's brokers do so at once, Apache Kafka when "
            "the session of the dead broker ends, usually after nine seconds. acks=all returns only when the whole ISR has a "
            "record, so the new leader had everything that was acknowledged.",
        ),
        otherwise=Text(
            "제때 리더를 이어받은 복제본이 없었거나, 응답받은 레코드를 잃었습니다. ISR에 있던 복제본만 이어받을 수 있어서, 리더 "
            "혼자 ISR에 있었다면 그 브로커가 돌아와야 합니다.",
            "No replica took over in time, or acknowledged records were lost. Only a replica from the ISR can take over: if the "
            "leader was alone in it, its broker has to return.",
        ),
        code="broker/src/tinykraft/controller/elections.py:changes_without",
        kafka=(COPIED, DESCRIBE, f"{LEADER}; {{kill}}", DESCRIBE),
        topics=("article-topic",),
        single=Text(
            "replication factor가 1이면 리더를 이어받을 복제본이 없습니다. 그 브로커가 돌아올 때까지 아무도 쓸 수 없습니다.",
            "With a replication factor of 1 no replica can take over. Nothing can be written until the broker is back.",
        ),
    ),
    Drill(
        name="controller-dies",
        title=Text("컨트롤러가 죽으면", "The controller dies"),
        question=Text(
            "파티션의 리더를 정하는 것은 컨트롤러입니다. 그 컨트롤러가 죽으면 어떻게 될까요?",
            "The controller decides who leads each partition. What happens when the controller itself dies?",
        ),
        answers=(
            Text("돌아올 때까지 클러스터가 멈춘다", "The cluster stops until it is back"),
            Text("남은 컨트롤러들이 그중 하나를 뽑는다", "The other controllers elect one of themselves"),
            Text("모든 브로커가 다시 시작한다", "All brokers restart"),
        ),
        claim=1,
        button=Text("컨트롤러 끄기", "Kill the controller"),
        seconds=20,
        why=Text(
            "컨트롤러 셋은 메타데이터 로그를 똑같이 가지고 있습니다. 하나가 죽자 남은 둘이 투표했고, 과반수를 얻은 쪽이 더 큰 "
            "에포크(임기 번호)로 이어받았습니다. 이렇게 합의하는 방법이 Raft이고, KRaft는 Kafka에 맞춘 Raft입니다.",
            "All three controllers have the same log of metadata. When one died, the other two voted, and the winner continued "
            "with a higher epoch, the number of its term. This is Raft; KRaft is Kafka's version of it.",
        ),
        otherwise=Text(
            "새 컨트롤러가 제때 뽑히지 않았거나, 죽은 브로커를 ISR에서 빼지 못했습니다. 둘 다 과반수가 필요한 일이어서, 셋 "
            "가운데 둘이 살아 있어야 합니다.",
            "No other controller was elected in time, or it did not remove the dead broker from the ISR. Both need a majority: "
            "two of three must be alive.",
        ),
        code="broker/src/tinykraft/raft/core.py:RaftCore.observe_vote",
        kafka=(QUORUM, f"id=$({QUORUM} | sed -n 's/^LeaderId: *//p'); {{kill}}", QUORUM),
        topics=("article-topic",),
    ),
    Drill(
        name="rolling-restart",
        title=Text("브로커를 하나씩 다시 켜기", "A rolling restart"),
        question=Text(
            "사람들이 글을 쓰는 동안 브로커 세 대를 하나씩 껐다 켭니다. 글쓰기는 어떻게 될까요?",
            "While people post, the three brokers are restarted one by one. What happens to posting?",
        ),
        answers=(
            Text("한 대마다 9초쯤 멈춘다", "It stops for about nine seconds each time"),
            Text("거의 멈추지 않는다", "It hardly stops"),
            Text("글 몇 개가 거절된다", "Some posts are refused"),
        ),
        claim=1,
        button=Text("하나씩 다시 켜기", "Restart them one by one"),
        seconds=40,
        why=Text(
            "정상 종료하는 브로커는 먼저 컨트롤러에게 리더를 옮겨 달라고 합니다. 다음 브로커는 앞의 브로커가 ISR로 돌아온 뒤에 "
            "끄므로, ISR에는 언제나 복제본이 둘 이상 있습니다. 업그레이드도 이렇게 합니다.",
            "A broker that shuts down cleanly first asks the controller to move its leaders away. The next one follows when the "
            "ISR is complete again, so at least two replicas are always in sync. Upgrades are done this way.",
        ),
        otherwise=Text(
            "쓰기가 오래 끊기거나 거절되었습니다. 종료하기 전에 리더를 옮기지 못했거나, 앞의 브로커가 ISR로 돌아오기 전에 다음 "
            "브로커를 끄면 그렇게 됩니다.",
            "Posting was interrupted for long, or refused. That happens when leaders were not moved before the shutdown, or "
            "when the next broker stops before the last one is back in the ISR.",
        ),
        code="broker/src/tinykraft/controller/brokers.py:heartbeat",
        kafka=(COPIED, DESCRIBE, "id=1; {restart}", f"{DESCRIBE} --under-replicated-partitions".replace(" --topic my-posts", "")),
        topics=("article-topic",),
    ),
)
