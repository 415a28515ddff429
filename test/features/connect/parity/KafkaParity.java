// Runs Kafka Connect's converters and transforms. Reads one case per line and prints one result per line.
// cases.ts defines both, and notation.ts defines how values are written.

import com.fasterxml.jackson.core.json.JsonWriteFeature;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.json.JsonMapper;
import com.fasterxml.jackson.databind.node.ArrayNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.math.BigDecimal;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Date;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.TimeZone;
import org.apache.kafka.common.record.TimestampType;
import org.apache.kafka.connect.data.Field;
import org.apache.kafka.connect.data.Schema;
import org.apache.kafka.connect.data.SchemaAndValue;
import org.apache.kafka.connect.data.Struct;
import org.apache.kafka.connect.header.Header;
import org.apache.kafka.connect.json.JsonConverter;
import org.apache.kafka.connect.sink.SinkRecord;
import org.apache.kafka.connect.storage.Converter;
import org.apache.kafka.connect.storage.SimpleHeaderConverter;
import org.apache.kafka.connect.transforms.Transformation;

public class KafkaParity {
    static final ObjectMapper JSON = JsonMapper.builder().enable(JsonWriteFeature.ESCAPE_NON_ASCII).build();
    static final JsonConverter SCHEMAS = new JsonConverter();
    static final HexFormat HEX = HexFormat.of();
    static final String TOPIC = "clicks";

    public static void main(String[] args) throws Exception {
        TimeZone.setDefault(TimeZone.getTimeZone("UTC"));
        Locale.setDefault(Locale.US);
        SCHEMAS.configure(Map.of(), false);
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line; (line = in.readLine()) != null; )
            System.out.println(JSON.writeValueAsString(run(JSON.readTree(line))));
    }

    @SuppressWarnings("unchecked")
    static JsonNode run(JsonNode test) throws Exception {
        // These are outside the try block, so that a bug in this program is not taken for Kafka's result.
        Object plugin = Class.forName(test.get("className").asText()).getDeclaredConstructor().newInstance();
        Map<String, String> config = JSON.convertValue(test.get("config"), HashMap.class);
        Schema schema = test.hasNonNull("schema") ? SCHEMAS.asConnectSchema(test.get("schema")) : null;
        Object value = test.has("value") ? parse(schema, test.get("value")) : null;
        ObjectNode result = JSON.createObjectNode();
        try {
            if (plugin instanceof Converter converter) {
                converter.configure(config, false);
                if (test.has("bytes")) {
                    SchemaAndValue read = converter.toConnectData(TOPIC, HEX.parseHex(test.get("bytes").asText()));
                    return result.set("value", data(read.schema(), read.value()));
                }
                return result.put("bytes", hex(converter.fromConnectData(TOPIC, schema, value)));
            }
            Transformation<SinkRecord> transform = (Transformation<SinkRecord>) plugin;
            transform.configure(config);
            SinkRecord record = transform.apply(new SinkRecord(TOPIC, 3, null, null, schema, value, 7,
                test.get("timestamp").asLong(), TimestampType.CREATE_TIME));
            result.put("topic", record.topic());
            result.set("key", data(record.keySchema(), record.key()));
            result.set("value", data(record.valueSchema(), record.value()));
            ArrayNode headers = result.putArray("headers");
            for (Header header : record.headers()) {
                byte[] bytes = new SimpleHeaderConverter()
                    .fromConnectHeader(TOPIC, header.key(), header.schema(), header.value());
                headers.addArray().add(header.key())
                    .add(bytes == null ? null : new String(bytes, StandardCharsets.UTF_8));
            }
            return result;
        } catch (RuntimeException error) {
            return JSON.createObjectNode().put("error", error.toString());
        }
    }

    static String hex(byte[] bytes) {
        return bytes == null ? null : HEX.formatHex(bytes);
    }

    static JsonNode data(Schema schema, Object value) {
        ObjectNode data = JSON.createObjectNode();
        data.put("schema", schema == null ? null : SCHEMAS.asJsonSchema(schema).toString());
        return data.set("value", print(value));
    }

    static Object parse(Schema schema, JsonNode node) {
        if (node.isNull()) return null;
        if (node.isBoolean()) return node.asBoolean();
        if (node.isArray()) {
            List<Object> list = new ArrayList<>();
            for (JsonNode item : node) list.add(parse(schema == null ? null : schema.valueSchema(), item));
            return list;
        }
        if (schema != null && schema.type() == Schema.Type.STRUCT) {
            Struct struct = new Struct(schema);
            for (Field field : schema.fields())
                struct.put(field, parse(field.schema(), node.get("string:" + field.name())));
            return struct;
        }
        if (!node.isObject()) return scalar(schema, node.asText());
        Map<Object, Object> map = new LinkedHashMap<>();
        for (Map.Entry<String, JsonNode> entry : node.properties())
            map.put(scalar(schema == null ? null : schema.keySchema(), entry.getKey()),
                parse(schema == null ? null : schema.valueSchema(), entry.getValue()));
        return map;
    }

    static Object scalar(Schema schema, String tagged) {
        String[] parts = tagged.split(":", 2);
        String text = parts[1];
        return switch (parts[0]) {
            case "string" -> text;
            case "bytes" -> HEX.parseHex(text);
            case "date" -> new Date(Long.parseLong(text));
            case "decimal" -> new BigDecimal(text).setScale(Integer.parseInt(schema.parameters().get("scale")));
            case "float" -> Float.valueOf(text);
            case "double" -> Double.valueOf(text);
            default -> switch (schema == null ? Schema.Type.INT64 : schema.type()) {
                case INT8 -> Byte.valueOf(text);
                case INT16 -> Short.valueOf(text);
                case INT32 -> Integer.valueOf(text);
                default -> Long.valueOf(text);
            };
        };
    }

    static JsonNode print(Object value) {
        if (value == null || value instanceof Boolean) return JSON.valueToTree(value);
        if (value instanceof List<?> list) {
            ArrayNode array = JSON.createArrayNode();
            for (Object item : list) array.add(print(item));
            return array;
        }
        ObjectNode object = JSON.createObjectNode();
        if (value instanceof Struct struct)
            for (Field field : struct.schema().fields())
                object.set("string:" + field.name(), print(struct.getWithoutDefault(field.name())));
        else if (value instanceof Map<?, ?> map)
            map.forEach((key, each) -> object.set(tagged(key), print(each)));
        else return object.textNode(tagged(value));
        return object;
    }

    static String tagged(Object value) {
        if (value instanceof String) return "string:" + value;
        if (value instanceof byte[] bytes) return "bytes:" + hex(bytes);
        if (value instanceof ByteBuffer buffer) return "bytes:" + hex(buffer.array());
        if (value instanceof Date date) return "date:" + date.getTime();
        if (value instanceof BigDecimal decimal) return "decimal:" + decimal.toPlainString();
        if (value instanceof Float) return "float:" + value;
        if (value instanceof Double) return "double:" + value;
        return "int:" + value;
    }
}
