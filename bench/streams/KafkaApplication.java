// The workloads of the stream processing benchmark in Kafka Streams.
//
// One JVM runs all jobs, so that it compiles the code once. A line on stdin with a `Job` as JSON starts it.
// The next line stops it, and the program then prints "stopped".
import com.fasterxml.jackson.databind.*;
import java.io.*;
import java.time.Duration;
import java.util.Properties;
import org.apache.kafka.common.serialization.*;
import org.apache.kafka.streams.*;
import org.apache.kafka.streams.kstream.*;

public class KafkaApplication {
  record Job(String workload, int keys, String broker, String id, String stateDirectory, String clicks,
      String users, long size, long gap, long grace, long mark) {}
  record Click(long id, String page, long amount) {}
  record User(String name, String country) {}
  record Count(long start, long count) {}
  record Joined(long id, String page, String name) {}
  record Sum(long clicks, long amount) {}
  record Session(long start, long end, long clicks, long amount) {}

  static final ObjectMapper JSON = new ObjectMapper();
  static final Serde<String> KEY = Serdes.String();

  public static void main(String[] args) throws IOException {
    BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
    for (String line; (line = input.readLine()) != null; System.out.println("stopped"))
      try (KafkaStreams streams = create(JSON.readValue(line, Job.class))) {
        streams.start();
        input.readLine();
      }
  }

  static KafkaStreams create(Job job) {
    Duration grace = Duration.ofMillis(job.grace);
    StreamsBuilder builder = new StreamsBuilder();
    KStream<String, Click> input = builder.stream(job.clicks, Consumed.with(KEY, json(Click.class)));
    if (job.workload.equals("repartition"))
      input = input.repartition(Repartitioned.with(KEY, json(Click.class)));
    KStream<String, Click> clicks = input.peek((key, click) -> {
      if (click.id % job.size == job.mark) System.out.println(click.id);
    });
    switch (job.workload) {
      case "count" -> clicks.groupByKey()
          .windowedBy(TimeWindows.ofSizeAndGrace(Duration.ofMillis(job.size), grace))
          .count()
          .suppress(Suppressed.untilWindowCloses(Suppressed.BufferConfig.unbounded()))
          .toStream()
          .map((key, count) -> KeyValue.pair(key.key(), new Count(key.window().start(), count)))
          .to(job.id, Produced.with(KEY, json(Count.class)));
      case "join", "repartition" -> clicks
          .join(builder.table(job.users, Consumed.with(KEY, json(User.class))),
              (click, user) -> new Joined(click.id, click.page, user.name))
          .to(job.id, Produced.with(KEY, json(Joined.class)));
      default -> clicks.groupByKey()
          .windowedBy(SessionWindows.ofInactivityGapAndGrace(Duration.ofMillis(job.gap), grace))
          .aggregate(() -> new Sum(0, 0),
              (key, click, sum) -> new Sum(sum.clicks + 1, sum.amount + click.amount),
              (key, a, b) -> new Sum(a.clicks + b.clicks, a.amount + b.amount),
              Materialized.with(KEY, json(Sum.class)))
          .suppress(Suppressed.untilWindowCloses(Suppressed.BufferConfig.unbounded()))
          .toStream()
          .map((key, sum) -> KeyValue.pair(key.key(),
              new Session(key.window().start(), key.window().end(), sum.clicks, sum.amount)))
          .to(job.id, Produced.with(KEY, json(Session.class)));
    }
    Properties configs = new Properties();
    configs.put("application.id", job.id);
    configs.put("bootstrap.servers", job.broker);
    configs.put("state.dir", job.stateDirectory);
    configs.put("processing.guarantee", "exactly_once_v2");
    return new KafkaStreams(builder.build(), configs);
  }

  static <T> Serde<T> json(Class<T> type) {
    ObjectReader reader = JSON.readerFor(type);
    ObjectWriter writer = JSON.writerFor(type);
    return Serdes.serdeFrom((topic, value) -> {
      try {
        return value == null ? null : writer.writeValueAsBytes(value);
      } catch (IOException error) {
        throw new UncheckedIOException(error);
      }
    }, (topic, bytes) -> {
      try {
        return bytes == null ? null : reader.readValue(bytes);
      } catch (IOException error) {
        throw new UncheckedIOException(error);
      }
    });
  }
}
