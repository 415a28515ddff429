import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.ElectionType;
import org.apache.kafka.common.IsolationLevel;
import org.apache.kafka.common.TopicCollection;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.TopicPartitionReplica;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.acl.*;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.quota.*;
import org.apache.kafka.common.resource.*;
import org.apache.kafka.common.security.auth.KafkaPrincipal;

/** The methods of Admin that need no group. Most calls name one existing and one missing resource. */
@SuppressWarnings({"deprecation", "removal"})
final class AdminCalls {
    private static final TopicPartition FULL = new TopicPartition("orders", 0);
    private static final TopicPartition EMPTY = new TopicPartition("orders", 1);
    private static final TopicPartition NO_PARTITION = new TopicPartition("orders", 9);
    private static final TopicPartition NO_TOPIC = new TopicPartition("missing", 0);
    private static final Uuid UNKNOWN_ID = new Uuid(7, 7);

    private final Session s;
    private final Admin admin;

    private AdminCalls(Session session) {
        s = session;
        admin = open(session);
    }

    static Admin open(Session session) {
        Admin admin = Admin.create(session.config("enable.metrics.push", true));
        return session.coverage.track(Admin.class, Admin.class, admin);
    }

    static void run(Session session) throws Exception {
        AdminCalls calls = new AdminCalls(session);
        calls.topics();
        calls.logDirs();
        calls.offsets();
        calls.cluster();
        calls.configs();
        calls.acls();
        calls.quotas();
        calls.credentials();
        calls.transactions();
        session.run("admin.close", calls.admin::close);
    }

    private void topics() throws Exception {
        Uuid id = s.createTopic("orders", 2, 5);
        List<NewTopic> topics = List.of(
            new NewTopic("created", 1, (short) 1).configs(Map.of("cleanup.policy", "compact")),
            new NewTopic("assigned", Map.of(0, List.of(0))),
            new NewTopic("defaults", Optional.empty(), Optional.empty()),
            new NewTopic("orders", 1, (short) 1),
            new NewTopic("bad name", 1, (short) 1),
            new NewTopic("no-partitions", 0, (short) 1),
            new NewTopic("replicated", 1, (short) 3),
            new NewTopic("bad-config", 1, (short) 1).configs(Map.of("retention.ms", "x")));
        s.call("createTopics validateOnly",
            () -> admin.createTopics(topics, new CreateTopicsOptions().validateOnly(true)).values());
        CreateTopicsResult created = admin.createTopics(topics);
        s.change("createTopics", created::values);
        s.call("createTopics details", () -> List.of(created.topicId("created"), created.config("created"),
            created.numPartitions("defaults"), created.replicationFactor("defaults")));
        s.call("listTopics", admin::listTopics);
        var withOperations = new DescribeTopicsOptions().includeAuthorizedOperations(true);
        s.call("describeTopics", () -> admin.describeTopics(List.of("orders", "missing")));
        s.call("describeTopics by name", () -> admin.describeTopics(List.of("orders"), withOperations));
        s.call("describeTopics paged", () -> admin.describeTopics(List.of("created", "missing", "orders"),
            new DescribeTopicsOptions().partitionSizeLimitPerResponse(1)));
        s.call("describeTopics by id",
            () -> admin.describeTopics(TopicCollection.ofTopicIds(List.of(id)), withOperations));
        s.call("describeTopics by unknown id",
            () -> admin.describeTopics(TopicCollection.ofTopicIds(List.of(id, UNKNOWN_ID))));
        s.change("createPartitions", () -> admin.createPartitions(Map.of(
            "created", NewPartitions.increaseTo(2), "assigned", NewPartitions.increaseTo(2, List.of(List.of(9))),
            "orders", NewPartitions.increaseTo(1), "missing", NewPartitions.increaseTo(2))).values());
        s.call("describeTopics after createPartitions", () -> admin.describeTopics(List.of("created")));
        s.change("deleteTopics", () -> admin.deleteTopics(List.of("created", "missing")));
        s.change("deleteTopics by name", () -> admin.deleteTopics(List.of("defaults"), new DeleteTopicsOptions()));
        Uuid assigned = created.topicId("assigned").get();
        s.normalizer.alias(assigned, "id of assigned");
        s.change("deleteTopics by id",
            () -> admin.deleteTopics(TopicCollection.ofTopicIds(List.of(assigned, UNKNOWN_ID))));
        s.call("listTopics after deleteTopics", admin::listTopics);

        for (ElectionType type : ElectionType.values())
            s.call("electLeaders " + type, () -> admin.electLeaders(type, Set.of(FULL, NO_TOPIC)).partitions());
        s.call("electLeaders all", () -> admin.electLeaders(ElectionType.PREFERRED, null));
        s.change("alterPartitionReassignments", () -> admin.alterPartitionReassignments(Map.of(
            FULL, Optional.of(new NewPartitionReassignment(List.of(9))),
            EMPTY, Optional.empty(),
            new TopicPartition("barrier", 0), Optional.of(new NewPartitionReassignment(List.of(0))),
            NO_TOPIC, Optional.empty())).values());
        var options = new ListPartitionReassignmentsOptions();
        s.call("listPartitionReassignments", admin::listPartitionReassignments);
        s.call("listPartitionReassignments options", () -> admin.listPartitionReassignments(options));
        s.call("listPartitionReassignments some", () -> admin.listPartitionReassignments(Set.of(FULL, NO_TOPIC)));
    }

