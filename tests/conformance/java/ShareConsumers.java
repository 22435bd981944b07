// The Java client's side of tests/conformance/test_share_consumers.py. Arguments: scenario, bootstrap servers, group, topic.
// Prints one line per finding, which the test compares. Compiled and run by peers/java.py.

import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.serialization.StringDeserializer;

public class ShareConsumers {
    static String[] arguments;

    public static void main(String[] args) {
        arguments = args;
        switch (args[0]) {
            case "implicit" -> implicit();
            case "explicit" -> explicit();
            default -> throw new IllegalArgumentException(args[0]);
        }
    }

    static KafkaShareConsumer<String, String> consumer(Map<String, Object> own) {
        Map<String, Object> config = new HashMap<>(own);
        config.putAll(Map.of("bootstrap.servers", arguments[1], "group.id", arguments[2], "fetch.max.wait.ms", 100));
        var consumer = new KafkaShareConsumer<>(config, new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(List.of(arguments[3]));
        return consumer;
    }

    /** The next records; prints each as offset#delivery count. */
    static List<ConsumerRecord<String, String>> next(KafkaShareConsumer<String, String> consumer) {
        List<ConsumerRecord<String, String>> records = new ArrayList<>();
        long deadline = System.currentTimeMillis() + 60_000;
        while (records.isEmpty() && System.currentTimeMillis() < deadline) {
            consumer.poll(Duration.ofMillis(200)).forEach(records::add);
        }
        System.out.println(records.stream().map(record -> record.offset() + "#" + record.deliveryCount().orElseThrow()).toList());
        return records;
    }

    static void commit(KafkaShareConsumer<String, String> consumer) {
        System.out.println("committed " + consumer.commitSync().values());
    }

    static void implicit() {
        try (var consumer = consumer(Map.of("max.poll.records", 3))) {
            next(consumer);
            commit(consumer);
            next(consumer);
        }
        // What was not committed at the close comes again.
        try (var consumer = consumer(Map.of())) {
            next(consumer);
            commit(consumer);
        }
    }

    static void explicit() {
        var config = Map.<String, Object>of(
            "share.acknowledgement.mode", "explicit", "share.acquire.mode", "record_limit", "max.poll.records", 4);
        try (var consumer = consumer(config)) {
            var types = List.of(AcknowledgeType.ACCEPT, AcknowledgeType.REJECT, AcknowledgeType.RENEW, AcknowledgeType.RELEASE);
            for (var record : next(consumer)) {
                consumer.acknowledge(record, types.get((int) record.offset()));
            }
            commit(consumer);
            System.out.println("lock " + consumer.acquisitionLockTimeoutMs().orElseThrow());
            for (int round = 0; round < 2; round++) {
                next(consumer).forEach(consumer::acknowledge);
                commit(consumer);
            }
        }
    }
}
