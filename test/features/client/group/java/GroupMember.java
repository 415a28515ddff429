// A Java group member for the mixed-group tests. It runs until standard input is closed.
//
//   GroupMember BOOTSTRAP GROUP TOPIC PROTOCOL range|cooperative-sticky|default [records]
//
// It prints `OWNS topic-0 topic-1` after each assignment change. With `records`, it also prints `SAW value`
// for each record, and commits after each poll and before a revocation. Otherwise it never commits.

import java.time.Duration;
import java.util.*;
import java.util.stream.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.errors.RebalanceInProgressException;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

public class GroupMember {
  public static void main(String[] args) throws Exception {
    Map<String, Object> config = new HashMap<>();
    config.put("bootstrap.servers", args[0]);
    config.put("group.id", args[1]);
    config.put("group.protocol", args[3]);
    config.put("enable.auto.commit", "false");
    config.put("auto.offset.reset", "earliest");
    if (args[3].equals("classic")) {
      if (!args[4].equals("default")) {
        config.put("partition.assignment.strategy", args[4].equals("range")
            ? RangeAssignor.class.getName() : CooperativeStickyAssignor.class.getName());
      }
      config.put("heartbeat.interval.ms", "300");
      config.put("session.timeout.ms", "6000");
    }
    boolean records = args.length > 5 && args[5].equals("records");
    Map<TopicPartition, OffsetAndMetadata> uncommitted = new HashMap<>();
    Set<TopicPartition> owned = new HashSet<>();
    var consumer = new KafkaConsumer<>(config, new ByteArrayDeserializer(), new ByteArrayDeserializer());
    consumer.subscribe(List.of(args[2]), new ConsumerRebalanceListener() {
      public void onPartitionsAssigned(Collection<TopicPartition> partitions) { owned.addAll(partitions); printAssignment(owned); }
      public void onPartitionsRevoked(Collection<TopicPartition> partitions) {
        commit(consumer, uncommitted);
        uncommitted.keySet().removeAll(partitions);
        owned.removeAll(partitions);
        printAssignment(owned);
      }
      public void onPartitionsLost(Collection<TopicPartition> partitions) {
        uncommitted.keySet().removeAll(partitions);
        owned.removeAll(partitions);
        printAssignment(owned);
      }
    });
    // A rebalance can block the final commit. Polling completes the rebalance, and can return more records.
    while (System.in.available() == 0 || !uncommitted.isEmpty()) {
      for (var record : consumer.poll(Duration.ofMillis(100))) {
        if (!records) continue;
        System.out.println("SAW " + new String(record.value()));
        uncommitted.put(new TopicPartition(record.topic(), record.partition()), new OffsetAndMetadata(record.offset() + 1));
      }
      commit(consumer, uncommitted);
    }
    consumer.close();
  }

  /** If a rebalance blocks the commit, the next poll or the revocation commits the offsets. */
  static void commit(Consumer<byte[], byte[]> consumer, Map<TopicPartition, OffsetAndMetadata> uncommitted) {
    if (uncommitted.isEmpty()) return;
    try {
      consumer.commitSync(uncommitted);
      uncommitted.clear();
    } catch (RebalanceInProgressException | CommitFailedException later) {
      System.out.println("LATER " + later.getClass().getSimpleName());
    }
  }

  static void printAssignment(Set<TopicPartition> owned) {
    System.out.println(("OWNS " + owned.stream().map(TopicPartition::toString).sorted().collect(Collectors.joining(" "))).trim());
  }
}
