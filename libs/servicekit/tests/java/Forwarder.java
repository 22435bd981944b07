import com.fasterxml.jackson.databind.ObjectMapper;
import io.cloudevents.CloudEvent;
import io.cloudevents.core.builder.CloudEventBuilder;
import io.cloudevents.jackson.JsonFormat;
import io.cloudevents.kafka.KafkaMessageFactory;
import java.net.URI;
import java.nio.charset.StandardCharsets;
import java.time.OffsetDateTime;
import java.util.HashMap;
import java.util.Map;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.header.internals.RecordHeaders;

/**
 * Reads and writes Kafka records with the CloudEvents SDK, as a service in Java does.
 *
 * The standard input is a JSON Request, and the standard output a Response. In both, bytes are in Base64.
 */
public class Forwarder {
    public record KafkaRecord(Map<String, byte[]> headers, byte[] value) {}

    public record Payload(String contentType, byte[] bytes) {}

    /** The records to forward, and the payloads of which to make new events. Each has a name. */
    public record Request(Map<String, KafkaRecord> forward, Map<String, Payload> create) {}

    /** An event's attributes as the SDK has them, and its records in the two modes. */
    public record Written(Map<String, String> attributes, KafkaRecord structured, KafkaRecord binary) {}

    public record Response(Map<String, Written> forwarded, Map<String, Written> created) {}

    public static void main(String[] arguments) throws Exception {
        var json = new ObjectMapper();
        var request = json.readValue(System.in, Request.class);
        var response = new Response(new HashMap<>(), new HashMap<>());
        request.forward().forEach((name, record) -> response.forwarded().put(name, write(read(record))));
        request.create().forEach((name, payload) -> response.created().put(name, write(create(payload))));
        json.writeValue(System.out, response);
    }

    static CloudEvent read(KafkaRecord record) {
        var headers = new RecordHeaders();
        record.headers().forEach(headers::add);
        return KafkaMessageFactory.createReader(headers, record.value()).toEvent();
    }

    /** The event has extensions of each type, and most have names that servicekit uses for something else. */
    static CloudEvent create(Payload payload) {
        var time = OffsetDateTime.parse("2026-03-01T18:00:00.123456789+09:00");
        var builder = CloudEventBuilder.v1()
            .withId("50%25")
            .withSource(URI.create("/my%20till"))
            .withType("order.placed")
            .withSubject("차 7")
            .withTime(time)
            .withDataContentType(payload.contentType())
            .withExtension("dataversion", "1.0")
            .withExtension("aggregateversion", 0)
            .withExtension("correlationid", 17)
            .withExtension("causationid", true)
            .withExtension("republished", time)
            .withExtension("aggregate", URI.create("urn:order"))
            .withExtension("signature", "signed".getBytes(StandardCharsets.UTF_8));
        return (payload.bytes() == null ? builder : builder.withData(payload.bytes())).build();
    }

    static Written write(CloudEvent event) {
        var attributes = new HashMap<String, String>();
        event.getAttributeNames().forEach(name -> attributes.put(name, event.getAttribute(name).toString()));
        event.getExtensionNames().forEach(name -> attributes.put(name, event.getExtension(name).toString()));
        var structured = KafkaMessageFactory.createWriter("orders").writeStructured(event, new JsonFormat());
        var binary = KafkaMessageFactory.createWriter("orders").writeBinary(event);
        return new Written(attributes, plain(structured), plain(binary));
    }

    static KafkaRecord plain(ProducerRecord<?, byte[]> record) {
        var headers = new HashMap<String, byte[]>();
        record.headers().forEach(header -> headers.put(header.key(), header.value()));
        return new KafkaRecord(headers, record.value());
    }
}
