// Transactional producers that do one step for each line of standard input, and print "ok" or the exception.
// A line is: TRANSACTIONAL_ID begin | send TOPIC PARTITION VALUE | offset TOPIC OFFSET | commit | abort. The id is also the group.

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.HashMap;
import java.util.Map;
import org.apache.kafka.clients.consumer.ConsumerGroupMetadata;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringSerializer;

public class Stepwise {
    public static void main(String[] arguments) throws Exception {
        var producers = new HashMap<String, KafkaProducer<String, String>>();
        var input = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = input.readLine()) != null; ) {
            String[] words = line.split(" ");
            try {
                step(producers.computeIfAbsent(words[0], id -> producer(arguments[0], id, arguments[1])), words);
                System.out.println("step: ok");
            } catch (Exception failure) {
                System.out.println("step: " + failure + " because of " + failure.getCause());
            }
        }
        System.exit(0);
    }

    static KafkaProducer<String, String> producer(String servers, String id, String timeoutMs) {
        Map<String, Object> settings = Map.of("bootstrap.servers", servers, "transactional.id", id, "transaction.timeout.ms", timeoutMs);
        var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
        producer.initTransactions();
        return producer;
    }

    @SuppressWarnings("removal")
    static void step(KafkaProducer<String, String> producer, String[] words) throws Exception {
        switch (words[1]) {
            case "begin" -> producer.beginTransaction();
            case "send" -> producer.send(new ProducerRecord<>(words[2], Integer.valueOf(words[3]), null, words[4])).get();
            case "offset" -> producer.sendOffsetsToTransaction(
                Map.of(new TopicPartition(words[2], 0), new OffsetAndMetadata(Long.parseLong(words[3]))),
                new ConsumerGroupMetadata(words[0]));
            case "commit" -> producer.commitTransaction();
            case "abort" -> producer.abortTransaction();
            default -> throw new IllegalArgumentException(words[1]);
        }
    }
}
