package conformance;

import java.util.*;
import java.util.stream.Stream;

/** The brokers of one test. The runner owns their processes and deletes their data when the test ends. */
public final class ExternalServer {
    private static volatile String unsupported;

    public final int brokers;
    public final String bootstrap;
    private volatile boolean running = true;

    public ExternalServer(int brokers, Map<String, String> properties) {
        List<String> arguments = new ArrayList<>(List.of("" + brokers));
        new TreeMap<>(properties).forEach((key, value) -> arguments.add(key + "=" + value));
        this.brokers = brokers;
        this.bootstrap = Runner.call("create", arguments);
    }

    /** Restarts the brokers with the same data and ports. */
    public void start() {
        Runner.call("start");
        running = true;
    }

    /** Shuts the brokers down cleanly. */
    public void terminate() {
        running = false;
        Runner.call("stop");
    }

    public void kill() {
        running = false;
        Runner.call("kill");
    }

    public boolean isRunning() {
        return running;
    }

    public List<Integer> ports() {
        return Stream.of(bootstrap.split(",")).map(a -> Integer.valueOf(a.substring(a.lastIndexOf(':') + 1))).toList();
    }

    /** Fails a test that needs a feature of an in-process broker, even if it catches the exception. */
    public static RuntimeException unsupported(String need) {
        if (unsupported == null) unsupported = need;
        return new org.opentest4j.TestAbortedException(need);
    }

    static String takeUnsupported() {
        String need = unsupported;
        unsupported = null;
        return need;
    }
}
