// Evaluates cases with Kafka's and Java's own classes. See record.ts.
//
// Each input line is a kind followed by its arguments. Each output line is "ok" followed by the results, or
// "error". Arguments and results are Base64-encoded UTF-8.
import java.io.*;
import java.nio.charset.StandardCharsets;
import java.util.*;
import javax.security.auth.x500.X500Principal;
import org.apache.kafka.common.config.types.Password;
import org.apache.kafka.common.security.JaasContext;
import org.apache.kafka.common.security.ssl.SslPrincipalMapper;

public class Oracle {
  public static void main(String[] arguments) throws IOException {
    var input = new BufferedReader(new InputStreamReader(System.in));
    for (String line; (line = input.readLine()) != null; ) {
      String[] fields = line.split(" ", -1);
      var output = new StringJoiner(" ").add("ok");
      try {
        for (String result : evaluate(fields))
          output.add(Base64.getEncoder().encodeToString(result.getBytes(StandardCharsets.UTF_8)));
        System.out.println(output);
      } catch (Exception error) {
        System.out.println("error");
      }
    }
  }

  static List<String> evaluate(String[] fields) throws Exception {
    if (fields[0].equals("mapping"))
      return List.of(SslPrincipalMapper.fromRules(decode(fields[1])).getName(decode(fields[2])));
    if (fields[0].equals("subject"))
      return List.of(new X500Principal(HexFormat.of().parseHex(decode(fields[1]))).getName());
    var context = JaasContext.loadClientContext(Map.of("sasl.jaas.config", new Password(decode(fields[1]))));
    var results = new ArrayList<String>();
    new TreeMap<>(context.configurationEntries().get(0).getOptions())
        .forEach((name, value) -> results.addAll(List.of(name, (String) value)));
    return results;
  }

  static String decode(String field) {
    return new String(Base64.getDecoder().decode(field), StandardCharsets.UTF_8);
  }
}
