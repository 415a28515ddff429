import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.io.BufferedReader;
import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.lang.reflect.InvocationTargetException;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.List;
// Exit is in the first package up to Kafka 4.3, and in the second from 4.4 on.
import org.apache.kafka.common.utils.*;
import org.apache.kafka.common.utils.internals.*;

/**
 * Runs Kafka's command-line tools sequentially in one JVM, because JVM startup would dominate their run time.
 * Do not use it for a tool that keeps static state or that the test needs to kill.
 *
 * <p>Each line on stdin is a request, {@code {"tool":"class name","args":["..."],"input":"its stdin"}}. Each
 * line on stdout is a response, {@code {"status":0,"output":"its stdout and stderr"}}.
 */
public final class ToolRunner {
    /** Thrown instead of exiting the JVM. It is an Error so that the tools' catch blocks ignore it. */
    private static final class ToolExit extends Error {}

    private static Integer status;
    private static final List<Runnable> hooks = new ArrayList<>();

    public static void main(String[] args) throws Exception {
        PrintStream responses = System.out;
        ObjectMapper json = new ObjectMapper();
        Exit.Procedure end = (code, message) -> {
            if (status == null) status = code; // keep the first status; handling ToolExit may exit again
            throw new ToolExit();
        };
        Exit.setExitProcedure(end);
        Exit.setHaltProcedure(end);
        Exit.setShutdownHookAdder((name, hook) -> hooks.add(hook));
        BufferedReader requests = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = requests.readLine(); line != null; line = requests.readLine()) {
            ByteArrayOutputStream output = new ByteArrayOutputStream();
            status = null;
            hooks.clear();
            run(json.readTree(line), new PrintStream(output, true, StandardCharsets.UTF_8));
            ObjectNode response = json.createObjectNode();
            response.put("status", status == null ? 0 : status);
            response.put("output", output.toString(StandardCharsets.UTF_8));
            responses.println(json.writeValueAsString(response));
            responses.flush();
        }
        Runtime.getRuntime().halt(0);
    }

    private static void run(JsonNode request, PrintStream output) {
        List<String> args = new ArrayList<>();
        request.get("args").forEach(arg -> args.add(arg.asText()));
        System.setOut(output);
        System.setErr(output);
        System.setIn(new ByteArrayInputStream(request.get("input").asText().getBytes(StandardCharsets.UTF_8)));
        guarded(output, () -> {
            Class<?> tool = Class.forName(request.get("tool").asText());
            tool.getMethod("main", String[].class).invoke(null, (Object) args.toArray(new String[0]));
        });
        for (Runnable hook : hooks) guarded(output, hook::run);
    }

    private interface Body {
        void run() throws Exception;
    }

    private static void guarded(PrintStream output, Body body) {
        try {
            body.run();
        } catch (ToolExit exit) {
            // The tool exited.
        } catch (InvocationTargetException thrown) {
            if (!(thrown.getCause() instanceof ToolExit)) failed(output, thrown.getCause());
        } catch (Throwable thrown) {
            failed(output, thrown);
        }
    }

    private static void failed(PrintStream output, Throwable thrown) {
        if (status == null) status = 1;
        thrown.printStackTrace(output);
    }
}
