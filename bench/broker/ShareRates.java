// The Java client's side of share_consumers.py: share groups that read one topic, one group after the other.
// Arguments: bootstrap servers, topic, and for each group NAME:CONSUMERS:RECORDS.
// Prints "rate NAME RECORDS_PER_SECOND" for each, from its start to its last acknowledgement.

import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.Executors;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

public class ShareRates {
    record Group(String name, List<KafkaShareConsumer<byte[], byte[]>> members, long records, AtomicLong read) {}

    // Members get their partitions with their second or third heartbeat. All groups wait for that together, off the clock.
    static final long JOIN_MS = 11_000;
    static final long TIMEOUT_MS = 120_000;

    public static void main(String[] args) throws Exception {
        List<Group> groups = Arrays.stream(args).skip(2).map(words -> join(args[0], args[1], words.split(":"))).toList();
        Thread.sleep(JOIN_MS);
        var pool = Executors.newCachedThreadPool();
        try {
            for (Group group : groups) {
                long began = System.nanoTime();
                var members = group.members().stream().<Callable<Long>>map(member -> () -> read(group, member)).toList();
                long ended = began;
                for (var done : pool.invokeAll(members)) {
                    ended = Math.max(ended, done.get());
                }
                System.out.println("rate " + group.name() + " " + group.read().get() * 1e9 / (ended - began));
                group.members().forEach(KafkaShareConsumer::close);
            }
        } finally {
            pool.shutdown();
        }
    }

    static Group join(String servers, String topic, String[] words) {
        var group = new Group(words[0], new ArrayList<>(), Long.parseLong(words[2]), new AtomicLong());
        // The last acknowledgement waits for the fetch before it, which finds nothing.
        Map<String, Object> config = Map.of(
            "bootstrap.servers", servers, "group.id", words[0], "fetch.max.wait.ms", 20);
        for (int number = 0; number < Integer.parseInt(words[1]); number++) {
            var member = new KafkaShareConsumer<>(config, new ByteArrayDeserializer(), new ByteArrayDeserializer());
            member.subscribe(List.of(topic));
            group.read().addAndGet(member.poll(Duration.ZERO).count());
            group.members().add(member);
        }
        return group;
    }

    /** When this member's last acknowledgement was confirmed. */
    static long read(Group group, KafkaShareConsumer<byte[], byte[]> member) {
        long deadline = System.currentTimeMillis() + TIMEOUT_MS;
        while (group.read().get() < group.records()) {
            if (System.currentTimeMillis() > deadline) {
                throw new IllegalStateException(group.name() + " got only " + group.read() + " records");
            }
            group.read().addAndGet(member.poll(Duration.ofMillis(20)).count());
        }
        member.commitSync().values().forEach(error -> error.ifPresent(failure -> { throw failure; }));
        return System.nanoTime();
    }
}
