// Runs Java loads one after another in one JVM, so that the client is compiled once and not for every load.
//
// Each line on stdin is a command with tab-separated words. Its output ends with a line "DONE". A failure
// ends the JVM.
//
//   tool COPIES CLASS ARG...      runs the main method of one of Kafka's tools in COPIES threads
//   paced ADDRESS TOPIC RECORDS_PER_SECOND RECORD_BYTES WARMUP_SECONDS SECONDS
//                                 like paced-latency.c, with the default configs of the Java clients
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

public class LoadJvm {
  public static void main(String[] unused) throws Exception {
    var input = new BufferedReader(new InputStreamReader(System.in));
    for (String line; (line = input.readLine()) != null; ) {
      String[] words = line.split("\t");
      if (words[0].equals("tool")) tool(words);
      else paced(words);
      System.out.println("DONE");
      // Keep this load's garbage out of the next load's latency.
      System.gc();
    }
  }

  static Thread start(Callable<?> work) {
    var thread = new Thread(() -> {
      try {
        work.call();
      } catch (Throwable error) {
        error.printStackTrace();
        Runtime.getRuntime().halt(1);
      }
    });
    thread.start();
    return thread;
  }

  static void tool(String[] words) throws Exception {
    var main = Class.forName(words[2]).getMethod("main", String[].class);
    Object args = Arrays.copyOfRange(words, 3, words.length);
    var threads = new ArrayList<Thread>();
    while (threads.size() < Integer.parseInt(words[1])) threads.add(start(() -> main.invoke(null, args)));
    for (var thread : threads) thread.join();
  }

  static void paced(String[] words) throws Exception {
    Map<String, Object> configs = Map.of("bootstrap.servers", words[1]);
    var partition = new TopicPartition(words[2], 0);
    int perSecond = Integer.parseInt(words[3]), size = Integer.parseInt(words[4]);
    int warmup = perSecond * Integer.parseInt(words[5]), count = perSecond * Integer.parseInt(words[6]);
    long[] endToEnd = new long[count], acknowledged = new long[count];
    try (var producer = new KafkaProducer<>(configs, new ByteArraySerializer(), new ByteArraySerializer());
        var consumer = new KafkaConsumer<>(configs, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
      var first = producer.send(new ProducerRecord<>(partition.topic(), 0, null, new byte[size])).get();
      consumer.assign(List.of(partition));
      consumer.seek(partition, first.offset() + 1);
      var reader = start(() -> {
        for (int index = -warmup; index < count; )
          for (var record : consumer.poll(Duration.ofSeconds(1))) {
            if (index >= 0) endToEnd[index] = System.nanoTime() - ByteBuffer.wrap(record.value()).getLong();
            index++;
          }
        return null;
      });
      long start = System.nanoTime();
      for (int sent = 0; sent < warmup + count; sent++) {
        int index = sent - warmup;
        long due = start + sent * 1_000_000_000L / perSecond;
        while (System.nanoTime() < due) LockSupport.parkNanos(due - System.nanoTime());
        byte[] value = ByteBuffer.allocate(size).putLong(due).array();
        producer.send(new ProducerRecord<>(partition.topic(), 0, null, value), (metadata, error) -> {
          if (error != null) start(() -> { throw error; });
          if (index >= 0) acknowledged[index] = System.nanoTime() - due;
        });
      }
      producer.flush();
      reader.join();
    }
    System.out.printf("{\"endToEnd\":%s,\"acknowledged\":%s,\"records\":%d}%n",
        percentiles(endToEnd), percentiles(acknowledged), count);
  }

  static String percentiles(long[] nanoseconds) {
    Arrays.sort(nanoseconds);
    Object[] ms = Arrays.stream(new double[] {0.5, 0.99, 0.999})
        .mapToObj(fraction -> nanoseconds[(int) ((nanoseconds.length - 1) * fraction)] / 1e6)
        .toArray();
    return String.format(Locale.ROOT, "{\"p50\":%.3f,\"p99\":%.3f,\"p999\":%.3f}", ms);
  }
}
