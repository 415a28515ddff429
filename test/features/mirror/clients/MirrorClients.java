// Runs Java clients until stdin closes, and then closes them. Each has a thread, and default timeouts.
//
//   MirrorClients BOOTSTRAP STATE_DIR INPUT_TOPIC ROLE...
//
//   load                    commits and aborts transactions in "orders" and "accounts", with every codec
//   java-producer           writes 0, 1, 2, ... to the topic of that name, one at a time
//   java-transactional      does the same with one transaction for each number
//   java-classic-consumer   reads the input topic in the group of that name
//   java-consumer           does the same with the consumer protocol (KIP-848)
//   kafka-streams           counts the input by its last character, exactly once, into "counts"
//
// See running-clients.ts for the output.
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Random;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;
import org.apache.kafka.streams.processor.StateRestoreListener;

public final class MirrorClients {
  private static final int PAUSE_MS = 100;
  private static final List<String> CODECS = List.of("gzip", "snappy", "lz4", "zstd", "none");
  private static volatile boolean isRunning = true;
  private static String bootstrap;

  public static void main(String[] args) throws Exception {
    bootstrap = args[0];
    var threads = new ArrayList<Thread>();
    for (String role : List.of(args).subList(3, args.length))
      threads.add(new Thread(() -> run(role, args[1], args[2])));
    threads.forEach(Thread::start);
    while (System.in.read() >= 0) {}
    isRunning = false;
    for (Thread thread : threads) thread.join();
    System.exit(0);
  }

  private static void run(String role, String stateDir, String input) {
    try {
      switch (role) {
        case "load" -> load();
        case "java-producer" -> produce(role);
        case "java-transactional" -> produceTransactions(role);
        case "java-classic-consumer" -> consume(role, input, "classic");
        case "java-consumer" -> consume(role, input, "consumer");
        case "kafka-streams" -> count(role, input, stateDir);
        default -> throw new IllegalArgumentException(role);
      }
    } catch (Exception error) {
      report(role, "failed", describe(error));
    }
  }

  private static void load() throws InterruptedException {
    var random = new Random();
    for (int round = 0; isRunning; round++) {
      String codec = CODECS.get(round % CODECS.size());
      var producer = createProducer(Map.of("transactional.id", "load", "compression.type", codec));
      try {
        producer.initTransactions();
        for (int n = 0; n < 4 && isRunning; n++) {
          producer.beginTransaction();
          for (int i = 0; i < 12; i++) {
            String value = "amount " + random.nextInt(1_000_000);
            producer.send(new ProducerRecord<>("orders", i % 3, null, value));
            producer.send(new ProducerRecord<>("accounts", "k" + random.nextInt(60), i == 0 ? null : value));
          }
          producer.flush();
          Thread.sleep(PAUSE_MS);
          if (n == 2) producer.abortTransaction();
          else producer.commitTransaction();
          report("load", "ok", codec);
          Thread.sleep(10 * PAUSE_MS);
        }
      } catch (KafkaException error) {
        // The next initTransactions ends the open transaction.
        report("load", "error", describe(error));
        Thread.sleep(10 * PAUSE_MS);
      } finally {
        producer.close(Duration.ZERO);
      }
    }
  }

  private static void produce(String name) throws Exception {
    try (var producer = createProducer(Map.of())) {
      for (int n = 0; isRunning; n++, Thread.sleep(PAUSE_MS)) {
        producer.send(new ProducerRecord<>(name, Integer.toString(n))).get();
        report(name, "ok", n);
      }
    }
  }

  /** Repeats a transaction after an abortable error. A fatal error ends the role. */
  private static void produceTransactions(String name) throws Exception {
    try (var producer = createProducer(Map.of("transactional.id", name, "transaction.timeout.ms", 10_000))) {
      producer.initTransactions();
      for (int n = 0; isRunning; Thread.sleep(PAUSE_MS)) {
        producer.beginTransaction();
        try {
          producer.send(new ProducerRecord<>(name, Integer.toString(n)));
          producer.commitTransaction();
          report(name, "ok", n++);
        } catch (KafkaException error) {
          report(name, "error", describe(error));
          producer.abortTransaction();
        }
      }
    }
  }

  private static void consume(String name, String topic, String protocol) {
    Map<String, Object> config = Map.of(
        "bootstrap.servers", bootstrap,
        "group.id", name,
        "group.protocol", protocol,
        "isolation.level", "read_committed",
        "auto.offset.reset", "earliest");
    try (var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
      consumer.subscribe(List.of(topic));
      while (isRunning)
        for (var record : consumer.poll(Duration.ofMillis(500)))
          report(name, "ok", record.partition() + ":" + record.offset());
      consumer.commitSync();
    }
  }

  private static void count(String name, String topic, String stateDir) throws InterruptedException {
    var builder = new StreamsBuilder();
    builder.<String, String>stream(topic)
        .groupBy((key, value) -> value.substring(value.length() - 1))
        .count()
        .toStream()
        .peek((key, count) -> report(name, "ok", key))
        .mapValues(count -> Long.toString(count))
        .to("counts");
    var config = new StreamsConfig(Map.of(
        "bootstrap.servers", bootstrap,
        "application.id", name,
        "state.dir", stateDir,
        "processing.guarantee", "exactly_once_v2",
        "default.key.serde", Serdes.StringSerde.class,
        "default.value.serde", Serdes.StringSerde.class,
        "commit.interval.ms", 1000,
        "repartition.purge.interval.ms", 2000,
        // Without the cache, every update is emitted.
        "statestore.cache.max.bytes", 0,
        // Kafka Streams does not leave its group, so a restart would wait for the session timeout.
        "consumer.group.instance.id", name));
    try (var streams = new KafkaStreams(builder.build(), config)) {
      streams.setUncaughtExceptionHandler(error -> {
        report(name, "failed", describe(error));
        return StreamThreadExceptionResponse.SHUTDOWN_CLIENT;
      });
      streams.setGlobalStateRestoreListener(new StateRestoreListener() {
        public void onRestoreStart(TopicPartition partition, String store, long start, long end) {}

        public void onBatchRestored(TopicPartition partition, String store, long end, long count) {}

        public void onRestoreEnd(TopicPartition partition, String store, long count) {
          report(name, "restored", count);
        }
      });
      streams.start();
      while (isRunning) Thread.sleep(PAUSE_MS);
    }
  }

  private static KafkaProducer<String, String> createProducer(Map<String, Object> overrides) {
    var config = new HashMap<String, Object>(overrides);
    config.put("bootstrap.servers", bootstrap);
    return new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
  }

  private static String describe(Throwable error) {
    return error.getCause() == null ? error.toString().replace('\n', ' ') : describe(error.getCause());
  }

  private static void report(String name, String event, Object detail) {
    System.out.println(name + " " + event + " " + detail);
  }
}
