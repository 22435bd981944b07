// An idempotent producer of Java's client, for tests/crash/test_first_batch.py. The argument is HOST:PORT.
// It sends a record for each input line "TOPIC PARTITION VALUE" without waiting, and prints "VALUE OFFSET" or "VALUE ERROR".

import java.util.Map;
import java.util.Scanner;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

public class LineProducer {
    public static void main(String[] arguments) {
        Map<String, Object> settings =
            Map.of("bootstrap.servers", arguments[0], "enable.idempotence", true, "retry.backoff.ms", 10);
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            Scanner input = new Scanner(System.in);
            while (input.hasNext()) {
                String topic = input.next();
                int partition = input.nextInt();
                String value = input.next();
                producer.send(
                    new ProducerRecord<>(topic, partition, null, value),
                    (stored, error) -> System.out.println(value + " " + (error == null ? stored.offset() : error)));
            }
        }
    }
}
