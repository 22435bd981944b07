"""Korean and English texts of the drills (experiments) about share groups, and a task whose worker dies."""

from board_lessons.drill import TASKS, Drill
from board_lessons.text import Text

CREATE = "kafka-topics.sh --bootstrap-server {broker} --create --if-not-exists --topic my-tasks --partitions 1"
FROM_THE_BEGINNING = (
    "kafka-configs.sh --bootstrap-server {broker} --alter --entity-type groups --entity-name my-workers "
    "--add-config share.auto.offset.reset=earliest"
)
SEND = "echo task | kafka-console-producer.sh --bootstrap-server {broker} --topic my-tasks"
WORK = (
    "kafka-console-share-consumer.sh --bootstrap-server {broker} --topic my-tasks --group my-workers --max-messages 1 "
    "--formatter-property print.delivery=true"
)
LEFT = "kafka-share-groups.sh --bootstrap-server {broker} --describe --group my-workers"

# `claim` indexes the expected answer; `why` explains that result, `otherwise` any other. `kafka` is the same as shell commands.
DRILLS = (
    Drill(
        name="task-is-interrupted",
        title=Text("태스크 도중에 워커가 죽으면", "A worker dies in the middle of a task"),
        question=Text(
            "Celery 워커 둘이 공유 그룹으로 큐 하나를 읽습니다. 여섯 단계짜리 태스크를 실행하던 워커를 3단계에서 죽이면(kill -9) "
            "그 태스크는 어떻게 될까요?",
            "Two Celery workers read one queue as a share group. One of them runs a task of six steps, and is killed (kill -9) "
            "in step 3. What becomes of the task?",
        ),
        answers=(
            Text("워커와 함께 사라진다", "It is lost with its worker"),
            Text("다른 워커가 멈춘 곳부터 이어서 한다", "The other worker continues where it was"),
            Text("다른 워커가 처음부터 다시 한다", "The other worker begins it again"),
        ),
        claim=2,
        button=Text("태스크 도중에 워커 죽이기", "Kill a worker in its task"),
        seconds=15,
        why=Text(
            "공유 그룹에서는 브로커가 레코드를 컨슈머 하나에게 잠가서 빌려주고, 워커는 태스크를 끝낸 뒤에야 확인(acknowledge)"
            "합니다(task_acks_late). 죽은 워커의 연결이 끊기자 브로커는 세션이 끝나기를 기다리지 않고 잠금을 풀어, 전달 횟수를 "
            "하나 올려서 다른 워커에게 주었습니다. 브로커는 태스크가 어디까지 갔는지 모르므로 앞 단계는 두 번 실행되었고, 그래서 "
            "태스크는 두 번 실행해도 괜찮아야 합니다.",
            "In a share group the broker locks each record for one consumer, and the worker acknowledges it only after the task "
            "(task_acks_late). When the dead worker's connection closed, the broker released the lock without waiting for a "
            "session to end, and gave the record to the other worker with a higher delivery count. It knows nothing of steps, so "
            "the first ones ran twice: a task must do no harm when it is repeated.",
        ),
        otherwise=Text(
            "태스크가 제때 다시 시작되지 않았거나 큐에 남았습니다. 연결이 끊기지 않은 채 멈춘 워커의 레코드는 잠금이 끝날 때까지"
            "(share.record.lock.duration.ms) 묶여 있습니다. 콘솔의 큐 페이지에서 태스크가 어디 있는지 볼 수 있습니다.",
            "The task did not begin again in time, or it stayed in the queue. A worker that hangs with its connection open keeps "
            "its record until the lock ends (share.record.lock.duration.ms). The console's page of queues shows where tasks are.",
        ),
        code="broker/src/tinykraft/share/partition.py:SharePartition.release",
        # The tool cannot be killed while it holds a record, so it releases it, as the broker does for a dead consumer.
        kafka=(CREATE, FROM_THE_BEGINNING, SEND, f"{WORK} --release", LEFT, WORK, LEFT),
        topics=(TASKS,),
    ),
)