    private void logDirs() throws Exception {
        String directory = s.setup.describeLogDirs(List.of(0)).allDescriptions().get().get(0).keySet()
            .iterator().next();
        s.normalizer.alias(directory, "log dir");
        var full = new TopicPartitionReplica("orders", 0, 0);
        var missing = new TopicPartitionReplica("missing", 0, 0);
        s.call("describeLogDirs", () -> admin.describeLogDirs(List.of(0)).allDescriptions());
        s.call("describeReplicaLogDirs", () -> admin.describeReplicaLogDirs(List.of(full, missing)).values());
        s.call("alterReplicaLogDirs", () -> admin.alterReplicaLogDirs(Map.of(
            full, directory, missing, directory, new TopicPartitionReplica("orders", 1, 0), "/nowhere")).values());
    }

    private void offsets() {
        Map<String, OffsetSpec> specs = Map.of(
            "earliest", OffsetSpec.earliest(), "latest", OffsetSpec.latest(),
            "maxTimestamp", OffsetSpec.maxTimestamp(), "earliestLocal", OffsetSpec.earliestLocal(),
            "latestTiered", OffsetSpec.latestTiered(), "earliestPendingUpload", OffsetSpec.earliestPendingUpload(),
            "timestamp", OffsetSpec.forTimestamp(Session.FIRST_TIMESTAMP + 25),
            "future", OffsetSpec.forTimestamp(Session.FIRST_TIMESTAMP + 1000));
        s.call("deleteRecords", () -> admin.deleteRecords(Map.of(
            FULL, RecordsToDelete.beforeOffset(2), EMPTY, RecordsToDelete.beforeOffset(9))));
        specs.forEach((name, spec) ->
            s.call("listOffsets " + name, () -> admin.listOffsets(Map.of(FULL, spec, EMPTY, spec))));
    }

    private void cluster() throws Exception {
        s.call("describeCluster", admin::describeCluster);
        s.call("describeCluster options", () -> admin.describeCluster(
            new DescribeClusterOptions().includeAuthorizedOperations(true).includeFencedBrokers(true)));
        s.call("describeFeatures", admin::describeFeatures);
        s.call("describeFeatures of a node", () -> admin.describeFeatures(new DescribeFeaturesOptions().nodeId(0)));
        s.change("updateFeatures", () -> admin.updateFeatures(
            Map.of("share.version", new FeatureUpdate((short) 2, FeatureUpdate.UpgradeType.UPGRADE))));
        s.call("updateFeatures unknown", () -> admin.updateFeatures(
            Map.of("no.version", new FeatureUpdate((short) 1, FeatureUpdate.UpgradeType.UPGRADE))));
        s.call("describeMetadataQuorum", admin::describeMetadataQuorum);
        s.call("addRaftVoter", () -> admin.addRaftVoter(9, UNKNOWN_ID,
            Set.of(new RaftVoterEndpoint("CONTROLLER", "127.0.0.1", 1))));
        s.call("removeRaftVoter", () -> admin.removeRaftVoter(9, UNKNOWN_ID));
        s.call("unregisterBroker", () -> admin.unregisterBroker(9));
        s.call("unregisterController", () -> admin.unregisterController(9));
        s.call("unregisterController active", () -> admin.unregisterController(0));
        s.call("admin.clientInstanceId", () -> admin.clientInstanceId(Duration.ofMillis(200)));
        s.run("admin.registerMetric", () -> admin.registerMetricForSubscription(Session.METRIC));
        s.run("admin.unregisterMetric", () -> admin.unregisterMetricFromSubscription(Session.METRIC));
        s.call("admin.metrics", () -> admin.metrics().isEmpty());
    }

