// Prints the results of Java's assignors for seeded random groups, one JSON object per line. The output is
// the golden file packages/core/client/test-support/golden/java-assignments.golden.jsonl.
//
//   java -cp 'KAFKA_LIBS/*' JavaAssignments.java > java-assignments.golden.jsonl
//
// Each case is a series of rebalances of one group. Members join and leave, topics gain partitions, and
// cooperative members rejoin with their previous assignment.

import java.util.*;
import java.util.stream.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.consumer.ConsumerPartitionAssignor.*;
import org.apache.kafka.common.*;

public class JavaAssignments {
  static final Random random = new Random(7);

  record Member(String id, String instance, String rack, List<String> topics, List<TopicPartition> owned, int generation) {}

  public static void main(String[] args) {
    for (int i = 0; i < 12; i++) group("range", new RangeAssignor(), i % 2 == 1, i % 3 == 0, 2);
    for (int i = 0; i < 8; i++) group("roundrobin", new RoundRobinAssignor(), false, i % 2 == 0, 2);
    for (int i = 0; i < 40; i++) group("cooperative-sticky", new CooperativeStickyAssignor(), i % 4 == 3, false, 5);
    for (int i = 0; i < 5; i++) group("cooperative-sticky", new CooperativeStickyAssignor(), false, true, 3);
  }

  static void group(String name, ConsumerPartitionAssignor assignor, boolean racks, boolean mixed, int rounds) {
    Map<String, Integer> topics = new TreeMap<>();
    int topicCount = 1 + random.nextInt(4);
    for (int t = 0; t < topicCount; t++) topics.put("topic-" + t, 1 + random.nextInt(racks ? 6 : 9));
    if (random.nextInt(3) == 0) topics.replaceAll((topic, count) -> topics.get("topic-0"));
    List<Member> members = new ArrayList<>();
    int memberCount = 1 + random.nextInt(7);
    for (int m = 0; m < memberCount; m++) members.add(member(topics, racks, mixed));
    Map<TopicPartition, List<String>> partitionRacks = new HashMap<>();
    for (int round = 0; round < rounds; round++) {
      Map<String, List<TopicPartition>> result = assign(assignor, topics, members, racks, partitionRacks);
      print(name, topics, members, racks, partitionRacks, result);
      int generation = round + 1;
      members = members.stream()
          .map(m -> new Member(m.id, m.instance, m.rack, m.topics,
              name.equals("cooperative-sticky") ? result.get(m.id) : List.of(), generation))
          .collect(Collectors.toCollection(ArrayList::new));
      if (random.nextInt(2) == 0) members.add(member(topics, racks, mixed));
      if (random.nextInt(3) == 0 && members.size() > 1) members.remove(random.nextInt(members.size()));
      if (random.nextInt(6) == 0) members.add(member(topics, racks, mixed));
      if (random.nextInt(5) == 0) topics.merge("topic-0", 2, Integer::sum);
    }
  }

  static Member member(Map<String, Integer> topics, boolean racks, boolean mixed) {
    String id = new UUID(random.nextLong(), random.nextLong()).toString().substring(0, 8);
    List<String> subscribed = topics.keySet().stream()
        .filter(t -> !mixed || random.nextInt(3) > 0)
        .collect(Collectors.toCollection(ArrayList::new));
    if (subscribed.isEmpty()) subscribed.add("topic-0");
    return new Member(id, random.nextInt(5) == 0 ? "instance-" + id : null,
        racks && random.nextInt(6) > 0 ? "rack-" + random.nextInt(3) : null, subscribed, List.of(), -1);
  }

  static Map<String, List<TopicPartition>> assign(ConsumerPartitionAssignor assignor, Map<String, Integer> topics,
      List<Member> members, boolean racks, Map<TopicPartition, List<String>> partitionRacks) {
    List<Node> nodes = IntStream.range(0, 3).mapToObj(i -> new Node(i, "h", 1, racks ? "rack-" + i : null)).toList();
    List<PartitionInfo> infos = new ArrayList<>();
    topics.forEach((topic, count) -> {
      for (int p = 0; p < count; p++) {
        TopicPartition tp = new TopicPartition(topic, p);
        List<String> mine = partitionRacks.computeIfAbsent(tp, k -> {
          int first = random.nextInt(3);
          int copies = 1 + random.nextInt(2);
          return IntStream.range(0, copies).mapToObj(c -> "rack-" + (first + c) % 3).toList();
        });
        Node[] replicas = racks
            ? mine.stream().map(r -> nodes.get(r.charAt(5) - '0')).toArray(Node[]::new) : new Node[] { nodes.get(0) };
        infos.add(new PartitionInfo(topic, p, replicas[0], replicas, replicas));
      }
    });
    Cluster cluster = new Cluster("c", nodes, infos, Set.of(), Set.of());
    Map<String, Subscription> subscriptions = new HashMap<>();
    for (Member m : members) {
      Subscription s = new Subscription(m.topics, null, m.owned, m.generation, Optional.ofNullable(m.rack));
      s.setGroupInstanceId(Optional.ofNullable(m.instance));
      subscriptions.put(m.id, s);
    }
    Map<String, List<TopicPartition>> result = new TreeMap<>();
    assignor.assign(cluster, new GroupSubscription(subscriptions)).groupAssignment()
        .forEach((id, a) -> result.put(id, a.partitions()));
    return result;
  }

  static String partitions(List<TopicPartition> list) {
    return list.stream().sorted(Comparator.comparing(TopicPartition::topic).thenComparing(TopicPartition::partition))
        .map(tp -> tp.topic().substring(6) + "-" + tp.partition()).collect(Collectors.joining(" ", "\"", "\""));
  }

  static String quoted(String s) { return s == null ? "null" : "\"" + s + "\""; }

  static void print(String name, Map<String, Integer> topics, List<Member> members, boolean racks,
      Map<TopicPartition, List<String>> partitionRacks, Map<String, List<TopicPartition>> result) {
    String t = topics.entrySet().stream().map(e -> quoted(e.getKey().substring(6)) + ":" + quoted(
        IntStream.range(0, e.getValue()).mapToObj(p -> !racks ? "" : partitionRacks.get(new TopicPartition(e.getKey(), p))
            .stream().map(r -> r.substring(5)).collect(Collectors.joining())).collect(Collectors.joining(",")))
    ).collect(Collectors.joining(","));
    String m = members.stream().map(x -> "[" + quoted(x.id) + "," + (x.instance == null ? 0 : 1) + "," + quoted(x.rack) + ","
        + quoted(x.topics.stream().map(s -> s.substring(6)).collect(Collectors.joining())) + "," + partitions(x.owned) + ","
        + x.generation + "," + partitions(result.get(x.id)) + "]").collect(Collectors.joining(","));
    System.out.println("{\"assignor\":" + quoted(name) + ",\"topics\":{" + t + "},\"members\":[" + m + "]}");
  }
}
