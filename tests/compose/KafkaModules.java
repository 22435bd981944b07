import com.github.dockerjava.api.model.PortBinding;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Function;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.testcontainers.containers.GenericContainer;
import org.testcontainers.containers.Network;
import org.testcontainers.kafka.ConfluentKafkaContainer;
import org.testcontainers.kafka.KafkaContainer;
import org.testcontainers.utility.DockerImageName;

/** Arguments: an image, and cases. For each case it starts a container, sends the case's name, and prints what it reads back. */
public class KafkaModules {
    static final String LOGIN = "org.apache.kafka.common.security.plain.PlainLoginModule required username=\"a\" password=\"b\"";
    static final Map<String, String> SASL_BROKER = Map.of(
        "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP", "PLAINTEXT:SASL_PLAINTEXT,BROKER:SASL_PLAINTEXT",
        "KAFKA_SASL_MECHANISM_INTER_BROKER_PROTOCOL", "PLAIN",
        "KAFKA_LISTENER_NAME_PLAINTEXT_SASL_ENABLED_MECHANISMS", "PLAIN",
        "KAFKA_LISTENER_NAME_BROKER_SASL_ENABLED_MECHANISMS", "PLAIN",
        "KAFKA_LISTENER_NAME_PLAINTEXT_PLAIN_SASL_JAAS_CONFIG", LOGIN + " user_a=\"b\";",
        "KAFKA_LISTENER_NAME_BROKER_PLAIN_SASL_JAAS_CONFIG", LOGIN + " user_a=\"b\";");
    static final Map<String, String> SASL_CLIENT = Map.of(
        "security.protocol", "SASL_PLAINTEXT", "sasl.mechanism", "PLAIN", "sasl.jaas.config", LOGIN + ";");

    public static void main(String[] arguments) throws Exception {
        var apache = DockerImageName.parse(arguments[0]).asCompatibleSubstituteFor("apache/kafka");
        var confluent = DockerImageName.parse(arguments[0]).asCompatibleSubstituteFor("confluentinc/cp-kafka");
        for (String name : List.of(arguments).subList(1, arguments.length)) {
            var deprecated = new org.testcontainers.containers.KafkaContainer(confluent);
            try (var network = Network.newNetwork()) {
                switch (name) {
                    case "apache" -> check(name, new KafkaContainer(apache), started -> started.getBootstrapServers());
                    case "confluent" -> check(name, new ConfluentKafkaContainer(confluent), started -> started.getBootstrapServers());
                    case "listener" -> check(
                        name, new KafkaContainer(apache).withNetwork(network).withListener("kafka:19092"), started -> started.getBootstrapServers());
                    case "zookeeper" -> check(name, deprecated, started -> started.getBootstrapServers());
                    case "kraft" -> check(name, deprecated.withKraft(), started -> started.getBootstrapServers());
                    case "sasl" -> check(name, deprecated.withEnv(SASL_BROKER), started -> started.getBootstrapServers());
                    default -> throw new IllegalArgumentException(name);
                }
            }
        }
    }

    static <T extends GenericContainer<T>> void check(String name, T container, Function<T, String> servers) throws Exception {
        container.withCreateContainerCmdModifier(command -> {
            var ports = container.getExposedPorts().stream().map(port -> PortBinding.parse("127.0.0.1::" + port));
            command.getHostConfig().withPortBindings(ports.toList());
            // The library runs its script as soon as it exists. Under load the engine may still be writing it ("Text file busy").
            String[] words = command.getCmd().clone();
            words[words.length - 1] = words[words.length - 1].replace("! -f", "! -s").replace("done; ", "done; bash ");
            command.withCmd(words);
        });
        try (container) {
            container.start();
            var settings = new HashMap<String, Object>(name.equals("sasl") ? SASL_CLIENT : Map.of());
            settings.putAll(Map.of("bootstrap.servers", servers.apply(container), "group.id", "g", "auto.offset.reset", "earliest"));
            try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
                 var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
                producer.send(new ProducerRecord<>("cases", name)).get();
                consumer.subscribe(List.of("cases"));
                consumer.poll(Duration.ofSeconds(60)).forEach(record -> System.out.println("read " + record.value()));
            }
            if (name.equals("listener")) {
                var offsets = container.execInContainer("kafka-get-offsets", "--bootstrap-server", "kafka:19092", "--topic", "cases");
                if (!offsets.getStdout().equals("cases:0:1\n")) throw new AssertionError(offsets);
            }
        }
    }
}
