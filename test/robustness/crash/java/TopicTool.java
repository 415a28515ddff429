// Writes and reads topics with the Java client, so that tests do not verify Moldau with Moldau's own code.
//
//   create BOOTSTRAP TOPIC PARTITIONS [CONFIG=VALUE...]
//   write BOOTSTRAP TOPIC                 stdin: tab-separated partition, timestamp, key and value
//   read BOOTSTRAP TOPIC COUNT SECONDS    read_committed; stdout: partition, offset, timestamp, key, value
//   group BOOTSTRAP GROUP TOPIC SECONDS   waits until the group has committed the end of every partition
//
// `read` waits for COUNT records, then reads to the current log end offsets. A hanging transaction therefore
// makes it time out. The exit status is 3 after SECONDS without a new record or commit.
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.PartitionInfo;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.RetriableException;
import org.apache.kafka.common.errors.TopicExistsException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

public final class TopicTool {
  private static final int EXIT_TIMEOUT = 3;
  private static final long PAUSE_MS = 100;

  public static void main(String[] args) throws Exception {
    switch (args[0]) {
      case "create" -> create(args);
      case "write" -> write(args[1], args[2]);
      case "read" -> read(args[1], args[2], Long.parseLong(args[3]), nanos(args[4]));
      case "group" -> awaitGroup(args[1], args[2], args[3], nanos(args[4]));
      default -> throw new IllegalArgumentException(args[0]);
    }
  }

  private static long nanos(String seconds) {
    return Duration.ofSeconds(Long.parseLong(seconds)).toNanos();
  }

  private static void create(String[] args) throws Exception {
    Map<String, String> config = new HashMap<>();
    for (int i = 4; i < args.length; i++) {
      int equals = args[i].indexOf('=');
      config.put(args[i].substring(0, equals), args[i].substring(equals + 1));
    }
    NewTopic topic = new NewTopic(args[2], Optional.of(Integer.parseInt(args[3])), Optional.empty());
    try (Admin admin = Admin.create(Map.of("bootstrap.servers", args[1]))) {
      admin.createTopics(List.of(topic.configs(config))).all().get();
    } catch (ExecutionException e) {
      // The broker may have created the topic and been killed before it responded.
      if (!(e.getCause() instanceof TopicExistsException)) throw e;
    }
  }

  private static void write(String bootstrap, String topic) throws Exception {
    Map<String, Object> config =
        Map.of("bootstrap.servers", bootstrap, "linger.ms", "5", "delivery.timeout.ms", "600000");
    List<Future<RecordMetadata>> results = new ArrayList<>();
    var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
    var text = new StringSerializer();
    try (var producer = new KafkaProducer<String, String>(config, text, text)) {
      for (String line = input.readLine(); line != null; line = input.readLine()) {
        String[] part = line.split("\t", 4);
        var record =
            new ProducerRecord<>(topic, Integer.parseInt(part[0]), Long.parseLong(part[1]), part[2], part[3]);
        results.add(producer.send(record));
      }
      producer.flush();
      for (Future<RecordMetadata> result : results) result.get();
    }
  }

  static KafkaConsumer<String, String> consumer(String bootstrap, String isolation) {
    Map<String, Object> config =
        Map.of("bootstrap.servers", bootstrap, "isolation.level", isolation, "enable.auto.commit", "false");
    var text = new StringDeserializer();
    return new KafkaConsumer<>(config, text, text);
  }

  static List<TopicPartition> partitions(KafkaConsumer<?, ?> consumer, String topic) {
    List<TopicPartition> partitions = new ArrayList<>();
    for (PartitionInfo info : consumer.partitionsFor(topic)) {
      partitions.add(new TopicPartition(topic, info.partition()));
    }
    return partitions;
  }

  private static void read(String bootstrap, String topic, long count, long timeout) throws Exception {
    List<ConsumerRecord<String, String>> records = new ArrayList<>();
    try (var consumer = consumer(bootstrap, "read_committed");
        var uncommitted = consumer(bootstrap, "read_uncommitted")) {
      List<TopicPartition> partitions = partitions(consumer, topic);
      consumer.assign(partitions);
      consumer.seekToBeginning(partitions);
      // The end offsets, including open transactions. The read_committed consumer must reach them.
      Map<TopicPartition, Long> last = null;
      for (long end = System.nanoTime() + timeout; ; ) {
        for (var record : consumer.poll(Duration.ofMillis(PAUSE_MS))) {
          records.add(record);
          end = System.nanoTime() + timeout;
        }
        if (records.size() >= count && last == null) last = uncommitted.endOffsets(partitions);
        if (last != null && isAt(consumer, last)) break;
        if (System.nanoTime() > end) {
          System.err.println(records.size() + " records of " + count + " in " + topic + ", read up to "
              + positions(consumer, partitions) + " of " + uncommitted.endOffsets(partitions));
          System.exit(EXIT_TIMEOUT);
        }
      }
    }
    var out = new PrintStream(System.out, false, StandardCharsets.UTF_8);
    for (var record : records) {
      out.print(record.partition() + "\t" + record.offset() + "\t" + record.timestamp() + "\t"
          + record.key() + "\t" + record.value() + "\n");
    }
    out.flush();
  }

  static boolean isAt(KafkaConsumer<?, ?> consumer, Map<TopicPartition, Long> last) {
    return last.entrySet().stream().allMatch(entry -> consumer.position(entry.getKey()) >= entry.getValue());
  }

  static Map<TopicPartition, Long> positions(
      KafkaConsumer<?, ?> consumer, Collection<TopicPartition> partitions) {
    Map<TopicPartition, Long> positions = new HashMap<>();
    for (TopicPartition partition : partitions) positions.put(partition, consumer.position(partition));
    return positions;
  }

  private static void awaitGroup(String bootstrap, String group, String topic, long timeout) throws Exception {
    try (Admin admin = Admin.create(Map.of("bootstrap.servers", bootstrap));
        var consumer = consumer(bootstrap, "read_uncommitted")) {
      Map<TopicPartition, Long> last = consumer.endOffsets(partitions(consumer, topic));
      Map<TopicPartition, OffsetAndMetadata> committed = Map.of();
      for (long end = System.nanoTime() + timeout; System.nanoTime() < end; ) {
        try {
          var now = admin.listConsumerGroupOffsets(group).partitionsToOffsetAndMetadata().get();
          if (!now.equals(committed)) end = System.nanoTime() + timeout;
          committed = now;
          if (last.entrySet().stream().allMatch(entry -> {
            OffsetAndMetadata at = now.get(entry.getKey());
            return at != null ? at.offset() >= entry.getValue() : entry.getValue() == 0;
          })) return;
        } catch (ExecutionException e) {
          if (!(e.getCause() instanceof RetriableException)) throw e;
        }
        Thread.sleep(PAUSE_MS);
      }
      System.err.println("group " + group + " has committed " + committed + " of " + last);
      System.exit(EXIT_TIMEOUT);
    }
  }
}
