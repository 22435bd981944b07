// Copies each record of `in` to `out-a` and `out-b` exactly once, as a member of a group, with version 2 of the protocol.
// Arguments: bootstrap servers, the worker's number. It aborts some transactions on purpose, and ends at any error.

import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

public class Copy {
    static final int ABORT_EVERY = 7;
    static final int WORK_MS = 50;

    public static void main(String[] args) throws Exception {
        Map<String, Object> writing = Map.of("bootstrap.servers", args[0], "transactional.id", "worker-" + args[1],
            "transaction.timeout.ms", 10_000);
        Map<String, Object> reading = Map.of("bootstrap.servers", args[0], "group.id", "workers", "group.instance.id", args[1],
            "session.timeout.ms", 6000, "heartbeat.interval.ms", 500, "enable.auto.commit", false, "auto.offset.reset", "earliest",
            "isolation.level", "read_committed", "max.poll.records", 100);
        var producer = new KafkaProducer<>(writing, new StringSerializer(), new StringSerializer());
        var consumer = new KafkaConsumer<>(reading, new StringDeserializer(), new StringDeserializer());
        producer.initTransactions();
        consumer.subscribe(List.of("in"));
        int transactions = 0;
        while (true) {
            var records = consumer.poll(Duration.ofSeconds(1));
            if (records.isEmpty()) {
                continue;
            }
            producer.beginTransaction();
            for (var record : records) {
                producer.send(new ProducerRecord<>("out-a", record.key(), record.value()));
                producer.send(new ProducerRecord<>("out-b", record.key(), record.value()));
            }
            producer.sendOffsetsToTransaction(records.nextOffsets(), consumer.groupMetadata());
            Thread.sleep(WORK_MS);
            if (++transactions % ABORT_EVERY != 0) {
                producer.commitTransaction();
                continue;
            }
            producer.abortTransaction();
            records.partitions().forEach(partition -> consumer.seek(partition, records.records(partition).get(0).offset()));
        }
    }
}
