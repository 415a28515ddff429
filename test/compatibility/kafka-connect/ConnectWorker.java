// Runs Kafka Connect's distributed worker, and exits when stdin closes so that it cannot outlive the test.
//
//   ConnectWorker WORKER.PROPERTIES
import java.io.IOException;
import org.apache.kafka.connect.cli.ConnectDistributed;
import org.eclipse.jetty.util.thread.ShutdownThread;

public final class ConnectWorker {
  public static void main(String[] args) {
    var end = new Thread(() -> {
      try {
        while (System.in.read() >= 0) {}
      } catch (IOException e) {
        // Treat a read error as EOF.
      }
      // Connect and Jetty each stop the REST server in a shutdown hook. If Jetty's hook finds the server
      // stopping, it detaches the thread pool, and Connect's hook waits forever for that pool to stop.
      Runtime.getRuntime().removeShutdownHook(ShutdownThread.getInstance());
      System.exit(0);
    });
    end.setDaemon(true);
    end.start();
    ConnectDistributed.main(args);
  }
}
