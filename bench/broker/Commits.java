// The Java client's side of transactions.py: producers that commit one transaction after the other.
// Arguments: bootstrap servers, topic, seconds, producers, records of a transaction, bytes of a record, partitions.
// Prints "commit BEGAN ENDED" for each commit, in nanoseconds.

import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.concurrent.Callable;
import java.util.concurrent.Executors;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArraySerializer;

public class Commits {
    public static void main(String[] args) throws Exception {
        List<Callable<String>> producers = new ArrayList<>();
        for (int number = 0; number < Integer.parseInt(args[3]); number++) {
            String transactionalId = args[1] + "-java-" + number;
            producers.add(() -> commit(transactionalId, args));
        }
        var pool = Executors.newCachedThreadPool();
        try {
            for (var done : pool.invokeAll(producers)) {
                System.out.print(done.get());
            }
        } finally {
            pool.shutdown();
        }
    }

    static String commit(String transactionalId, String[] args) {
        int records = Integer.parseInt(args[4]);
        int partitions = Integer.parseInt(args[6]);
        byte[] value = new byte[Integer.parseInt(args[5])];
        new Random().nextBytes(value);
        StringBuilder times = new StringBuilder();
        Map<String, Object> config = Map.of("bootstrap.servers", args[0], "transactional.id", transactionalId);
        try (var producer = new KafkaProducer<>(config, new ByteArraySerializer(), new ByteArraySerializer())) {
            producer.initTransactions();
            long end = System.nanoTime() + (long) (Double.parseDouble(args[2]) * 1e9);
            while (System.nanoTime() < end) {
                producer.beginTransaction();
                for (int index = 0; index < records; index++) {
                    producer.send(new ProducerRecord<>(args[1], index % partitions, null, value));
                }
                long began = System.nanoTime();
                producer.commitTransaction();
                times.append("commit ").append(began).append(' ').append(System.nanoTime()).append('\n');
            }
        }
        return times.toString();
    }
}
