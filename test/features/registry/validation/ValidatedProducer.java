// Sends one batch for each line of stdin with Apache Kafka's producer, and prints the result of each record.
//
// Usage: ValidatedProducer BOOTSTRAP TOPIC. A line is "CODEC plain|transactional HEX HEX ...".
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.*;
import java.util.concurrent.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.serialization.ByteArraySerializer;

public class ValidatedProducer {
  public static void main(String[] args) throws Exception {
    // Later lines reuse a producer, which shows that it survives a rejection.
    Map<String, Producer<byte[], byte[]>> producers = new HashMap<>();
    for (String line : new BufferedReader(new InputStreamReader(System.in)).lines().toList()) {
      String[] words = line.split(" ");
      boolean transactional = words[1].equals("transactional");
      var producer = producers.computeIfAbsent(words[0] + words[1], key -> open(args[0], words[0], transactional));
      if (transactional) producer.beginTransaction();
      List<Future<RecordMetadata>> results = new ArrayList<>();
      for (int i = 2; i < words.length; i++)
        results.add(producer.send(new ProducerRecord<>(args[1], HexFormat.of().parseHex(words[i]))));
      producer.flush();
      for (Future<RecordMetadata> result : results) {
        try {
          result.get();
          System.out.println("stored");
        } catch (ExecutionException e) {
          System.out.println(e.getCause().getClass().getSimpleName() + ": " + e.getCause().getMessage());
        }
      }
      if (!transactional) continue;
      try {
        producer.commitTransaction();
        System.out.println("committed");
      } catch (KafkaException e) {
        producer.abortTransaction();
        System.out.println("aborted");
      }
    }
    producers.values().forEach(Producer::close);
  }

  static Producer<byte[], byte[]> open(String bootstrap, String codec, boolean transactional) {
    Map<String, Object> config =
        new HashMap<>(Map.of("bootstrap.servers", bootstrap, "compression.type", codec, "linger.ms", 60_000));
    if (transactional) config.put("transactional.id", "validated");
    var producer = new KafkaProducer<>(config, new ByteArraySerializer(), new ByteArraySerializer());
    if (transactional) producer.initTransactions();
    return producer;
  }
}
