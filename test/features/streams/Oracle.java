// Runs the cases of packages/services/streams/test-support/generated-cases.ts with Kafka Streams'
// TopologyTestDriver. It reads one case per line as JSON, and prints its outputs in the same way.
import com.fasterxml.jackson.databind.*;
import java.io.*;
import java.time.*;
import java.util.*;
import org.apache.kafka.common.serialization.*;
import org.apache.kafka.common.utils.Bytes;
import org.apache.kafka.streams.*;
import org.apache.kafka.streams.kstream.*;
import org.apache.kafka.streams.state.*;

@SuppressWarnings({"unchecked", "deprecation"})
public class Oracle {
  static final List<String> KEYS = List.of("a", "b", "c");
  static final int INNER = 0, LEFT = 1;

  public static void main(String[] args) throws IOException {
    var mapper = new ObjectMapper();
    var reader = new BufferedReader(new InputStreamReader(System.in));
    for (String line; (line = reader.readLine()) != null; )
      System.out.println(mapper.writeValueAsString(run(mapper.readTree(line), args[0])));
  }

  static List<List<String>> run(JsonNode testCase, String stateDirectory) {
    var builder = new StreamsBuilder();
    var built = new ArrayList<Object>();
    for (var node : testCase.get("nodes")) {
      var result = build(builder, node, built);
      if (result instanceof KStream<?, ?> stream) stream.to("out-" + built.size());
      if (result instanceof KTable<?, ?> table) table.toStream().to("out-" + built.size());
      built.add(result);
    }
    var configs = new Properties();
    configs.put("application.id", "oracle");
    configs.put("state.dir", stateDirectory);
    configs.put("default.key.serde", Serdes.StringSerde.class);
    configs.put("default.value.serde", Serdes.StringSerde.class);
    configs.put("statestore.cache.max.bytes", 0);
    configs.put("dsl.store.suppliers.class", BuiltInDslStoreSuppliers.InMemoryDslStoreSuppliers.class);
    // Kafka Streams otherwise looks for closed windows only once per second of wall-clock time.
    configs.put("__emit.interval.ms.kstreams.outer.join.spurious.results.fix__", 0L);
    configs.put("__emit.interval.ms.kstreams.windowed.aggregation__", 0L);
    var outputs = new ArrayList<List<String>>();
    try (var driver = new TopologyTestDriver(builder.build(), configs, Instant.EPOCH)) {
      var text = new StringDeserializer();
      for (var input : testCase.get("inputs")) {
        driver
            .createInputTopic("in-" + input.get(0), new StringSerializer(), new StringSerializer())
            .pipeInput(input.get(1).textValue(), input.get(2).textValue(), input.get(3).longValue());
        var lines = new ArrayList<String>();
        for (int index = 0; index < built.size(); index++)
          for (var record : driver.createOutputTopic("out-" + index, text, text).readRecordsToList())
            lines.add(index + " " + record.key() + "=" + record.value() + "@" + record.timestamp());
        outputs.add(lines);
      }
    }
    return outputs;
  }

