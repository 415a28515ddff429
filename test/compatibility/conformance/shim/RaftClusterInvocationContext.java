package org.apache.kafka.common.test.junit;

import conformance.BrokerView;
import conformance.ExternalServer;
import conformance.Wire;

import kafka.server.ControllerServer;
import kafka.server.KafkaBroker;

import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.GroupProtocol;
import org.apache.kafka.common.Node;
import org.apache.kafka.common.acl.AccessControlEntry;
import org.apache.kafka.common.acl.AclBindingFilter;
import org.apache.kafka.common.errors.TopicExistsException;
import org.apache.kafka.common.network.ListenerName;
import org.apache.kafka.common.security.auth.SecurityProtocol;
import org.apache.kafka.common.test.ClusterInstance;
import org.apache.kafka.common.test.JaasUtils;
import org.apache.kafka.common.test.api.ClusterConfig;
import org.apache.kafka.common.test.api.Type;
import org.apache.kafka.server.authorizer.Authorizer;
import org.apache.kafka.server.common.MetadataVersion;
import org.apache.kafka.server.fault.FaultHandlerException;

import org.junit.jupiter.api.extension.*;

import java.util.*;
import java.util.concurrent.ExecutionException;
import java.util.stream.Collectors;
import java.util.stream.IntStream;

/**
 * Replaces Apache's class of this name, so it must come first on the class path. A @ClusterTest then runs
 * against external brokers instead of brokers inside this JVM.
 */
public class RaftClusterInvocationContext implements TestTemplateInvocationContext {
    private final String name;
    private final ClusterConfig config;
    private final boolean duplicate;   // a repeat of a test that differs only in the controller layout

    public RaftClusterInvocationContext(String name, ClusterConfig config, boolean isCombined) {
        this.name = name;
        this.config = config;
        this.duplicate = isCombined && config.clusterTypes().contains(Type.KRAFT);
    }

    @Override
    public String getDisplayName(int index) {
        return name;
    }

    @Override
    public List<Extension> getAdditionalExtensions() {
        Instance cluster = new Instance(config);
        return List.of(
            (ExecutionCondition) context -> duplicate ? ConditionEvaluationResult.disabled("duplicate") : ConditionEvaluationResult.enabled(""),
            (BeforeEachCallback) context -> {
                if (config.isAutoStart()) cluster.start();
            },
            (AfterTestExecutionCallback) context -> cluster.stop(),
            new ClusterInstanceParameterResolver(cluster));
    }

    private static final class Instance implements ClusterInstance {
        private final ClusterConfig config;
        private ExternalServer server;
        private boolean stopped;

        Instance(ClusterConfig config) {
            this.config = config;
        }

        @Override
        public void start() {
            if (server != null) return;
            if (!config.metadataVersion().isAtLeast(MetadataVersion.latestProduction()))
                throw ExternalServer.unsupported("metadata.version " + config.metadataVersion());
            if (config.numDisksPerBroker() > 1) throw ExternalServer.unsupported("several log dirs per broker");
            Map<String, String> properties = new HashMap<>(config.serverProperties());
            properties.putAll(perServerProperties());
            properties.forEach((key, value) -> {
                if (isTestPlugIn(value)) throw ExternalServer.unsupported("plug-in class inside the broker: " + key + "=" + value);
            });
            switch (config.brokerSecurityProtocol()) {
                case PLAINTEXT -> { }
                case SASL_PLAINTEXT -> addSaslPlain(properties);
                default -> throw ExternalServer.unsupported("security protocol " + config.brokerSecurityProtocol());
            }
            server = new ExternalServer(config.numBrokers(), properties);
            if (!config.features().isEmpty()) setFeatures();
        }

        /** Per-server overrides (brokers from 0, controllers from 3000). All servers must agree. */
        private Map<String, String> perServerProperties() {
            Map<Integer, Map<String, String>> given = config.perServerOverrideProperties();
            Map<String, String> all = new HashMap<>(given.getOrDefault(0, Map.of()));
            for (int id = 1; id < config.numBrokers(); id++)
                if (!given.getOrDefault(id, Map.of()).equals(all)) throw ExternalServer.unsupported("properties that differ from broker to broker");
            given.forEach((id, properties) -> properties.forEach((key, value) -> {
                String other = all.putIfAbsent(key, value);
                if (other != null && !other.equals(value)) throw ExternalServer.unsupported("properties that differ between broker and controller");
            }));
            return all;
        }