    private void configs() throws Exception {
        var topic = new ConfigResource(ConfigResource.Type.TOPIC, "orders");
        var group = new ConfigResource(ConfigResource.Type.GROUP, "configured");
        var broker = new ConfigResource(ConfigResource.Type.BROKER, "0");
        var brokers = new ConfigResource(ConfigResource.Type.BROKER, "");
        var metrics = new ConfigResource(ConfigResource.Type.CLIENT_METRICS, "subscription");
        var missing = new ConfigResource(ConfigResource.Type.TOPIC, "missing");
        s.change("incrementalAlterConfigs", () -> admin.incrementalAlterConfigs(Map.of(
            topic, List.of(Session.set("retention.ms", "86400000")),
            group, List.of(Session.set("share.delivery.count.limit", "3")),
            broker, List.of(Session.set("log.cleaner.backoff.ms", "20000")),
            brokers, List.of(Session.set("max.decompressed.message.bytes", "5000000")),
            metrics, List.of(Session.set("interval.ms", "60000")),
            missing, List.of(Session.set("retention.ms", "1")))).values());
        s.call("incrementalAlterConfigs invalid", () -> admin.incrementalAlterConfigs(Map.of(
            topic, List.of(Session.set("retention.ms", "x")),
            group, List.of(Session.set("no.such", "1")),
            broker, List.of(Session.set("node.id", "1")))).values());
        s.call("describeConfigs missing", () -> admin.describeConfigs(List.of(missing)));
        var options = new DescribeConfigsOptions().includeSynonyms(true).includeDocumentation(true);
        Map.of("topic", topic, "group", group, "broker", broker, "cluster", brokers, "metrics", metrics)
            .forEach((name, resource) -> s.call("describeConfigs " + name,
                () -> admin.describeConfigs(List.of(resource), options).values().get(resource)));
        s.call("listConfigResources", admin::listConfigResources);
        s.call("listClientMetricsResources", admin::listClientMetricsResources);
        var delete = new AlterConfigOp(new ConfigEntry("interval.ms", null), AlterConfigOp.OpType.DELETE);
        s.change("incrementalAlterConfigs delete",
            () -> admin.incrementalAlterConfigs(Map.of(metrics, List.of(delete))));
    }

    private void acls() throws Exception {
        var read = new AccessControlEntry("User:al", "*", AclOperation.READ, AclPermissionType.ALLOW);
        var literal = new AclBinding(new ResourcePattern(ResourceType.TOPIC, "orders", PatternType.LITERAL), read);
        var prefixed = new AclBinding(new ResourcePattern(ResourceType.TOPIC, "or", PatternType.PREFIXED), read);
        var invalid = new AclBinding(new ResourcePattern(ResourceType.CLUSTER, "x", PatternType.LITERAL), read);
        s.change("createAcls", () -> admin.createAcls(List.of(literal, prefixed, invalid)));
        s.call("describeAcls", () -> admin.describeAcls(AclBindingFilter.ANY));
        s.call("describeAcls match", () -> admin.describeAcls(new AclBindingFilter(
            new ResourcePatternFilter(ResourceType.TOPIC, "order", PatternType.MATCH),
            AccessControlEntryFilter.ANY)));
        try (Admin user = Admin.create(s.config("sasl.jaas.config",
            "org.apache.kafka.common.security.plain.PlainLoginModule required username=\"al\" password=\"al\";"))) {
            var options = new DescribeTopicsOptions().includeAuthorizedOperations(true);
            List<Uuid> ids = s.setup.listTopics().listings().get().stream().map(TopicListing::topicId).toList();
            s.normalizer.alias(s.setup.listTopics().namesToListings().get().get("barrier").topicId(), "barrier");
            s.call("describeTopics by name as a user",
                () -> user.describeTopics(List.of("orders", "barrier"), options).topicNameValues());
            s.call("describeTopics by id as a user",
                () -> user.describeTopics(TopicCollection.ofTopicIds(ids), options).topicIdValues());
            s.call("deleteTopics by id as a user",
                () -> user.deleteTopics(TopicCollection.ofTopicIds(ids)).topicIdValues());
        }
        s.change("deleteAcls", () -> admin.deleteAcls(List.of(AclBindingFilter.ANY, invalid.toFilter())));
    }

