package example;

import com.google.gson.JsonObject;
import com.google.gson.JsonParser;
import java.io.IOException;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.util.ArrayList;
import java.util.List;
import java.util.Properties;

/** A running {@code tinykraft test-cluster}. The constructor returns when the brokers serve. */
final class KafkaCluster implements AutoCloseable {
    private static final HttpClient HTTP = HttpClient.newHttpClient();

    private final Process process;
    private final JsonObject description;

    KafkaCluster(String... options) throws IOException {
        var command = new ArrayList<>(List.of("tinykraft", "test-cluster"));
        command.addAll(List.of(options));
        process = new ProcessBuilder(command).redirectError(ProcessBuilder.Redirect.INHERIT).start();
        String line = process.inputReader().readLine();
        if (line == null) {
            throw new IOException("tinykraft test-cluster did not start; see its standard error");
        }
        description = JsonParser.parseString(line).getAsJsonObject();
    }

    /** Returns {@code bootstrap.servers}, and the login if the cluster is secured. */
    Properties clientProperties() {
        var properties = new Properties();
        description.getAsJsonObject("client_properties").asMap().forEach((key, value) -> properties.put(key, value.getAsString()));
        return properties;
    }

    /** Sends a request to the control API, with its fields in the query string, and returns the JSON of the response. */
    JsonObject call(String method, String path) throws IOException, InterruptedException {
        var request = HttpRequest.newBuilder(URI.create(description.get("control_url").getAsString() + path))
                .header("Authorization", "Bearer " + description.get("token").getAsString())
                .method(method, HttpRequest.BodyPublishers.noBody())
                .build();
        var response = HTTP.send(request, HttpResponse.BodyHandlers.ofString());
        if (response.statusCode() != 200) {
            throw new IOException(method + " " + path + ": " + response.body());
        }
        return JsonParser.parseString(response.body()).getAsJsonObject();
    }

    /** The cluster ends when its standard input closes, so even a JVM that crashes leaves nothing behind. */
    @Override
    public void close() throws IOException, InterruptedException {
        process.getOutputStream().close();
        process.waitFor();
    }
}
