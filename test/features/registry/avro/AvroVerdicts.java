// Reads lines of two tab-separated schemas, the reader's and the writer's. For each, prints Apache Avro's
// text of both schemas and its verdict, also tab-separated. The text of an invalid schema is INVALID. The
// verdict is the list of incompatibility types, or AMBIGUOUS if the check throws because of field aliases.
import java.io.BufferedReader;
import java.io.BufferedWriter;
import java.io.InputStreamReader;
import java.io.OutputStreamWriter;
import java.nio.charset.StandardCharsets;
import java.util.stream.Collectors;
import org.apache.avro.AvroRuntimeException;
import org.apache.avro.Schema;
import org.apache.avro.SchemaCompatibility;

public class AvroVerdicts {
  public static void main(String[] args) throws Exception {
    var in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
    try (var out = new BufferedWriter(new OutputStreamWriter(System.out, StandardCharsets.UTF_8))) {
      for (String line; (line = in.readLine()) != null; ) {
        String[] texts = line.split("\t");
        Schema reader = parse(texts[0]);
        Schema writer = parse(texts[1]);
        String verdict = reader == null || writer == null ? "" : verdict(reader, writer);
        out.write(text(reader) + "\t" + text(writer) + "\t" + verdict + "\n");
      }
    }
  }

  static Schema parse(String text) {
    try {
      return new Schema.Parser().parse(text);
    } catch (RuntimeException invalid) {
      return null;
    }
  }

  static String text(Schema schema) {
    return schema == null ? "INVALID" : schema.toString();
  }

  static String verdict(Schema reader, Schema writer) {
    try {
      return SchemaCompatibility.checkReaderWriterCompatibility(reader, writer)
          .getResult().getIncompatibilities().stream()
          .map(incompatibility -> incompatibility.getType().name())
          .distinct()
          .collect(Collectors.joining(" "));
    } catch (AvroRuntimeException error) {
      if (error.getMessage().contains("matches multiple fields")) return "AMBIGUOUS";
      throw error;
    }
  }
}
