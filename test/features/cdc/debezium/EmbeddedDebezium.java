// Runs Debezium's embedded engine until stdin closes. It prints one line for each event: the topic, the key,
// the value and the names of the headers, separated by tabs.
//
//   EmbeddedDebezium NAME=VALUE...

import io.debezium.engine.DebeziumEngine;
import io.debezium.engine.format.Json;
import java.io.PrintStream;
import java.util.Properties;

public final class EmbeddedDebezium {
  public static void main(String[] args) throws Exception {
    var config = new Properties();
    config.put("offset.storage", "org.apache.kafka.connect.storage.MemoryOffsetBackingStore");
    config.put("record.processing.order", "ORDERED");
    for (var pair : args) config.put(pair.substring(0, pair.indexOf('=')), pair.substring(pair.indexOf('=') + 1));
    var out = new PrintStream(System.out, true, "UTF-8");
    var engine = DebeziumEngine.create(Json.class, Json.class, Json.class).using(config).notifying(event -> {
      var headers = event.headers().stream().map(header -> header.getKey()).toList();
      out.println(String.join("\t", event.destination(), event.key(), event.value(), String.join(",", headers)));
    }).using((success, message, error) -> System.exit(success ? 0 : 1)).build();
    new Thread(engine).start();
    System.in.readAllBytes();
    System.exit(0);
  }
}
