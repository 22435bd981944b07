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
        background=Text(
            "Celery는 큐에 넣은 작업(태스크)을 워커 프로세스에서 실행하는 Python 라이브러리입니다. 여기서는 토픽이 큐이고, "
            "레코드 하나가 태스크 하나입니다. 공유 그룹에서는 컨슈머 그룹과 달리 여러 컨슈머가 같은 파티션을 함께 읽습니다.",
            "Celery is a Python library that runs tasks from a queue in worker processes. Here the queue is a topic, and each "
            "task is a record. In a share group, unlike a consumer group, several consumers read the same partition.",
        ),
        question=Text(
            "Celery 워커 둘이 공유 그룹으로 큐 하나를 읽습니다. 여섯 단계짜리 태스크를 실행하던 워커를 3단계에서 강제 종료하면 "
            "그 태스크는 어떻게 될까요?",
            "Two Celery workers read one queue as a share group. One of them runs a task of six steps, and you kill it in step "
            "3. What happens to the task?",
        ),
        answers=(
            Text("워커와 함께 사라진다", "It is lost with its worker"),
            Text("다른 워커가 멈춘 곳부터 이어서 한다", "The other worker continues from step 3"),
            Text("다른 워커가 처음부터 다시 한다", "The other worker starts it over"),
        ),
        claim=2,
        button=Text("태스크 도중에 워커 강제 종료", "Kill a worker during its task"),
        seconds=15,
        why=Text(
            "브로커는 워커가 처리를 끝냈다고 확인할 때까지 레코드를 그 워커 몫으로 잠가 둡니다. 워커가 확인하기 전에 죽자, "
            "브로커는 레코드를 다른 워커에게 전달했습니다. 앞 단계는 두 번 실행되었으므로, 태스크는 반복해도 문제가 없어야 "
            "합니다.",
            "The broker locks a record for one worker until that worker acknowledges that it is done. This worker died first, "
            "so the broker delivered the record to the other one. The first steps ran twice, so a task must be safe to repeat.",
        ),
        details=Text(
            "워커는 task_acks_late 설정 때문에 태스크가 끝난 뒤에야 확인합니다. 브로커는 죽은 워커의 연결이 끊기면 곧바로 "
            "잠금을 풉니다. 레코드가 전달될 때마다 전달 횟수가 하나씩 올라갑니다.",
            "The setting task_acks_late makes a worker acknowledge a task only after running it. The broker releases the lock "
            "as soon as the dead worker's connection closes. Each delivery raises the record's delivery count by one.",
        ),
        otherwise=Text(
            "태스크가 제때 다시 시작되지 않았거나 큐에 남았습니다. 연결이 끊기지 않은 채 멈춘 워커의 레코드는 잠금이 끝날 "
            "때까지(share.record.lock.duration.ms) 묶여 있습니다. 콘솔의 큐 페이지에서 태스크가 어디 있는지 볼 수 있습니다.",
            "The task did not start again in time, or it stayed in the queue. A worker that hangs with its connection open "
            "keeps its record until the lock expires (share.record.lock.duration.ms). The console's Queues page shows where "
            "tasks are.",
        ),
        code="broker/src/tinykraft/share/partition.py:SharePartition.release",
        # The tool cannot be killed while it holds a record, so it releases it, as the broker does for a dead consumer.
        kafka=(CREATE, FROM_THE_BEGINNING, SEND, f"{WORK} --release", LEFT, WORK, LEFT),
        topics=(TASKS,),
    ),
)
