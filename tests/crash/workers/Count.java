// Counts the records of each key of `in` with Kafka Streams and exactly_once_v2, and writes every new count to `out-a` and `out-b`.
// Arguments: bootstrap servers, the worker's number, a directory for its state.

import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;

public class Count {
    public static void main(String[] args) {
        Properties config = new Properties();
        config.put("bootstrap.servers", args[0]);
        config.put("application.id", "workers");
        config.put("processing.guarantee", "exactly_once_v2");
        config.put("state.dir", args[2]);
        config.put("default.key.serde", Serdes.StringSerde.class);
        config.put("default.value.serde", Serdes.StringSerde.class);
        // Without a cache every count is written, not only the last of a transaction.
        config.put("statestore.cache.max.bytes", 0);
        config.put("group.instance.id", args[1]);
        config.put("session.timeout.ms", 6000);
        config.put("heartbeat.interval.ms", 500);
        StreamsBuilder builder = new StreamsBuilder();
        // Through a repartition topic, which is written and read in transactions too.
        var counts = builder.<String, String>stream("in").groupBy((key, value) -> key).count().toStream().mapValues(count -> "" + count);
        counts.to("out-a");
        counts.to("out-b");
        KafkaStreams streams = new KafkaStreams(builder.build(), config);
        streams.setUncaughtExceptionHandler(error -> {
            error.printStackTrace();
            Runtime.getRuntime().halt(1);
            return StreamThreadExceptionResponse.SHUTDOWN_CLIENT;
        });
        streams.start();
    }
}
