// Generates load with the Java client and reports every result (see history/report.ts). An idempotent
// producer, a transactional producer and a read_committed consumer each run in their own thread.
//
//   load BOOTSTRAP NAME PARTITIONS RATE    a line on stdin stops the producers, and EOF stops the consumer
//   read BOOTSTRAP READER SECONDS          reads both topics from the beginning to their current end offsets
//
// Timeouts are short, so that measured pauses reflect the cluster and not the client's timeouts.
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.concurrent.Semaphore;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.TimeoutException;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

public final class ClusterLoad {
  private static final String PLAIN = "plain";
  private static final String MOVED = "moved";
  private static final int MAX_WAITING = 2000;
  private static final int MAX_TRANSACTION = 20;
  private static final double ABORTED = 0.15;
  private static final byte[] SMALL = new byte[200];
  /** Every nth record is large, which sends its commit through object storage. */
  private static final int LARGE_EVERY = 101;
  private static final byte[] LARGE = new byte[200_000];
  private static final int COMMIT_EVERY_MS = 500;
  private static final int EXIT_TIMEOUT = 3;

  private static volatile boolean writing = true;
  private static volatile boolean reading = true;

  private final String bootstrap;
  private final String name;
  private final int partitions;
  private final int rate;

  private ClusterLoad(String[] args) {
    bootstrap = args[1];
    name = args[2];
    partitions = Integer.parseInt(args[3]);
    rate = Integer.parseInt(args[4]);
  }

  public static void main(String[] args) throws Exception {
    if (args[0].equals("read")) {
      readOnce(args[1], args[2], Long.parseLong(args[3]));
      return;
    }
    var load = new ClusterLoad(args);
    var writers = List.of(new Thread(load::write), new Thread(load::writeInTransactions));
    var reader = new Thread(load::read);
    for (Thread writer : writers) writer.start();
    reader.start();
    var input = new BufferedReader(new InputStreamReader(System.in));
    boolean more = input.readLine() != null;
    writing = false;
    for (Thread writer : writers) writer.join();
    if (more) {
      System.out.println("WRITTEN");
      input.readLine();
    }
    reading = false;
    reader.join();
  }

  private static void report(String kind, Object... words) {
    var line = new StringBuilder(kind).append(' ').append(System.currentTimeMillis());
    for (Object word : words) line.append(' ').append(word);
    System.out.println(line.toString().replace('\n', ' '));
  }

  /** See client-security.ts. */
  private static Map<String, Object> connection(String bootstrap) {
    Map<String, Object> config = new HashMap<>(Map.of("bootstrap.servers", bootstrap));
    if (System.getenv("LOAD_CA_FILE") == null) return config;
    config.put("security.protocol", "SASL_SSL");
    config.put("ssl.truststore.type", "PEM");
    config.put("ssl.truststore.location", System.getenv("LOAD_CA_FILE"));
    config.put("sasl.mechanism", "SCRAM-SHA-512");
    config.put("sasl.jaas.config", "org.apache.kafka.common.security.scram.ScramLoginModule required "
        + "username=\"admin\" password=\"" + System.getenv("LOAD_PASSWORD") + "\";");
    return config;
  }

  private Map<String, Object> common() {
    Map<String, Object> config = connection(bootstrap);
    config.putAll(Map.of(
        "client.id", name,
        "request.timeout.ms", 2000,
        "socket.connection.setup.timeout.ms", 1000,
        "socket.connection.setup.timeout.max.ms", 1000,
        "metadata.recovery.strategy", "none"));
    return config;
  }

  private KafkaProducer<String, byte[]> producer() {
    Map<String, Object> config = common();
    config.put("delivery.timeout.ms", 120_000);
    config.put("linger.ms", 5);
    return new KafkaProducer<>(config, new StringSerializer(), new ByteArraySerializer());
  }

  private ProducerRecord<String, byte[]> record(String topic, String writer, int number) {
    byte[] value = number % LARGE_EVERY == 0 ? LARGE : SMALL;
    return new ProducerRecord<>(topic, number % partitions, writer + "/" + number, value);
  }

  private void write() {
    var waiting = new Semaphore(MAX_WAITING);
    long begin = System.nanoTime();
    int number = 0;
    for (int life = 0; writing; life++) {
      String writer = name + "." + life;
      try (var producer = producer()) {
        for (int mine = 0; writing; mine++, number++) {
          pace(begin, number, rate);
          waiting.acquireUninterruptibly();
          var record = record(PLAIN, writer, mine);
          producer.send(record, (stored, error) -> {
            waiting.release();
            if (error != null) report("F", record.key(), error);
            else report("A", stored.topic() + "-" + stored.partition(), stored.offset(), record.key());
          });
        }
      } catch (KafkaException e) {
        report("E", writer, e);
        waiting.release();
      }
    }
  }

  /** Sleeps until this record's scheduled send time. */
  private static void pace(long begin, long number, int rate) {
    long early = begin + number * 1_000_000_000L / rate - System.nanoTime();
    if (early > 0) java.util.concurrent.locks.LockSupport.parkNanos(early);
  }

