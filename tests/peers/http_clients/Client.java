import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpRequest.BodyPublishers;
import java.net.http.HttpResponse;
import java.net.http.HttpResponse.BodyHandlers;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.KeyStore;
import java.security.cert.CertificateFactory;
import java.util.Scanner;
import javax.net.ssl.SSLContext;
import javax.net.ssl.TrustManagerFactory;

/** Sends requests with Java's HttpClient, as __init__.py describes. The optional argument is a certificate to trust. */
public class Client {
    public static void main(String[] arguments) throws Exception {
        if (arguments.length > 0) {
            trust(Path.of(arguments[0]));
        }
        HttpClient client = HttpClient.newHttpClient();
        Scanner input = new Scanner(System.in);
        while (input.hasNextLine()) {
            String[] fields = input.nextLine().split("\t");
            client.sendAsync(request(fields), BodyHandlers.ofFile(Path.of(fields[3])))
                .whenComplete((response, error) -> report(fields[3], response, error));
        }
    }

    static HttpRequest request(String[] fields) throws Exception {
        var body = fields[2].isEmpty() ? BodyPublishers.noBody() : BodyPublishers.ofFile(Path.of(fields[2]));
        var request = HttpRequest.newBuilder(URI.create(fields[1])).method(fields[0], body);
        for (int index = 4; index < fields.length; index++) {
            String[] header = fields[index].split(":", 2);
            request.header(header[0], header[1]);
        }
        return request.build();
    }

    static void report(String output, HttpResponse<Path> response, Throwable error) {
        if (error != null) {
            error.printStackTrace();
            System.exit(1);
        }
        String etag = response.headers().firstValue("ETag").orElse("");
        String length = response.headers().firstValue("Content-Length").orElse("");
        System.out.println(String.join("\t", output, String.valueOf(response.statusCode()), etag, length));
    }

    static void trust(Path certificate) throws Exception {
        KeyStore store = KeyStore.getInstance(KeyStore.getDefaultType());
        store.load(null, null);
        try (var file = Files.newInputStream(certificate)) {
            store.setCertificateEntry("authority", CertificateFactory.getInstance("X.509").generateCertificate(file));
        }
        var managers = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
        managers.init(store);
        SSLContext context = SSLContext.getInstance("TLS");
        context.init(null, managers.getTrustManagers(), null);
        SSLContext.setDefault(context);
    }
}
