import java.util.List;
import java.util.Map;
import java.util.TreeSet;
import java.util.concurrent.FutureTask;

/**
 * Calls every method of Admin, KafkaConsumer and KafkaShareConsumer on Kafka and on Moldau and prints the
 * differences. Both servers must be new. compare-java-api.ts starts them and judges the output.
 *
 * <p>Usage: {@code CompareJavaApi KAFKA_HOST:PORT MOLDAU_HOST:PORT}. Output lines are tab-separated:
 *
 * <pre>
 * DIFFERS     label.path   Kafka's value   Moldau's value
 * SAME        label.path   value
 * NOT_CALLED  method
 * SUMMARY     text
 * </pre>
 */
public final class CompareJavaApi {
    public static void main(String[] args) {
        try {
            FutureTask<Session> kafka = start("Kafka", args[0]);
            FutureTask<Session> moldau = start("Moldau", args[1]);
            report(kafka.get(), moldau.get());
        } catch (Exception error) {
            error.printStackTrace();
            System.exit(1);
        }
    }

    private static FutureTask<Session> start(String name, String bootstrap) {
        FutureTask<Session> task = new FutureTask<>(() -> {
            try (Session session = new Session(bootstrap)) {
                AdminCalls.run(session);
                for (String protocol : List.of("classic", "consumer")) ConsumerCalls.run(session, protocol);
                ShareConsumerCalls.run(session);
                StreamsGroupCalls.run(session);
                return session;
            } catch (Exception error) {
                throw new IllegalStateException("The run against " + name + " failed.", error);
            }
        });
        new Thread(task, name).start();
        return task;
    }

    private static void report(Session kafka, Session moldau) {
        int fields = 0;
        for (String label : kafka.results.keySet()) {
            Map<String, String> expected = kafka.results.get(label);
            Map<String, String> actual = moldau.results.get(label);
            TreeSet<String> paths = new TreeSet<>(expected.keySet());
            paths.addAll(actual.keySet());
            fields += paths.size();
            for (String path : paths) {
                String left = expected.getOrDefault(path, "<missing>");
                String right = actual.getOrDefault(path, "<missing>");
                if (left.equals(right)) System.out.println(String.join("\t", "SAME", label + path, left));
                else System.out.println(String.join("\t", "DIFFERS", label + path, left, right));
            }
        }
        for (String method : moldau.coverage.notCalled()) System.out.println("NOT_CALLED\t" + method);
        StringBuilder summary = new StringBuilder(kafka.results.size() + " calls, " + fields + " fields");
        for (Class<?> client : Coverage.CLIENTS)
            summary.append(", ").append(Coverage.methods(client).size()).append(" methods of ")
                .append(client.getSimpleName());
        System.out.println("SUMMARY\t" + summary);
    }
}
