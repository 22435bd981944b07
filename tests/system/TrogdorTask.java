// Runs one task of Trogdor, given as JSON, without Trogdor's agent, whose server listens on every interface.
// It prints the task's status as a line of JSON twice a second, and exits with 1 if the task fails.

import java.util.Map;
import org.apache.kafka.common.internals.KafkaFutureImpl;
import org.apache.kafka.trogdor.common.JsonUtil;
import org.apache.kafka.trogdor.task.AgentWorkerStatusTracker;
import org.apache.kafka.trogdor.task.TaskSpec;
import org.apache.kafka.trogdor.task.TaskWorker;

public final class TrogdorTask {
    public static void main(String[] arguments) throws Exception {
        TaskWorker worker = JsonUtil.JSON_SERDE.readValue(arguments[0], TaskSpec.class).newTaskWorker("task");
        AgentWorkerStatusTracker status = new AgentWorkerStatusTracker();
        KafkaFutureImpl<String> error = new KafkaFutureImpl<>();
        // Only Trogdor's faults use the platform.
        worker.start(null, status, error);
        while (!error.isDone()) {
            Thread.sleep(500);
            print(status);
        }
        worker.stop(null);
        print(status);
        System.out.println(error.get());
        System.exit(error.get().isEmpty() ? 0 : 1);
    }

    private static void print(AgentWorkerStatusTracker status) {
        System.out.println(JsonUtil.toJsonString(Map.of("name", "status", "status", status.get())));
    }
}
