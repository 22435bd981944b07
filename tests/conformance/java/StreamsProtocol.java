// Counts the values of two topics with Kafka Streams, in a group of the protocol "streams" (KIP-1071).
// Arguments: bootstrap servers, the group, a directory for the state of Streams, and the two topics.

import java.util.List;
import java.util.Map;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Grouped;

public class StreamsProtocol {
    static final String IN_MEMORY = "org.apache.kafka.streams.state.BuiltInDslStoreSuppliers$InMemoryDslStoreSuppliers";

    public static void main(String[] args) {
        StreamsBuilder builder = new StreamsBuilder();
        builder.stream(List.of(args[3], args[4]), Consumed.with(Serdes.String(), Serdes.String()))
            .groupBy((key, value) -> value, Grouped.with("values", Serdes.String(), Serdes.String()))
            .count();
        var settings = Map.of(
            "bootstrap.servers", args[0], "application.id", args[1], "state.dir", args[2],
            "group.protocol", "streams", "commit.interval.ms", "200", "dsl.store.suppliers.class", IN_MEMORY);
        new KafkaStreams(builder.build(), new StreamsConfig(settings)).start();
    }
}
