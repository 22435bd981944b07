"""Korean and English texts of the drills (experiments) about a cluster's leaders, replicas and controller."""

from board_lessons.drill import Drill
from board_lessons.drills.topics import CREATE, ENDS, PRODUCE, SIX
from board_lessons.text import Text

COPIED = f"{CREATE} --replication-factor 3"  # Three replicas, whatever the cluster's default is.
DESCRIBE = "kafka-topics.sh --bootstrap-server {brokers} --describe --topic my-posts"
QUORUM = "kafka-metadata-quorum.sh --bootstrap-server {brokers} describe --status"
# Sets the shell variable `id` to the broker that leads partition 0.
LEADER = f"id=$({DESCRIBE} | sed -n 's/.*Partition: 0.*Leader: \\([0-9]*\\).*/\\1/p')"
# Apache Kafka replaces a dead leader after its session timeout of 9 s, and may first have to elect a controller.
KILL = "{kill}; sleep 15"

# `claim` is the index of the expected answer; `why` explains that result, and `otherwise` any other. `kafka` has the experiment
# as shell commands, in which `{broker}` becomes an address, and a placeholder such as `{kill}` a command for the broker `$id`.
DRILLS = (
    Drill(
        name="one-address",
        title=Text("주소를 하나만 아는 클라이언트", "A client that knows one address"),
        background=Text(
            "함께 동작하는 브로커들을 클러스터, 거기에 연결하는 프로듀서와 컨슈머를 클라이언트라고 합니다. 파티션마다 쓰기를 "
            "받는 브로커가 하나 있는데, 이를 그 파티션의 리더라고 합니다.",
            "Brokers that work together form a cluster, and producers and consumers are its clients. For each partition, one "
            "broker accepts the writes: the partition's leader.",
        ),
        question=Text(
            "클라이언트가 브로커 1의 주소만 압니다. 브로커 3이 리더인 파티션에 쓸 수 있을까요?",
            "A client knows only the address of broker 1. Can it write to a partition whose leader is broker 3?",
        ),
        answers=(
            Text("쓸 수 없다", "No"),
            Text("다른 주소도 모두 설정해 줘야 쓸 수 있다", "Only if you configure the other addresses too"),
            Text("쓸 수 있다", "Yes"),
        ),
        claim=2,
        button=Text("이 클라이언트로 써 보기", "Try it with this client"),
        seconds=5,
        why=Text(
            "클라이언트는 처음 연결한 브로커에게 다른 브로커의 주소와 각 파티션의 리더를 묻습니다. 그런 다음 리더에게 직접 "
            "연결해서 씁니다.",
            "The client asks its first broker for the addresses of all brokers and the leader of each partition. Then it "
            "connects to that leader directly.",
        ),
        details=Text(
            "처음 연결할 주소는 bootstrap.servers에 설정합니다. 그 브로커가 꺼져 있을 수도 있으니 보통은 둘 이상 적습니다.",
            "The first addresses are in the setting bootstrap.servers. It usually has two or more, because one of these brokers "
            "may be down.",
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
        title=Text("레코드가 저장되는 곳", "Where a record is stored"),
        question=Text(
            "브로커는 세 대입니다. 레코드 하나를 쓰면 몇 대에 저장될까요?",
            "There are three brokers. You write one record. How many of them store it?",
        ),
        answers=(Text("한 대", "One"), Text("두 대", "Two"), Text("세 대", "Three")),
        claim=2,
        button=Text("레코드 하나 쓰기", "Write one record"),
        seconds=5,
        why=Text(
            "한 브로커에 있는 파티션의 사본을 복제본이라고 하고, 그 수(replication factor)가 이 토픽에서는 3입니다. 프로듀서는 "
            "리더에게만 쓰고, 나머지 두 복제본인 팔로워가 리더에게서 레코드를 가져갑니다. 그래서 한 대를 잃어도 두 벌이 "
            "남습니다.",
            "A broker's copy of a partition is a replica, and this topic has three for each partition: its replication factor "
            "is 3. The producer writes only to the leader, and the other two replicas, the followers, fetch the record from it. "
            "If one broker is lost, two copies remain.",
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
        background=Text(
            "ISR(in-sync replicas)은 리더와, 리더를 뒤처지지 않고 따라가는 팔로워들입니다. 컨트롤러는 브로커들이 살아 있는지 "
            "지켜보는 서버입니다. 브로커가 프로듀서에게 저장했다고 답한 레코드를 응답받은 레코드라고 합니다.",
            "The ISR (in-sync replicas) is the leader and those followers that keep up with it. The controller is the server "
            "that watches which brokers are alive. A record is acknowledged once the broker has told the producer that it is "
            "stored.",
        ),
        question=Text(
            "사람들이 글을 쓰는 동안 리더 브로커를 강제 종료합니다. 이 클러스터에서 새 글의 전달은 어떻게 될까요?",
            "While people are posting, you kill a leader. What happens to the delivery of new posts on this cluster?",
        ),
        answers=(
            Text("9초쯤 멈춘다", "It stops for about nine seconds"),
            Text("거의 멈추지 않는다", "It continues almost without a break"),
            Text("글 몇 개를 잃는다", "Some posts are lost"),
        ),
        claim=1,
        button=Text("리더 강제 종료", "Kill the leader"),
        seconds=20,
        why=Text(
            "컨트롤러가 ISR에 있던 팔로워 하나를 새 리더로 정했습니다. 이 게시판의 레코드는 ISR 전체에 복제된 뒤에야 "
            "응답받으므로 잃은 것이 없습니다. 이 프로젝트의 브로커는 리더를 곧바로 바꾸지만, Apache Kafka는 9초쯤 걸립니다.",
            "The controller made a follower from the ISR the new leader. This board's records are acknowledged only when the "
            "whole ISR has them, so none was lost. This project's brokers replace the leader at once, while Apache Kafka takes "
            "about nine seconds.",
        ),
        details=Text(
            "브로커는 살아 있다는 신호(하트비트)를 컨트롤러에 주기적으로 보냅니다. Apache Kafka는 이 신호가 "
            "broker.session.timeout.ms(기본 9초) 동안 없어야 브로커가 죽었다고 봅니다. 이 프로젝트의 컨트롤러는 끊긴 연결로도 "
            "알아챕니다.",
            "Each broker regularly sends a heartbeat to the controller. Apache Kafka considers a broker dead when none has come "
            "for broker.session.timeout.ms, nine seconds by default. This project's controller also notices that the broker's "
            "connections have closed.",
        ),
        otherwise=Text(
            "제때 리더를 이어받은 복제본이 없었거나, 응답받은 레코드를 잃었습니다. ISR에 있던 복제본만 이어받을 수 있어서, 리더 "
            "혼자 ISR에 있었다면 그 브로커가 돌아와야 합니다.",
            "No replica took over in time, or acknowledged records were lost. Only a replica from the ISR can take over: if the "
            "leader was alone in it, its broker has to return.",
        ),
        code="broker/src/tinykraft/controller/elections.py:changes_without",
        kafka=(COPIED, DESCRIBE, f"{LEADER}; {KILL}", DESCRIBE),
        topics=("article-topic",),
        single=Text(
            "replication factor가 1이면 리더를 이어받을 복제본이 없습니다. 그 브로커가 돌아올 때까지 아무도 쓸 수 없습니다.",
            "With a replication factor of 1 no replica can take over. Nothing can be written until the broker is back.",
        ),
    ),
    Drill(
        name="controller-dies",
        title=Text("컨트롤러가 죽으면", "The controller dies"),
        background=Text(
            "어느 브로커가 살아 있고 누가 각 파티션의 리더인지 같은 클러스터의 상태를 메타데이터라고 합니다. 이를 관리하는 "
            "컨트롤러는 이 클러스터에서 브로커와 같은 프로세스로 실행됩니다.",
            "Metadata is the state of the cluster, such as which brokers are alive and which one leads each partition. The "
            "controller manages it, and in this cluster runs in the same process as a broker.",
        ),
        question=Text(
            "파티션의 리더를 정하는 것은 컨트롤러입니다. 그 컨트롤러가 죽으면 어떻게 될까요?",
            "The controller decides who leads each partition. What happens when the controller itself dies?",
        ),
        answers=(
            Text("돌아올 때까지 클러스터가 멈춘다", "The cluster stops until it is back"),
            Text("대기하던 컨트롤러가 이어받는다", "A standby controller takes over"),
            Text("모든 브로커가 다시 시작한다", "All brokers restart"),
        ),
        claim=1,
        button=Text("컨트롤러 강제 종료", "Kill the controller"),
        seconds=20,
        why=Text(
            "컨트롤러는 셋이고 모두 같은 메타데이터를 가지고 있지만, 하나만 활성 상태입니다. 그 하나가 죽자 남은 둘이 투표로 새 "
            "활성 컨트롤러를 뽑았습니다. 이렇게 과반수로 합의하는 방법이 Raft이고, Kafka의 Raft를 KRaft라고 합니다.",
            "There are three controllers with the same metadata, and only one is active. When it died, the other two elected a "
            "new one. This way of agreeing by majority is called Raft, and Kafka's version is KRaft.",
        ),
        details=Text(
            "투표하는 컨트롤러들을 쿼럼이라고 합니다. 선출할 때마다 에포크(임기 번호)가 커지므로, 예전 컨트롤러가 돌아와도 그 "
            "결정은 받아들여지지 않습니다.",
            "The controllers that vote are called the quorum. Each election raises a number, the epoch, so that the decisions "
            "of an earlier controller are ignored if it returns.",
        ),
        otherwise=Text(
            "새 컨트롤러가 제때 뽑히지 않았거나, 죽은 브로커를 ISR에서 빼지 못했습니다. 둘 다 과반수가 필요한 일이어서, 셋 "
            "가운데 둘이 살아 있어야 합니다.",
            "No other controller was elected in time, or it did not remove the dead broker from the ISR. Both need a majority: "
            "two of three must be alive.",
        ),
        code="broker/src/tinykraft/raft/core.py:RaftCore.observe_vote",
        kafka=(QUORUM, f"id=$({QUORUM} | sed -n 's/^LeaderId: *//p'); {KILL}", QUORUM),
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
            Text("거의 멈추지 않는다", "It continues almost without a break"),
            Text("글 몇 개가 거절된다", "Some posts are refused"),
        ),
        claim=1,
        button=Text("하나씩 다시 켜기", "Restart them one by one"),
        seconds=40,
        why=Text(
            "정상 종료하는 브로커는 먼저 컨트롤러에게 리더를 옮겨 달라고 합니다. 다음 브로커는 앞의 브로커가 ISR로 돌아온 뒤에 "
            "종료하므로, ISR에는 언제나 복제본이 둘 이상 있습니다. 업그레이드도 이렇게 합니다.",
            "A broker that shuts down cleanly first asks the controller to move its leaders away. The next one follows when the "
            "ISR is complete again, so at least two replicas are always in sync. Upgrades are done this way.",
        ),
        otherwise=Text(
            "쓰기가 오래 끊기거나 거절되었습니다. 종료하기 전에 리더를 옮기지 못했거나, 앞의 브로커가 ISR로 돌아오기 전에 다음 "
            "브로커를 종료하면 그렇게 됩니다.",
            "Posting was interrupted for a long time, or refused. That happens when leaders were not moved before the shutdown, "
            "or when the next broker stops before the last one is back in the ISR.",
        ),
        code="broker/src/tinykraft/controller/brokers.py:heartbeat",
        kafka=(
            COPIED,
            DESCRIBE,
            "id=1; {restart}",
            f"{DESCRIBE} --under-replicated-partitions".replace(" --topic my-posts", ""),
            DESCRIBE,
        ),
        topics=("article-topic",),
    ),
)