  static Object build(StreamsBuilder builder, JsonNode node, List<Object> built) {
    var first = node.get("from").has(0) ? built.get(node.get("from").get(0).intValue()) : null;
    var second = node.get("from").has(1) ? built.get(node.get("from").get(1).intValue()) : null;
    var stream = first instanceof KStream ? (KStream<String, String>) first : null;
    var table = first instanceof KTable ? (KTable<String, String>) first : null;
    var n = new int[node.get("n").size()];
    Arrays.setAll(n, index -> node.get("n").get(index).intValue());
    var topic = "in-" + built.size();
    var name = "n" + built.size();
    Materialized<String, String, KeyValueStore<Bytes, byte[]>> stored = Materialized.as(name);
    ValueJoiner<String, String, String> pair = (left, right) -> "(" + left + "," + right + ")";
    Aggregator<String, String, String> append = (key, value, aggregate) -> aggregate + digit(value);
    Reducer<String> appendValue = (aggregate, value) -> aggregate + digit(value);
    switch (node.get("op").textValue()) {
      case "stream":
        return builder.stream(topic);
      case "table":
        return builder.table(topic, stored);
      case "global":
        return builder.globalTable(topic, stored);
      case "filter":
        return stream.filter((key, value) -> hash(value) % 3 != 0);
      case "mapValues":
        return stream.mapValues((key, value) -> hash(value) % 9 == 0 ? null : "" + key + value);
      case "flatMapValues":
        return stream.flatMapValues(value -> List.of("x" + value, "y" + value).subList(hash(value) % 3, 2));
      case "branch":
        return stream
            .split(Named.as(name))
            .branch((key, value) -> hash(value) % 4 == 0)
            .branch((key, value) -> hash(value) % 3 != 0, Branched.as("second"))
            .noDefaultBranch()
            .get(name + "second");
      case "selectKey":
        return stream.selectKey((key, value) -> keyOf(value));
      case "map":
        return stream.map((key, value) -> KeyValue.pair(keyOf(value), "" + key + value));
      case "flatMap":
        return stream.flatMap(
            (key, value) -> KEYS.subList(hash(value) % 4, 3).stream().map(each -> KeyValue.pair(each, value)).toList());
      case "merge":
        return stream.merge((KStream<String, String>) second);
      case "toStream":
        return table.toStream();
      case "window": {
        var windows = nonNull(stream)
            .windowedBy(TimeWindows.ofSizeAndGrace(ms(n[0]), ms(n[2])).advanceBy(ms(n[1])))
            .emitStrategy(n[3] == 1 ? EmitStrategy.onWindowClose() : EmitStrategy.onWindowUpdate());
        if (n[4] == 0) return withWindow(windows.count(retained()));
        if (n[4] == 1) return withWindow(windows.reduce(appendValue, retained()));
        return withWindow(windows.aggregate(() -> "", append, retained()));
      }
      case "session": {
        var sessions = nonNull(stream)
            .windowedBy(SessionWindows.ofInactivityGapAndGrace(ms(n[0]), ms(n[1])))
            .emitStrategy(n[2] == 1 ? EmitStrategy.onWindowClose() : EmitStrategy.onWindowUpdate());
        if (n[3] == 0) return withWindow(sessions.count(retained()));
        if (n[3] == 1) return withWindow(sessions.reduce((earlier, later) -> earlier + later, retained()));
        return withWindow(sessions.aggregate(() -> "", append, (key, earlier, later) -> earlier + later, retained()));
      }
      case "joinTable": {
        var other = (KTable<String, String>) second;
        return n[0] == INNER ? stream.join(other, pair) : stream.leftJoin(other, pair);
      }
      case "joinGlobal": {
        var other = (GlobalKTable<String, String>) second;
        KeyValueMapper<String, String, String> select = (key, value) -> keyOf(value);
        return n[0] == INNER ? stream.join(other, select, pair) : stream.leftJoin(other, select, pair);
      }
      case "joinStream": {
        var other = (KStream<String, String>) second;
        var windows = JoinWindows.ofTimeDifferenceAndGrace(ms(n[1]), ms(n[3])).after(ms(n[2]));
        if (n[0] == INNER) return stream.join(other, pair, windows);
        return n[0] == LEFT ? stream.leftJoin(other, pair, windows) : stream.outerJoin(other, pair, windows);
      }
      case "tableFilter":
        return table.filter((key, value) -> hash(value) % 3 != 0);
      case "tableMapValues":
        return table.mapValues((key, value) -> key + value);
      case "toTable":
        return stream.toTable(stored);
      case "aggregate": {
        var grouped = stream.groupByKey();
        if (n[0] == 1) return grouped.reduce(appendValue);
        var result = n[0] == 0 ? grouped.count().mapValues(count -> "" + count) : grouped.aggregate(() -> "", append);
        // An aggregate reports its initial value as the old value of a new key. A table hides that.
        return result.toStream().toTable(stored);
      }
      case "tableAggregate": {
        KGroupedTable<String, String> grouped = table.groupBy((key, value) -> KeyValue.pair(keyOf(value), value));
        if (n[0] == 0) return grouped.count().mapValues(count -> "" + count);
        if (n[0] == 1) return grouped.reduce(appendValue, (aggregate, value) -> aggregate + "-" + digit(value));
        return grouped.aggregate(() -> "", append, (key, value, aggregate) -> aggregate + "-" + digit(value));
      }
      case "tableJoin": {
        var other = (KTable<String, String>) second;
        if (n[0] == INNER) return table.join(other, pair);
        return n[0] == LEFT ? table.leftJoin(other, pair) : table.outerJoin(other, pair);
      }
      case "foreignKeyJoin": {
        var other = (KTable<String, String>) second;
        java.util.function.Function<String, String> select = Oracle::keyOf;
        return n[0] == INNER ? table.join(other, select, pair, stored) : table.leftJoin(other, select, pair, stored);
      }
      default:
        throw new IllegalArgumentException("unknown operator " + node);
    }
  }

  /** With the default retention, a window can expire before its final result has been emitted. */
  static <V, S extends org.apache.kafka.streams.processor.StateStore> Materialized<String, V, S> retained() {
    return Materialized.<String, V, S>with(null, null).withRetention(Duration.ofDays(1));
  }

  static KGroupedStream<String, String> nonNull(KStream<String, String> stream) {
    return stream.filter((key, value) -> value != null).groupByKey();
  }

  static KStream<String, String> withWindow(KTable<Windowed<String>, ?> table) {
    return table
        .toStream()
        .map((key, value) -> KeyValue.pair(key.key(), "[" + key.window().start() + "," + key.window().end() + "]" + value));
  }

  static int hash(String text) {
    return text == null ? 0 : text.chars().sum();
  }

  static String keyOf(String value) {
    return hash(value) % 7 == 0 ? null : KEYS.get(hash(value) % KEYS.size());
  }

  static String digit(String value) {
    return "" + hash(value) % 10;
  }

  static Duration ms(long count) {
    return Duration.ofMillis(count);
  }
}
