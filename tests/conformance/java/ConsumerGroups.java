// The Java client's side of tests/conformance/test_consumer_groups_clients.py: one scenario per run, named by the first argument.
// Prints one line per finding, which the test compares. Compiled and run by peers/java.py.

import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.function.BooleanSupplier;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.CooperativeStickyAssignor;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.consumer.RangeAssignor;
import org.apache.kafka.clients.consumer.SubscriptionPattern;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

public class ConsumerGroups implements AutoCloseable {
    static final int PARTITIONS = 6;
    static final Map<String, Object> MODERN = Map.of("group.protocol", "consumer");

    final long deadline = System.currentTimeMillis() + 180_000;
    final String bootstrap;
    // Of the group, and of its topic.
    final String name;
    final Admin admin;
    final KafkaProducer<String, String> producer;
    final List<Reader> readers = new ArrayList<>();
    final Map<TopicPartition, Reader> owners = new HashMap<>();
    final Set<String> unread = new HashSet<>();
    int sent;
    int twoOwners;

    public static void main(String[] args) throws Exception {
        try (var run = new ConsumerGroups(args[1], args[2])) {
            switch (args[0]) {
                case "members" -> run.members();
                case "pattern" -> run.pattern();
                case "conversion" -> {
                    run.conversion("eager", RangeAssignor.class);
                    run.conversion("cooperative", CooperativeStickyAssignor.class);
                }
                default -> throw new IllegalArgumentException(args[0]);
            }
        }
    }

    ConsumerGroups(String bootstrap, String name) throws Exception {
        this.bootstrap = bootstrap;
        this.name = name;
        admin = Admin.create(Map.of("bootstrap.servers", bootstrap));
        producer = producer(Map.of());
        create(name);
    }

    public void close() {
        stopAll();
        producer.close();
        admin.close();
    }

    class Reader implements ConsumerRebalanceListener {
        final KafkaConsumer<String, String> consumer;
        int revoked;

        Reader(Map<String, Object> more) {
            Map<String, Object> config = new HashMap<>(Map.of("bootstrap.servers", bootstrap, "group.id", name,
                "auto.offset.reset", "earliest", "fetch.max.wait.ms", 50));
            config.putAll(more);
            consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer());
            readers.add(this);
        }

        Reader subscribe() {
            consumer.subscribe(List.of(name), this);
            return this;
        }

        void stop() {
            readers.remove(this);
            consumer.close();
        }

        public void onPartitionsAssigned(Collection<TopicPartition> partitions) {
            partitions.forEach(partition -> twoOwners += owners.put(partition, this) == null ? 0 : 1);
        }

        public void onPartitionsRevoked(Collection<TopicPartition> partitions) {
            revoked += partitions.size();
            partitions.forEach(owners::remove);
        }
    }

    KafkaProducer<String, String> producer(Map<String, Object> more) {
        Map<String, Object> config = new HashMap<>(more);
        config.put("bootstrap.servers", bootstrap);
        return new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
    }

    void create(String topic) throws Exception {
        admin.createTopics(List.of(new NewTopic(topic, PARTITIONS, (short) 1))).all().get();
    }

    void stopAll() {
        List.copyOf(readers).forEach(Reader::stop);
    }

    void pollUntil(BooleanSupplier done) {
        while (!done.getAsBoolean()) {
            if (System.currentTimeMillis() > deadline) {
                throw new IllegalStateException("too late: owners " + owners + ", unread " + unread);
            }
            readers.forEach(reader -> reader.consumer.poll(Duration.ofMillis(10)).forEach(record -> unread.remove(record.value())));
        }
    }

    // Until the partitions are shared evenly, and all is read, also what is sent meanwhile.
    void settle() {
        for (int partition = 0; partition < PARTITIONS; partition++) {
            String value = String.valueOf(sent++);
            unread.add(value);
            producer.send(new ProducerRecord<>(name, partition, null, value));
        }
        pollUntil(() -> unread.isEmpty() && owners.size() == PARTITIONS
            && readers.stream().allMatch(reader -> reader.consumer.assignment().size() == PARTITIONS / readers.size()));
    }

    void members() {
        Map<String, Object> fixed = Map.of("group.protocol", "consumer", "group.instance.id", "one");
        Reader first = new Reader(MODERN).subscribe();
        settle();
        Reader second = new Reader(fixed).subscribe();
        settle();
        Set<TopicPartition> had = second.consumer.assignment();
        System.out.printf("together first=%d second=%d revoked=%d%n", first.consumer.assignment().size(), had.size(), first.revoked);
        first.revoked = 0;
        second.stop();
        second = new Reader(fixed).subscribe();
        settle();
        System.out.printf("static came back same=%s revoked=%d%n", had.equals(second.consumer.assignment()), first.revoked);
        // Of a topic that nobody reads, so no automatic commit comes between.
        TopicPartition other = new TopicPartition(name + "-other", 0);
        producer.partitionsFor(other.topic());
        try (var transactional = producer(Map.of("transactional.id", name))) {
            transactional.initTransactions();
            transactional.beginTransaction();
            transactional.sendOffsetsToTransaction(Map.of(other, new OffsetAndMetadata(7)), first.consumer.groupMetadata());
            transactional.commitTransaction();
        }
        System.out.println("committed in a transaction=" + first.consumer.committed(Set.of(other)).get(other).offset());
    }

    void pattern() throws Exception {
        create(name + ".more");
        try {
            new Reader(MODERN).consumer.subscribe(new SubscriptionPattern("(unclosed"));
            pollUntil(() -> false);
        } catch (KafkaException refusal) {
            System.out.println("invalid " + refusal.getClass().getSimpleName());
        }
        stopAll();
        Reader reader = new Reader(MODERN);
        reader.consumer.subscribe(new SubscriptionPattern(name + "(\\..*)?"), reader);
        pollUntil(() -> owners.size() == 2 * PARTITIONS);
        System.out.println("matched topics=" + owners.keySet().stream().map(TopicPartition::topic).distinct().count());
    }

    void conversion(String what, Class<?> assignor) throws Exception {
        Map<String, Object> classic = Map.of("partition.assignment.strategy", assignor.getName(), "heartbeat.interval.ms", 100);
        new Reader(classic).subscribe();
        new Reader(classic).subscribe();
        settle();
        List<Object> types = new ArrayList<>();
        for (Map<String, Object> next : List.of(MODERN, MODERN, classic, classic)) {
            readers.get(0).stop();
            new Reader(next).subscribe();
            settle();
            types.add(admin.describeConsumerGroups(List.of(name)).all().get().get(name).type());
        }
        stopAll();
        System.out.printf("%s types=%s two owners=%d%n", what, types, twoOwners);
    }
}
