// Two typical Kafka Streams applications, with processing.guarantee=exactly_once_v2 and several threads.
//
//   StreamsProgram word-count|join BOOTSTRAP NAME STATE_DIR classic|streams
//
//   word-count   reads lines from NAME-lines, and writes each word's running count to NAME-counts
//   join         joins NAME-left and NAME-right by key within one second; writes "left|right" to NAME-pairs
//
// The first output line names the state store: "rocksdb", or "in-memory" if RocksDB's native library cannot
// be loaded. "DONE n" reports n more processed records. When stdin closes, it prints statistics and exits.
import java.time.Duration;
import java.util.List;
import java.util.Properties;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;
import org.apache.kafka.streams.kstream.JoinWindows;
import org.apache.kafka.streams.kstream.KStream;
import org.rocksdb.RocksDB;

public final class StreamsProgram {
  private static final int THREADS = 3;
  private static final int TELL_EVERY_MS = 20;
  /** Must match the window with which the test computes the expected pairs. */
  private static final Duration JOIN_WINDOW = Duration.ofSeconds(1);
  /** Exceeds the time span of the input, so no record is late in any partition read order. */
  private static final Duration GRACE = Duration.ofDays(1);

  public static void main(String[] args) throws Exception {
    String name = args[2];
    var done = new AtomicLong();
    var failures = new AtomicInteger();
    var builder = new StreamsBuilder();
    if (args[0].equals("word-count")) wordCount(builder, name, done);
    else join(builder, name, done);

    var streams = new KafkaStreams(builder.build(), createConfig(args[1], name, args[3], args[4]));
    streams.setUncaughtExceptionHandler(error -> {
      failures.incrementAndGet();
      System.err.println("a thread failed: " + error);
      return StreamThreadExceptionResponse.REPLACE_THREAD;
    });
    streams.start();
    tell(done);
    while (System.in.read() >= 0) {}
    boolean closed = streams.close(Duration.ofSeconds(40));
    System.out.println(
        done.get() + " records through, again included; " + failures.get() + " threads replaced, closed " + closed);
    System.exit(closed ? 0 : 1);
  }

  private static Properties createConfig(String bootstrap, String name, String stateDir, String protocol) {
    var config = new Properties();
    config.put(StreamsConfig.APPLICATION_ID_CONFIG, name);
    config.put(StreamsConfig.BOOTSTRAP_SERVERS_CONFIG, bootstrap);
    config.put(StreamsConfig.STATE_DIR_CONFIG, stateDir);
    config.put(StreamsConfig.PROCESSING_GUARANTEE_CONFIG, StreamsConfig.EXACTLY_ONCE_V2);
    config.put(StreamsConfig.NUM_STREAM_THREADS_CONFIG, THREADS);
    config.put(StreamsConfig.DEFAULT_KEY_SERDE_CLASS_CONFIG, Serdes.StringSerde.class);
    config.put(StreamsConfig.DEFAULT_VALUE_SERDE_CLASS_CONFIG, Serdes.StringSerde.class);
    config.put(StreamsConfig.GROUP_PROTOCOL_CONFIG, protocol);
    // Detect a killed instance sooner than the default 45 s. Streams groups use the broker's timeout.
    if (protocol.equals("classic")) config.put(StreamsConfig.consumerPrefix("session.timeout.ms"), 10_000);
    // Disable the cache, so that every update is emitted.
    config.put(StreamsConfig.STATESTORE_CACHE_MAX_BYTES_CONFIG, 0);
    try {
      RocksDB.loadLibrary();
      System.out.println("rocksdb");
    } catch (Throwable noNativeLibrary) {
      config.put(
          StreamsConfig.DSL_STORE_SUPPLIERS_CLASS_CONFIG,
          "org.apache.kafka.streams.state.BuiltInDslStoreSuppliers$InMemoryDslStoreSuppliers");
      System.out.println("in-memory");
    }
    return config;
  }

  private static void wordCount(StreamsBuilder builder, String name, AtomicLong done) {
    KStream<String, String> lines = builder.stream(name + "-lines");
    lines.peek((key, line) -> done.incrementAndGet())
        .flatMapValues(line -> List.of(line.split(" ")))
        .groupBy((key, word) -> word)
        .count()
        .toStream()
        .mapValues(count -> Long.toString(count))
        .to(name + "-counts");
  }

  private static void join(StreamsBuilder builder, String name, AtomicLong done) {
    KStream<String, String> left = builder.stream(name + "-left");
    KStream<String, String> right = builder.stream(name + "-right");
    left.peek((key, value) -> done.incrementAndGet())
        .join(
            right.peek((key, value) -> done.incrementAndGet()),
            (one, other) -> one + "|" + other,
            JoinWindows.ofTimeDifferenceAndGrace(JOIN_WINDOW, GRACE))
        .to(name + "-pairs");
  }

  private static void tell(AtomicLong done) {
    var teller = new Thread(() -> {
      long reported = 0;
      try {
        for (; ; Thread.sleep(TELL_EVERY_MS)) {
          long now = done.get();
          if (now > reported) System.out.println("DONE " + (now - reported));
          reported = now;
        }
      } catch (InterruptedException end) {
        // Stop reporting progress.
      }
    });
    teller.setDaemon(true);
    teller.start();
  }
}
