// Idempotent producers of Kafka's Java client, driven by the commands that client_workload.py describes.

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.util.ArrayDeque;
import java.util.HashMap;
import java.util.Map;
import java.util.Queue;
import java.util.concurrent.CompletableFuture;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringSerializer;

public class Producers {
    // A partition recognizes a retry only among a producer's last five batches. This client keeps that limit for each connection,
    // so it can exceed it while it writes to a former leader and a new one. It then retries a stored batch until it times out.
    // No broker can prevent that, so a record waits here for the report of the one that is five before it.
    static final int WINDOW = 5;
    static final Map<TopicPartition, Queue<CompletableFuture<Void>>> windows = new HashMap<>();
    static final PrintStream reports = System.out;

    public static void main(String[] arguments) throws Exception {
        System.setOut(System.err); // The client's log must not get among the reports.
        KafkaProducer<String, String> producer = null;
        var input = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = input.readLine()) != null; ) {
            String[] words = line.split(" ");
            switch (words[0]) {
                case "producer" -> {
                    if (producer != null) producer.close();
                    Map<String, Object> settings = Map.of("bootstrap.servers", arguments[0], "enable.idempotence", true, "batch.size", words[2]);
                    producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
                }
                case "send" -> send(producer, new TopicPartition(words[1], Integer.parseInt(words[2])), words[3]);
                case "flush" -> {
                    producer.flush();
                    reports.println("done");
                }
                default -> throw new IllegalArgumentException(line);
            }
        }
    }

    static void send(KafkaProducer<String, String> producer, TopicPartition partition, String value) {
        var window = windows.computeIfAbsent(partition, unused -> new ArrayDeque<>());
        if (window.size() == WINDOW) window.remove().join();
        var reported = new CompletableFuture<Void>();
        window.add(reported);
        producer.send(new ProducerRecord<>(partition.topic(), partition.partition(), null, value), (stored, error) -> {
            reports.println(value + (error == null ? " offset " + stored.offset() : " error " + error));
            reported.complete(null);
        });
    }
}