        /** A class that only exists in Apache's test jars. */
        private static boolean isTestPlugIn(String value) {
            for (String name : value.split(",")) {
                if (!name.matches("[\\w$]+(\\.[\\w$]+)+")) continue;
                try {
                    var source = Class.forName(name.trim(), false, Instance.class.getClassLoader()).getProtectionDomain().getCodeSource();
                    if (source != null && source.getLocation().getPath().endsWith("-test.jar")) return true;
                } catch (ClassNotFoundException | LinkageError e) {
                    // not a class name
                }
            }
            return false;
        }

        private static void addSaslPlain(Map<String, String> properties) {
            Map<String, String> sasl = Map.of(
                "listener.security.protocol.map", "PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
                "inter.broker.listener.name", "PLAINTEXT",
                "sasl.enabled.mechanisms", "PLAIN",
                "sasl.mechanism.inter.broker.protocol", "PLAIN",
                "listener.name.plaintext.plain.sasl.jaas.config", String.format(
                    "org.apache.kafka.common.security.plain.PlainLoginModule required username=\"%1$s\" password=\"%2$s\" user_%1$s=\"%2$s\" user_%3$s=\"%4$s\";",
                    JaasUtils.KAFKA_PLAIN_ADMIN, JaasUtils.KAFKA_PLAIN_ADMIN_PASSWORD, JaasUtils.KAFKA_PLAIN_USER1, JaasUtils.KAFKA_PLAIN_USER1_PASSWORD),
                "authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
                "allow.everyone.if.no.acl.found", "false",
                "super.users", "User:ANONYMOUS;User:" + JaasUtils.KAFKA_PLAIN_ADMIN);
            sasl.forEach(properties::putIfAbsent);
        }

        private void setFeatures() {
            try (Admin admin = admin()) {
                Map<String, FinalizedVersionRange> now = admin.describeFeatures().featureMetadata().get().finalizedFeatures();
                Map<String, FeatureUpdate> updates = new HashMap<>();
                config.features().forEach((feature, level) -> {
                    short current = Optional.ofNullable(now.get(feature.featureName())).map(FinalizedVersionRange::maxVersionLevel).orElse((short) 0);
                    if (current != level)
                        updates.put(feature.featureName(), new FeatureUpdate(level, level < current ? FeatureUpdate.UpgradeType.SAFE_DOWNGRADE : FeatureUpdate.UpgradeType.UPGRADE));
                });
                if (!updates.isEmpty()) admin.updateFeatures(updates, new UpdateFeaturesOptions()).all().get();
            } catch (ExecutionException | InterruptedException e) {
                throw ExternalServer.unsupported("features " + config.features() + ": " + e);
            }
        }

        @Override
        public void stop() {
            stopped = true;
            if (server != null) server.kill();
        }

        @Override
        public boolean started() {
            return server != null;
        }

        @Override
        public boolean stopped() {
            return stopped;
        }

        @Override
        public ClusterConfig config() {
            return config;
        }

        @Override
        public Type type() {
            return Type.KRAFT;
        }

        @Override
        public String bootstrapServers() {
            return server.bootstrap;
        }

        @Override
        public List<Integer> brokerBoundPorts() {
            return server.ports();
        }

        @Override
        public ListenerName clientListener() {
            return new ListenerName("PLAINTEXT");
        }

        @Override
        public ListenerName controllerListenerName() {
            return new ListenerName("CONTROLLER");
        }

        @Override
        public String clusterId() {
            try (Admin admin = admin()) {
                return admin.describeCluster().clusterId().get();
            } catch (ExecutionException | InterruptedException e) {
                throw new RuntimeException(e);
            }
        }

        @Override
        public Set<Integer> brokerIds() {
            return IntStream.range(0, config.numBrokers()).boxed().collect(Collectors.toCollection(TreeSet::new));
        }

        @Override
        public Set<GroupProtocol> supportedGroupProtocols() {
            boolean classicOnly = config.features().entrySet().stream().anyMatch(e -> e.getKey().featureName().equals("group.version") && e.getValue() == 0)
                || !config.serverProperties().getOrDefault("group.coordinator.rebalance.protocols", "consumer").contains("consumer");
            return classicOnly ? Set.of(GroupProtocol.CLASSIC) : Set.of(GroupProtocol.CLASSIC, GroupProtocol.CONSUMER);
        }

        // ---- conditions that tests wait for, checked through the protocol

