package conformance;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.*;
import java.util.*;

/** Calls the Node.js process that started this JVM. The protocol is described in ../junit-process.ts. */
final class Runner {
    private static final PrintStream REQUESTS = new PrintStream(new FileOutputStream(FileDescriptor.out), true, UTF_8);
    private static final BufferedReader RESPONSES = new BufferedReader(new InputStreamReader(System.in, UTF_8));

    static synchronized String call(String verb, List<String> arguments) {
        StringBuilder request = new StringBuilder("\n@runner ").append(verb);
        for (String argument : arguments) request.append(' ').append(Base64.getEncoder().encodeToString(argument.getBytes(UTF_8)));
        REQUESTS.println(request);
        try {
            String line = RESPONSES.readLine();
            if (line == null) Runtime.getRuntime().halt(1);   // The runner has exited.
            String[] response = line.split(" ", 2);
            String value = new String(Base64.getDecoder().decode(response[1]), UTF_8);
            if (!response[0].equals("ok")) throw new IllegalStateException(verb + " failed: " + value);
            return value;
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }

    static String call(String verb, String... arguments) {
        return call(verb, List.of(arguments));
    }
}
