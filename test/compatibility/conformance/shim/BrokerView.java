package conformance;

import kafka.network.SocketServer;
import kafka.server.ControllerServer;
import kafka.server.KafkaBroker;
import kafka.server.KafkaConfig;

import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.TopicListing;
import org.apache.kafka.common.Node;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.network.ListenerName;
import org.apache.kafka.common.requests.MetadataResponse;
import org.apache.kafka.common.test.ClusterInstance;
import org.apache.kafka.controller.Controller;
import org.apache.kafka.coordinator.group.GroupCoordinator;
import org.apache.kafka.metadata.BrokerState;
import org.apache.kafka.metadata.LeaderAndIsr;
import org.apache.kafka.metadata.MetadataCache;

import java.io.IOException;
import java.lang.reflect.InvocationHandler;
import java.lang.reflect.Proxy;
import java.util.*;
import java.util.concurrent.CompletableFuture;
import java.util.stream.Collectors;

/**
 * Stand-ins for the broker objects that tests access. They provide what the protocol exposes (topic metadata,
 * ports) and the test's own config. Any other call marks the test as unsupported.
 */
public final class BrokerView {
    public static Map<Integer, KafkaBroker> brokers(ExternalServer server, Map<String, String> properties) {
        Map<Integer, KafkaBroker> brokers = new TreeMap<>();
        for (int id = 0; id < server.brokers; id++) brokers.put(id, broker(server, id, properties));
        return brokers;
    }

    private static KafkaBroker broker(ExternalServer server, int id, Map<String, String> properties) {
        MetadataCache metadata = proxy(MetadataCache.class, (name, args) -> switch (name) {
            case "numPartitions" -> {
                int n = led(server, id, (String) args[0]).size();
                yield n == 0 ? Optional.empty() : Optional.of(n);
            }
            case "contains" -> args[0] instanceof String topic ? !led(server, id, topic).isEmpty() : null;
            case "getLeaderAndIsr" -> {
                Thread.sleep(100);   // Called after topic creation. Lets the metadata propagate.
                yield led(server, id, (String) args[0]).stream().filter(p -> p.partition() == (int) args[1])
                    .findFirst().map(p -> new LeaderAndIsr(p.leaderId.get(), p.inSyncReplicaIds));
            }
            case "getAliveBrokerNodes" -> {
                List<Node> nodes = new ArrayList<>();
                for (int port : server.ports()) nodes.add(new Node(nodes.size(), "127.0.0.1", port));
                yield nodes;
            }
            default -> null;
        });
        GroupCoordinator groups = proxy(GroupCoordinator.class, (name, args) -> {
            if (!name.equals("groupMetadataTopicConfigs")) return null;
            Properties configs = new Properties();
            configs.put("cleanup.policy", "compact");
            return configs;
        });
        return proxy(KafkaBroker.class, (name, args) -> switch (name) {
            case "config" -> config(id, properties);
            case "metadataCache" -> metadata;
            case "groupCoordinator" -> groups;
            case "boundPort" -> server.ports().get(id);
            case "socketServer" -> Sockets.of(server.ports().get(id));
            case "brokerState" -> server.isRunning() ? BrokerState.RUNNING : BrokerState.NOT_RUNNING;
            case "isShutdown" -> !server.isRunning();
            case "awaitShutdown" -> server.isRunning() ? null : VOID;
            case "hashCode" -> id;
            case "equals" -> args[0] instanceof KafkaBroker && args[0].hashCode() == id;
            case "toString" -> "broker " + id;
            default -> null;
        });
    }

    private static List<MetadataResponse.PartitionMetadata> led(ExternalServer server, int id, String topic) {
        try {
            return Wire.ledPartitions(server.ports().get(id), topic);
        } catch (IOException e) {
            return List.of();
        }
    }

    private static KafkaConfig config(int id, Map<String, String> properties) {
        Map<String, Object> all = new HashMap<>(properties);
        all.putAll(Map.of("process.roles", "broker", "node.id", "" + id, "controller.listener.names", "CONTROLLER",
            "controller.quorum.voters", "3000@127.0.0.1:1", "listeners", "PLAINTEXT://127.0.0.1:0"));
        return new KafkaConfig(all, false);
    }

    /** Supports only the topic id lookup. Iterating over the controllers yields none. */
    public static Map<Integer, ControllerServer> controllers(ClusterInstance cluster) {
        return new AbstractMap<>() {
            @Override
            public Set<Entry<Integer, ControllerServer>> entrySet() {
                return Set.of();
            }

            @Override
            public Set<Integer> keySet() {
                return Set.of(3000);
            }

            @Override
            public ControllerServer get(Object id) {
                return controller(cluster);
            }
        };
    }

    private static ControllerServer controller(ClusterInstance cluster) {
        Controller topicIds = proxy(Controller.class, (name, args) -> {
            if (!name.equals("findAllTopicIds")) return null;
            try (Admin admin = cluster.admin()) {
                Map<String, Uuid> ids = admin.listTopics().listings().get().stream().collect(Collectors.toMap(TopicListing::name, TopicListing::topicId));
                return CompletableFuture.completedFuture(ids);
            }
        });
        ControllerServer server = allocate(ControllerServer.class);
        server.controller_$eq(topicIds);
        return server;
    }

    /** A socket server that only reports its port. */
    private static final class Sockets extends SocketServer {
        private int port;

        private Sockets() {
            super(null, null, null, null, null, null, null);   // never run
        }

        static Sockets of(int port) {
            Sockets sockets = allocate(Sockets.class);
            sockets.port = port;
            return sockets;
        }

        @Override
        public int boundPort(ListenerName name) {
            return port;
        }
    }

    /** An object whose constructor has not run. */
    private static <T> T allocate(Class<T> type) {
        try {
            var unsafe = sun.misc.Unsafe.class.getDeclaredField("theUnsafe");
            unsafe.setAccessible(true);
            return type.cast(((sun.misc.Unsafe) unsafe.get(null)).allocateInstance(type));
        } catch (ReflectiveOperationException e) {
            throw new AssertionError(e);
        }
    }

    private static final Object VOID = new Object();

    private interface Stub {
        Object call(String method, Object[] args) throws Exception;
    }

    private static <T> T proxy(Class<T> type, Stub stub) {
        InvocationHandler handler = (self, method, args) -> {
            Object result = stub.call(method.getName(), args);
            if (result == null) throw ExternalServer.unsupported("broker internals: " + type.getSimpleName() + "." + method.getName());
            return result == VOID ? null : result;
        };
        return type.cast(Proxy.newProxyInstance(BrokerView.class.getClassLoader(), new Class<?>[]{type}, handler));
    }
}