    private void quotas() throws Exception {
        Map<String, String> defaultUser = new HashMap<>();
        defaultUser.put(ClientQuotaEntity.USER, null);
        s.change("alterClientQuotas", () -> admin.alterClientQuotas(List.of(
            quota(Map.of("user", "al", "client-id", "c"), "producer_byte_rate"),
            quota(defaultUser, "consumer_byte_rate"),
            quota(Map.of("ip", "10.0.0.1"), "connection_creation_rate"),
            quota(Map.of("user", "bo"), "no_such_quota"))).values());
        s.call("describeClientQuotas", () -> admin.describeClientQuotas(ClientQuotaFilter.all()));
        s.call("describeClientQuotas strict", () -> admin.describeClientQuotas(
            ClientQuotaFilter.containsOnly(List.of(ClientQuotaFilterComponent.ofEntityType("user")))));
    }

    private static ClientQuotaAlteration quota(Map<String, String> entity, String key) {
        var op = new ClientQuotaAlteration.Op(key, 1e9);
        return new ClientQuotaAlteration(new ClientQuotaEntity(entity), List.of(op));
    }

    private void credentials() throws Exception {
        s.change("alterUserScramCredentials", () -> admin.alterUserScramCredentials(List.of(
            new UserScramCredentialUpsertion("ed", new ScramCredentialInfo(ScramMechanism.SCRAM_SHA_256, 4096), "p"),
            new UserScramCredentialUpsertion("fay", new ScramCredentialInfo(ScramMechanism.SCRAM_SHA_512, 1), "p"),
            new UserScramCredentialDeletion("gus", ScramMechanism.SCRAM_SHA_256))).values());
        s.call("describeUserScramCredentials", admin::describeUserScramCredentials);
        var described = admin.describeUserScramCredentials(List.of("ed", "gus"));
        s.call("describeUserScramCredentials some",
            () -> List.of(described, described.description("ed"), described.description("gus")));

        CreateDelegationTokenResult created = admin.createDelegationToken();
        s.change("createDelegationToken", () -> created);
        s.change("createDelegationToken for another user", () -> admin.createDelegationToken(
            new CreateDelegationTokenOptions().owner(new KafkaPrincipal("User", "al"))
                .renewers(List.of(new KafkaPrincipal("User", "bo")))));
        byte[] hmac = created.delegationToken().get().hmac();
        s.call("describeDelegationToken", admin::describeDelegationToken);
        s.change("renewDelegationToken", () -> admin.renewDelegationToken(hmac));
        s.change("expireDelegationToken", () -> admin.expireDelegationToken(hmac));
        s.call("renewDelegationToken expired", () -> admin.renewDelegationToken(hmac));
        s.call("expireDelegationToken unknown", () -> admin.expireDelegationToken(new byte[64]));
    }

    private void transactions() throws Exception {
        var producer = new KafkaProducer<String, String>(s.config("transactional.id", "txn"));
        producer.initTransactions();
        producer.beginTransaction();
        producer.send(new ProducerRecord<>("orders", 1, Session.FIRST_TIMESTAMP, "k", "v")).get();
        s.call("describeProducers", () -> admin.describeProducers(List.of(FULL, EMPTY)));
        s.call("describeProducers unknown",
            () -> admin.describeProducers(List.of(NO_PARTITION), new DescribeProducersOptions().timeoutMs(500)));
        s.call("describeTransactions", () -> admin.describeTransactions(List.of("txn")));
        s.call("describeTransactions unknown", () -> admin.describeTransactions(List.of("missing")));
        s.call("listTransactions", admin::listTransactions);
        s.call("listTransactions filtered", () -> admin.listTransactions(
            new ListTransactionsOptions().filterStates(List.of(TransactionState.EMPTY))));
        var committed = new ListOffsetsOptions(IsolationLevel.READ_COMMITTED);
        s.call("listOffsets in a transaction", () -> admin.listOffsets(Map.of(EMPTY, OffsetSpec.latest()), committed));
        TransactionDescription open = s.setup.describeTransactions(List.of("txn")).description("txn").get();
        s.call("abortTransaction", () -> admin.abortTransaction(
            new AbortTransactionSpec(EMPTY, open.producerId(), (short) open.producerEpoch(), 0)));
        s.call("listOffsets after the abort", () -> admin.listOffsets(Map.of(EMPTY, OffsetSpec.latest()), committed));
        s.call("forceTerminateTransaction", () -> admin.forceTerminateTransaction("txn"));
        s.call("describeTransactions terminated", () -> admin.describeTransactions(List.of("txn")));
        s.run("commit of a terminated transaction", producer::commitTransaction);
        producer.close(Duration.ZERO);
        FenceProducersResult fenced = admin.fenceProducers(List.of("txn", "new"));
        s.call("fenceProducers", () -> Map.of("result", fenced, "txn", fenced.epochId("txn"),
            "new", fenced.epochId("new")));
    }
}