  private KafkaProducer<String, byte[]> transactional() {
    Map<String, Object> config = common();
    config.put("transactional.id", "tx-" + name);
    config.put("transaction.timeout.ms", 30_000);
    config.put("max.block.ms", 30_000);
    config.put("linger.ms", 5);
    var producer = new KafkaProducer<String, byte[]>(config, new StringSerializer(), new ByteArraySerializer());
    retryOnTimeout(producer::initTransactions);
    return producer;
  }

  /** Retries a transactional call after a timeout. This is required, because the operation continues. */
  private static void retryOnTimeout(Runnable call) {
    while (true) {
      try {
        call.run();
        return;
      } catch (TimeoutException e) {
        System.err.println("takes long: " + e.getMessage());
      }
    }
  }

  private void writeInTransactions() {
    var random = new Random(name.hashCode());
    String writer = "tx-" + name;
    KafkaProducer<String, byte[]> producer = transactional();
    long begin = System.nanoTime();
    int number = 0;
    while (writing) {
      int first = number;
      int end = first + 1 + random.nextInt(MAX_TRANSACTION);
      pace(begin, end, rate);
      boolean committing = false;
      try {
        producer.beginTransaction();
        for (; number < end; number++) {
          var record = record(MOVED, writer, number);
          producer.send(record, (stored, error) -> {
            if (error == null) report("A", stored.topic() + "-" + stored.partition(), stored.offset(), record.key());
          });
        }
        committing = random.nextDouble() >= ABORTED;
        retryOnTimeout(committing ? producer::commitTransaction : producer::abortTransaction);
        report(committing ? "T" : "X", writer, first, end - 1);
      } catch (KafkaException e) {
        report("E", writer, e);
        number = end;
        try {
          // This throws after a fatal error. The outcome of an in-flight commit is then unknown.
          retryOnTimeout(producer::abortTransaction);
          report("X", writer, first, end - 1);
        } catch (KafkaException fatal) {
          producer.close(Duration.ZERO);
          producer = transactional();
          if (committing) report("U", writer, first, end - 1, fatal);
          else report("X", writer, first, end - 1);
        }
      }
    }
    producer.close();
  }

  private static KafkaConsumer<String, byte[]> consumer(Map<String, Object> config) {
    config.put("isolation.level", "read_committed");
    config.put("enable.auto.commit", "false");
    config.put("auto.offset.reset", "earliest");
    return new KafkaConsumer<>(config, new StringDeserializer(), new ByteArrayDeserializer());
  }

  private static void reportRead(String reader, ConsumerRecord<String, byte[]> record) {
    report("R", reader, record.topic() + "-" + record.partition(), record.offset(), record.key());
  }

  private void read() {
    Map<String, Object> config = common();
    config.put("group.id", name);
    try (var consumer = consumer(config)) {
      consumer.subscribe(List.of(PLAIN, MOVED));
      Map<TopicPartition, OffsetAndMetadata> done = new HashMap<>();
      long committed = System.currentTimeMillis();
      while (reading) {
        for (var record : consumer.poll(Duration.ofMillis(100))) {
          reportRead(name, record);
          var topicPartition = new TopicPartition(record.topic(), record.partition());
          done.put(topicPartition, new OffsetAndMetadata(record.offset() + 1));
        }
        if (done.isEmpty() || System.currentTimeMillis() - committed < COMMIT_EVERY_MS) continue;
        try {
          consumer.commitSync(done);
          done.forEach((topicPartition, at) -> report("C", name, topicPartition, at.offset()));
        } catch (KafkaException e) {
          report("E", name, e);
        }
        // Also after a failure, because a reassigned partition may restart from an earlier offset.
        done.clear();
        committed = System.currentTimeMillis();
      }
    }
  }

  private static void readOnce(String bootstrap, String reader, long seconds) {
    long deadline = System.nanoTime() + Duration.ofSeconds(seconds).toNanos();
    try (var consumer = consumer(connection(bootstrap));
        var all = new KafkaConsumer<>(connection(bootstrap), new StringDeserializer(), new StringDeserializer())) {
      List<TopicPartition> partitions = new ArrayList<>(TopicTool.partitions(all, PLAIN));
      partitions.addAll(TopicTool.partitions(all, MOVED));
      consumer.assign(partitions);
      consumer.seekToBeginning(partitions);
      // Includes open transactions. If these offsets are never reached, a transaction is hanging.
      Map<TopicPartition, Long> last = all.endOffsets(partitions);
      while (!TopicTool.isAt(consumer, last)) {
        for (var record : consumer.poll(Duration.ofMillis(100))) reportRead(reader, record);
        if (System.nanoTime() < deadline) continue;
        System.err.println("read up to " + TopicTool.positions(consumer, partitions) + " of " + last);
        System.exit(EXIT_TIMEOUT);
      }
    }
  }
}
