// Reads a topic with the Java consumer and with Kafka Streams, both at their default settings. Each blocks at the value "block".
// Arguments: bootstrap servers, the topic, a directory for the state of Streams. The groups are TOPIC-java and TOPIC-streams.

import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Semaphore;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.kstream.Consumed;

public class DefaultReaders {
    public static void main(String[] args) {
        String servers = args[0], topic = args[1];
        StreamsBuilder builder = new StreamsBuilder();
        builder.stream(topic, Consumed.with(Serdes.String(), Serdes.String())).foreach((key, value) -> handle(value));
        var settings = Map.of("bootstrap.servers", servers, "application.id", topic + "-streams", "state.dir", args[2]);
        new KafkaStreams(builder.build(), new StreamsConfig(settings)).start();

        Map<String, Object> config = Map.of("bootstrap.servers", servers, "group.id", topic + "-java");
        var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(List.of(topic));
        while (true) {
            consumer.poll(Duration.ofSeconds(1)).forEach(record -> handle(record.value()));
        }
    }

    static void handle(String value) {
        if (value.equals("block")) {
            new Semaphore(0).acquireUninterruptibly();
        }
    }
}
