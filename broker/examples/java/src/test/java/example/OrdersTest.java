package example;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotEquals;

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Run these tests with {@code mvn test}, and with {@code tinykraft} on the PATH. */
@Timeout(120)
class OrdersTest {
    /** A producer sends a record again when its acknowledgement is lost. Only an idempotent one avoids the duplicate. */
    @ParameterizedTest
    @ValueSource(booleans = {true, false})
    void lostAcknowledgement(boolean idempotent) throws Exception {
        try (var cluster = new KafkaCluster("--topic", "orders"); var producer = producer(cluster, idempotent)) {
            var fault = cluster.call("POST", "/faults/disconnect?api=Produce&when=after");

            send(producer, "tea", "cake");

            assertEquals(1, cluster.call("GET", "/faults/" + fault.get("id")).get("hits").getAsInt());
            assertEquals(idempotent ? List.of("tea", "cake") : List.of("tea", "tea", "cake"), readUntil(cluster, "cake"));
        }
    }

    @Test
    void killedLeader() throws Exception {
        try (var cluster = new KafkaCluster("--brokers", "3", "--topic", "orders"); var producer = producer(cluster, true)) {
            send(producer, "tea", "cake");

            var leader = cluster.call("GET", "/topics/orders/partitions/0").get("leader");
            cluster.call("POST", "/nodes/" + leader + "/kill");
            send(producer, "milk", "bread");

            assertNotEquals(leader, cluster.call("GET", "/topics/orders/partitions/0").get("leader"));
            assertEquals(List.of("tea", "cake", "milk", "bread"), readUntil(cluster, "bread"));
        }
    }

    private static KafkaProducer<String, String> producer(KafkaCluster cluster, boolean idempotent) {
        var properties = cluster.clientProperties();
        properties.put("enable.idempotence", idempotent);
        return new KafkaProducer<>(properties, new StringSerializer(), new StringSerializer());
    }

    private static void send(KafkaProducer<String, String> producer, String... values) throws Exception {
        for (String value : values) {
            producer.send(new ProducerRecord<>("orders", value)).get();
        }
    }

    /** Reads the topic from its beginning until the value {@code last} has arrived. */
    private static List<String> readUntil(KafkaCluster cluster, String last) {
        try (var consumer = new KafkaConsumer<>(cluster.clientProperties(), new StringDeserializer(), new StringDeserializer())) {
            consumer.assign(List.of(new TopicPartition("orders", 0)));
            consumer.seekToBeginning(consumer.assignment());
            var values = new ArrayList<String>();
            while (!values.contains(last)) {
                consumer.poll(Duration.ofSeconds(1)).forEach(record -> values.add(record.value()));
            }
            return values;
        }
    }
}
