import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import org.opensearch.common.settings.Settings;
import org.opensearch.index.reindex.ReindexPlugin;
import org.opensearch.node.InternalSettingsPreparer;
import org.opensearch.node.Node;
import org.opensearch.transport.Netty4Plugin;

/** Runs a single OpenSearch node on loopback. Arguments: HOME HTTP_PORT TRANSPORT_PORT. */
public class OpenSearchMain extends Node {
  OpenSearchMain(Settings settings) {
    super(InternalSettingsPreparer.prepareEnvironment(settings, Map.of(), null, () -> "node-1"), List.of(Netty4Plugin.class, ReindexPlugin.class), false);
  }
  public static void main(String[] a) throws Exception {
    Path home = Path.of(a[0]).toAbsolutePath();
    Files.createDirectories(home.resolve("config"));
    OpenSearchMain node = new OpenSearchMain(Settings.builder()
        .put("path.home", home).put("path.data", home.resolve("data")).put("path.logs", home.resolve("logs"))
        .put("cluster.name", "test").put("node.name", "node-1").put("discovery.type", "single-node")
        .put("network.host", "127.0.0.1").put("http.port", a[1]).put("transport.port", a[2])
        .put("http.type", "netty4").put("transport.type", "netty4")
        .put("cluster.routing.allocation.disk.threshold_enabled", false)
        .build());
    node.start();
    Runtime.getRuntime().addShutdownHook(new Thread(() -> { try { node.close(); } catch (Exception e) { e.printStackTrace(); } }));
    Thread.currentThread().join();
  }
}