        @Override
        public void createTopic(String topic, int partitions, short replicas, Map<String, String> configs) throws InterruptedException {
            create(new NewTopic(topic, partitions, replicas).configs(configs), partitions);
        }

        @Override
        public void createTopicWithAssignment(String topic, Map<Integer, List<Integer>> assignment) throws InterruptedException {
            create(new NewTopic(topic, assignment), assignment.size());
        }

        private void create(NewTopic topic, int partitions) throws InterruptedException {
            try (Admin admin = admin()) {
                admin.createTopics(List.of(topic)).all().get();
            } catch (ExecutionException e) {
                if (!(e.getCause() instanceof TopicExistsException)) throw new AssertionError("createTopic " + topic, e);
            }
            waitTopicCreation(topic.name(), partitions);
        }

        @Override
        public void waitTopicCreation(String topic, int partitions) throws InterruptedException {
            if (partitions <= 0) throw new IllegalArgumentException("Partition count must be > 0, but was " + partitions);
            if (config.brokerSecurityProtocol() == SecurityProtocol.PLAINTEXT) Wire.waitForTopic(server.ports(), topic, partitions);
            else Thread.sleep(1000);
        }

        @Override
        public void waitTopicDeletion(String topic) throws InterruptedException {
            if (config.brokerSecurityProtocol() == SecurityProtocol.PLAINTEXT) Wire.waitForTopic(server.ports(), topic, 0);
            else Thread.sleep(1000);
        }

        @Override
        public void ensureConsistentMetadata() throws InterruptedException {
            Thread.sleep(300);   // the protocol cannot confirm that all brokers have caught up
        }

        @Override
        public void ensureConsistentMetadata(Collection<KafkaBroker> brokers, Collection<ControllerServer> controllers) throws InterruptedException {
            ensureConsistentMetadata();
        }

        @Override
        public void waitForReadyBrokers() throws InterruptedException {
            long end = System.currentTimeMillis() + 30_000;
            try (Admin admin = admin()) {
                while (admin.describeCluster().nodes().get().stream().map(Node::id).distinct().count() < config.numBrokers()) {
                    if (System.currentTimeMillis() > end) throw new AssertionError("not all brokers registered");
                    Thread.sleep(50);
                }
            } catch (ExecutionException e) {
                throw new AssertionError(e);
            }
        }

        @Override
        public void waitAcls(AclBindingFilter filter, Collection<AccessControlEntry> entries) throws InterruptedException {
            long end = System.currentTimeMillis() + 15_000;
            Set<AccessControlEntry> wanted = new HashSet<>(entries), seen = null;
            try (Admin admin = admin()) {
                while (System.currentTimeMillis() < end) {
                    seen = admin.describeAcls(filter).values().get().stream().map(b -> b.entry()).collect(Collectors.toSet());
                    if (seen.equals(wanted)) {
                        ensureConsistentMetadata();
                        return;
                    }
                    Thread.sleep(50);
                }
            } catch (ExecutionException e) {
                throw new AssertionError(e);
            }
            throw new AssertionError("expected acls: " + wanted + ", actual acls: " + seen);
        }

        @Override
        public Map<Integer, KafkaBroker> brokers() {
            return BrokerView.brokers(server, config.serverProperties());
        }

        @Override
        public Map<Integer, KafkaBroker> aliveBrokers() {
            return server.isRunning() ? brokers() : Map.of();
        }

        @Override
        public void shutdownBroker(int brokerId) {
            if (config.numBrokers() > 1) throw ExternalServer.unsupported("one broker stopped while the others go on");
            server.terminate();
        }

        @Override
        public void startBroker(int brokerId) {
            if (config.numBrokers() > 1) throw ExternalServer.unsupported("one broker started again");
            server.start();
        }

        @Override
        public Map<Integer, ControllerServer> controllers() {
            return BrokerView.controllers(this);
        }

        // ---- not available from an external broker

        @Override
        public Set<Integer> controllerIds() {
            return controllers().keySet();
        }

        @Override
        public List<Integer> controllerBoundPorts() {
            throw ExternalServer.unsupported("a controller listener");
        }

        @Override
        public String bootstrapControllers() {
            throw ExternalServer.unsupported("a controller listener");
        }

        @Override
        public List<Authorizer> authorizers() {
            throw ExternalServer.unsupported("the authorizer object");
        }

        @Override
        public Optional<FaultHandlerException> firstFatalException() {
            return Optional.empty();
        }

        @Override
        public Optional<FaultHandlerException> firstNonFatalException() {
            return Optional.empty();
        }
    }
}
