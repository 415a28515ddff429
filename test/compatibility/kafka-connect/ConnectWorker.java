// Runs Kafka Connect's distributed worker, and exits when stdin closes so that it cannot outlive the test.
//
//   ConnectWorker WORKER.PROPERTIES
import java.io.IOException;
import org.apache.kafka.connect.cli.ConnectDistributed;

public final class ConnectWorker {
  public static void main(String[] args) {
    var end = new Thread(() -> {
      try {
        while (System.in.read() >= 0) {}
      } catch (IOException e) {
        // Treat a read error as EOF.
      }
      System.exit(0);
    });
    end.setDaemon(true);
    end.start();
    ConnectDistributed.main(args);
  }
}
