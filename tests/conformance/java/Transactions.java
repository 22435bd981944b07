// The Java client's side of tests/conformance/test_transactions_clients.py: bootstrap servers, an input and an output topic, a name.
// Prints one line per finding, which the test compares. Compiled and run by peers/java.py.

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.ListOffsetsOptions;
import org.apache.kafka.clients.admin.ListTransactionsOptions;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.IsolationLevel;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

public class Transactions {
    static String bootstrap;
    static String name;
    static TopicPartition input;
    static TopicPartition output;

    public static void main(String[] args) throws Exception {
        bootstrap = args[0];
        input = new TopicPartition(args[1], 0);
        output = new TopicPartition(args[2], 0);
        name = args[3];
        try (var admin = Admin.create(Map.of("bootstrap.servers", bootstrap)); var first = producer()) {
            readProcessWrite(first);
            write(first, "fenced");
            administration(admin);
            try (var second = producer()) {
                say("fenced", failure(first::commitTransaction));
                write(second, "last");
                second.commitTransaction();
                write(second, "terminated");
                admin.fenceProducers(List.of(name)).all().get();
                say("terminated", failure(second::commitTransaction));
            }
        }
        say("read_committed", read("read_committed", 3));
        say("read_uncommitted", read("read_uncommitted", 6));
    }

    static void readProcessWrite(KafkaProducer<String, String> producer) throws Exception {
        try (var consumer = consumer("read_committed")) {
            consumer.subscribe(List.of(input.topic()));
            while (consumer.assignment().isEmpty()) {
                consumer.poll(Duration.ofMillis(20));
            }
            // This also takes the answer to the consumer's first OffsetFetch, which `committed` would else return.
            long offset = consumer.position(input);
            for (String value : List.of("kept", "dropped", "kept too")) {
                write(producer, value);
                producer.sendOffsetsToTransaction(Map.of(input, new OffsetAndMetadata(++offset)), consumer.groupMetadata());
                if (value.equals("dropped")) {
                    producer.abortTransaction();
                } else {
                    producer.commitTransaction();
                }
                say("offset", consumer.committed(consumer.assignment()).get(input).offset());
            }
        }
    }

    static void administration(Admin admin) throws Exception {
        var described = admin.describeTransactions(List.of(name)).description(name).get();
        // The epoch shows that the client has chosen version 2 of the protocol.
        say("described", described.state() + " epoch " + described.producerEpoch() + " " + described.topicPartitions().size());
        var listed = admin.listTransactions(new ListTransactionsOptions().filterOnTransactionalIdPattern(name)).all().get();
        say("listed", listed.stream().map(listing -> listing.state()).toList());
        var producers = admin.describeProducers(List.of(output)).partitionResult(output).get().activeProducers();
        say("open since", producers.get(0).currentTransactionStartOffset().getAsLong());
        var stable = admin.listOffsets(Map.of(output, OffsetSpec.latest()), new ListOffsetsOptions(IsolationLevel.READ_COMMITTED));
        say("last stable offset", stable.partitionResult(output).get().offset());
    }

    static void write(KafkaProducer<String, String> producer, String value) throws Exception {
        producer.beginTransaction();
        producer.send(new ProducerRecord<>(output.topic(), 0, null, value)).get();
    }

    static List<String> read(String isolation, int count) {
        List<String> values = new ArrayList<>();
        try (var consumer = consumer(isolation)) {
            consumer.assign(List.of(output));
            long end = consumer.endOffsets(List.of(output)).get(output);
            while (values.size() < count || consumer.position(output) < end) {
                consumer.poll(Duration.ofMillis(20)).forEach(record -> values.add(record.value()));
            }
        }
        return values;
    }

    static String failure(Runnable action) {
        try {
            action.run();
            return "nothing";
        } catch (KafkaException error) {
            return error.getClass().getSimpleName();
        }
    }

    static KafkaProducer<String, String> producer() {
        Map<String, Object> config = Map.of("bootstrap.servers", bootstrap, "transactional.id", name, "linger.ms", 0);
        var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
        producer.initTransactions();
        return producer;
    }

    static KafkaConsumer<String, String> consumer(String isolation) {
        Map<String, Object> config = Map.of("bootstrap.servers", bootstrap, "group.id", name, "isolation.level", isolation,
            "enable.auto.commit", false, "auto.offset.reset", "earliest", "fetch.max.wait.ms", 20);
        return new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer());
    }

    static void say(String what, Object found) {
        System.out.println(what + ": " + found);
    }
}
