import java.time.Duration;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.MetricName;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.metrics.KafkaMetric;
import org.apache.kafka.common.metrics.Measurable;
import org.apache.kafka.common.metrics.MetricConfig;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.common.utils.Time;

/** One run against one server: the client configs, the fixtures and the recorded results. */
final class Session implements AutoCloseable {
    static final Duration TIMEOUT = Duration.ofSeconds(60);
    /** Timestamp of the first record of each topic. Both servers get the same one. */
    static final long FIRST_TIMESTAMP = System.currentTimeMillis();
    static final KafkaMetric METRIC = new KafkaMetric(new Object(), new MetricName("m", "g", "", Map.of()),
        (Measurable) (config, now) -> 1, new MetricConfig(), Time.SYSTEM);
    private static final String BARRIER = "barrier";

    interface Action {
        void run() throws Exception;
    }

    final Coverage coverage = new Coverage();
    final Normalizer normalizer = new Normalizer();
    /** Normalized fields by call label, in call order. */
    final Map<String, Map<String, String>> results = new LinkedHashMap<>();
    /** Sets up fixtures. Its calls do not count as coverage. */
    final Admin setup;
    private final String bootstrap;
    private int barriers = 0;

    Session(String bootstrap) throws Exception {
        this.bootstrap = bootstrap;
        setup = Admin.create(config());
        setup.createTopics(List.of(new NewTopic(BARRIER, 1, (short) 1))).all().get();
    }

    /** A client config with these alternating keys and values added. */
    Map<String, Object> config(Object... pairs) {
        Map<String, Object> config = new HashMap<>(Map.of(
            "bootstrap.servers", bootstrap,
            "client.id", "java-api",
            "security.protocol", "SASL_PLAINTEXT",
            "sasl.mechanism", "PLAIN",
            "sasl.jaas.config", "org.apache.kafka.common.security.plain.PlainLoginModule required "
                + "username=\"cy\" password=\"cy\";",
            "key.serializer", StringSerializer.class,
            "value.serializer", StringSerializer.class,
            "key.deserializer", StringDeserializer.class,
            "value.deserializer", StringDeserializer.class));
        for (int at = 0; at < pairs.length; at += 2) config.put((String) pairs[at], pairs[at + 1]);
        return config;
    }

    /** Records the result of a call, or the exception that it throws. */
    void call(String label, Callable<?> call) {
        Object result;
        try {
            result = call.call();
        } catch (Exception error) {
            result = error;
        }
        if (results.put(label, normalizer.flatten(result)) != null)
            throw new IllegalArgumentException("The label '" + label + "' is used twice.");
    }

    void run(String label, Action action) {
        call(label, () -> {
            action.run();
            return "returns";
        });
    }

    /** Records a call that changes metadata, and waits until the broker has applied the change. */
    void change(String label, Callable<?> call) throws Exception {
        call(label, call);
        awaitMetadata();
    }

    /**
     * Kafka's controller responds before its broker has applied a change. The broker applies changes in
     * order, so once it shows a later change, it has applied the earlier one. The second round covers
     * ACLs, quotas and credentials, which it applies after the configs of the same batch.
     */
    void awaitMetadata() throws Exception {
        ConfigResource barrier = new ConfigResource(ConfigResource.Type.TOPIC, BARRIER);
        for (int round = 0; round < 2; round++) {
            String value = String.valueOf(1_000_000 + ++barriers);
            setup.incrementalAlterConfigs(Map.of(barrier, List.of(set("retention.ms", value)))).all().get();
            until("a metadata change", () ->
                value.equals(setup.describeConfigs(List.of(barrier)).all().get().get(barrier)
                    .get("retention.ms").value()));
        }
    }

    /** Creates a topic. Partition 0 gets {@code records} records, one batch each, 10 ms apart. */
    Uuid createTopic(String name, int partitions, int records) throws Exception {
        Uuid id = setup.createTopics(List.of(new NewTopic(name, partitions, (short) 1))).topicId(name).get();
        normalizer.alias(id, "id of " + name);
        awaitMetadata();
        for (int partition = 0; partition < partitions; partition++)
            setup.listOffsets(Map.of(new TopicPartition(name, partition), OffsetSpec.latest())).all().get();
        try (var producer = new KafkaProducer<String, String>(config("enable.idempotence", false))) {
            for (int n = 0; n < records; n++)
                producer.send(new ProducerRecord<>(name, 0, FIRST_TIMESTAMP + 10L * n, "k" + n, "v" + n)).get();
        }
        return id;
    }

    static AlterConfigOp set(String name, String value) {
        return new AlterConfigOp(new ConfigEntry(name, value), AlterConfigOp.OpType.SET);
    }

    /** Polls a condition. An exception counts as "not yet". */
    static void until(String what, Callable<Boolean> condition) throws InterruptedException {
        long deadline = System.nanoTime() + TIMEOUT.toNanos();
        Exception last = null;
        while (System.nanoTime() < deadline) {
            try {
                if (condition.call()) return;
            } catch (Exception error) {
                last = error;
            }
            Thread.sleep(20);
        }
        throw new IllegalStateException("Timed out waiting for " + what + ".", last);
    }

    @Override
    public void close() {
        setup.close();
    }
}
