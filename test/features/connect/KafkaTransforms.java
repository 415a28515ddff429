// Records the results of Apache Kafka's transforms for
// packages/services/connect/src/transforms/kafka-transforms.golden.jsonl.
//
//   java -cp 'KAFKA_LIBS/*' KafkaTransforms.java < kafka-transforms.golden.jsonl > new.jsonl
//
// A record is the input of the cases that follow it. The "kafka" field of each case is overwritten:
//
//   {"record": {...}}
//   {"settings": {"transforms": "a", "transforms.a.type": ...}}
//
// Keys and values use Connect's JSON envelope. A case of the form {"class": ...} records the names and
// defaults of that transform's configs.

import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ArrayNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import com.fasterxml.jackson.databind.JsonNode;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.util.HashMap;
import java.util.Map;
import java.util.TreeMap;
import java.util.TimeZone;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.common.record.TimestampType;
import org.apache.kafka.connect.connector.ConnectRecord;
import org.apache.kafka.connect.data.SchemaAndValue;
import org.apache.kafka.connect.header.ConnectHeaders;
import org.apache.kafka.connect.header.Header;
import org.apache.kafka.connect.json.JsonConverter;
import org.apache.kafka.connect.sink.SinkRecord;
import org.apache.kafka.connect.source.SourceRecord;
import org.apache.kafka.connect.storage.SimpleHeaderConverter;
import org.apache.kafka.connect.transforms.Transformation;
import org.apache.kafka.connect.transforms.predicates.Predicate;

public class KafkaTransforms {
    static final ObjectMapper JSON = new ObjectMapper();
    static final JsonConverter CONVERTER = new JsonConverter();
    static final SimpleHeaderConverter HEADERS = new SimpleHeaderConverter();

    public static void main(String[] args) throws Exception {
        TimeZone.setDefault(TimeZone.getTimeZone("UTC"));
        CONVERTER.configure(Map.of("schemas.enable", "true"), false);
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        PrintStream out = new PrintStream(System.out, true, StandardCharsets.UTF_8);
        JsonNode record = null;
        for (String line; (line = in.readLine()) != null; ) {
            ObjectNode test = (ObjectNode) JSON.readTree(line);
            if (test.has("record")) record = test.get("record");
            else test.set("kafka", test.has("class") ? describeConfigs(test.get("class").asText()) : runCase(test, record));
            out.println(JSON.writeValueAsString(test));
        }
    }

    static JsonNode describeConfigs(String name) throws Exception {
        Object plugin = Class.forName(name).getDeclaredConstructor().newInstance();
        ConfigDef config = plugin instanceof Transformation<?> t ? t.config() : ((Predicate<?>) plugin).config();
        ObjectNode all = JSON.createObjectNode();
        for (ConfigDef.ConfigKey key : new TreeMap<>(config.configKeys()).values())
            all.put(key.name, key.hasDefault() ? String.valueOf(ConfigDef.convertToString(key.defaultValue, key.type)) : "needed");
        return all;
    }

    static JsonNode runCase(ObjectNode test, JsonNode given) throws Exception {
        Map<String, String> configs = JSON.convertValue(test.get("settings"), JSON.getTypeFactory().constructMapType(HashMap.class, String.class, String.class));
        ObjectNode result = JSON.createObjectNode();
        try {
            ConnectRecord<?> record = recordOf(given);
            for (String alias : configs.get("transforms").split(",")) {
                record = step(configs, alias.trim(), record);
                if (record == null) return result.put("dropped", true);
            }
            result.put("topic", record.topic());
            result.set("key", written(record.topic(), record.keySchema(), record.key()));
            result.set("value", written(record.topic(), record.valueSchema(), record.value()));
            ArrayNode headers = result.putArray("headers");
            for (Header header : record.headers()) {
                byte[] bytes = HEADERS.fromConnectHeader(record.topic(), header.key(), header.schema(), header.value());
                headers.addArray().add(header.key()).add(bytes == null ? null : new String(bytes, StandardCharsets.UTF_8));
            }
            return result;
        } catch (RuntimeException error) {
            return JSON.createObjectNode().put("error", error.getClass().getSimpleName() + ": " + error.getMessage());
        }
    }

    @SuppressWarnings({"unchecked", "rawtypes"})
    static ConnectRecord<?> step(Map<String, String> configs, String alias, ConnectRecord<?> record) throws RuntimeException {
        Map<String, String> own = section(configs, "transforms." + alias + ".");
        Transformation transform = make(own.remove("type"));
        String predicate = own.remove("predicate");
        boolean negate = Boolean.parseBoolean(own.remove("negate"));
        transform.configure(own);
        if (predicate != null) {
            Map<String, String> condition = section(configs, "predicates." + predicate + ".");
            Predicate test = make(condition.remove("type"));
            test.configure(condition);
            if (test.test(record) == negate) return record;
        }
        return transform.apply(record);
    }

    @SuppressWarnings("unchecked")
    static <T> T make(String name) {
        try {
            return (T) Class.forName(name).getDeclaredConstructor().newInstance();
        } catch (ReflectiveOperationException error) {
            throw new IllegalArgumentException(error);
        }
    }

    static Map<String, String> section(Map<String, String> configs, String prefix) {
        Map<String, String> own = new HashMap<>();
        configs.forEach((name, value) -> {
            if (name.startsWith(prefix)) own.put(name.substring(prefix.length()), value);
        });
        return own;
    }

    static ConnectRecord<?> recordOf(JsonNode given) throws Exception {
        String topic = given.path("topic").asText("clicks");
        SchemaAndValue key = read(topic, given.get("key"));
        SchemaAndValue value = read(topic, given.get("value"));
        ConnectHeaders headers = new ConnectHeaders();
        for (JsonNode header : given.path("headers"))
            headers.add(header.get(0).asText(), HEADERS.toConnectHeader(topic, header.get(0).asText(), header.get(1).asText().getBytes(StandardCharsets.UTF_8)));
        Long timestamp = given.has("timestamp") ? given.get("timestamp").asLong() : null;
        if (given.has("offset"))
            return new SinkRecord(topic, given.path("partition").asInt(), key.schema(), key.value(), value.schema(), value.value(),
                given.get("offset").asLong(), timestamp, TimestampType.CREATE_TIME, headers);
        return new SourceRecord(null, null, topic, null, key.schema(), key.value(), value.schema(), value.value(), timestamp, headers);
    }

    static SchemaAndValue read(String topic, JsonNode envelope) throws Exception {
        return CONVERTER.toConnectData(topic, envelope == null || envelope.isNull() ? null : JSON.writeValueAsBytes(envelope));
    }

    static JsonNode written(String topic, org.apache.kafka.connect.data.Schema schema, Object value) throws Exception {
        byte[] bytes = CONVERTER.fromConnectData(topic, schema, value);
        return bytes == null ? JSON.nullNode() : JSON.readTree(bytes);
    }
}
