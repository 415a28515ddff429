import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CopyOnWriteArrayList;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.common.GroupState;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;

/** The methods of KafkaShareConsumer, and the methods of Admin for share groups. */
final class ShareConsumerCalls {
    /** The name of the group and of the topic. */
    private static final String NAME = "jobs";
    private static final TopicPartition PARTITION = new TopicPartition(NAME, 0);
    private static final Duration POLL = Duration.ofMillis(50);

    static void run(Session s) throws Exception {
        s.createTopic(NAME, 1, 4);
        s.setup.incrementalAlterConfigs(Map.of(new ConfigResource(ConfigResource.Type.GROUP, NAME),
            List.of(Session.set("share.auto.offset.reset", "earliest")))).all().get();
        s.awaitMetadata();
        try (Admin admin = AdminCalls.open(s)) {
            ShareConsumer<String, String> consumer = open(s, "explicit");
            acknowledge(s, consumer);
            activeGroup(s, admin);
            localMethods(s, consumer);
            s.run("share: unsubscribe", consumer::unsubscribe);
            s.run("share: close timeout", () -> consumer.close(Session.TIMEOUT));
            emptyGroup(s, admin);
        }
    }

    private static ShareConsumer<String, String> open(Session s, String mode) {
        var config = s.config("group.id", NAME, "share.acknowledgement.mode", mode, "fetch.max.wait.ms", 50);
        return s.coverage.track(KafkaShareConsumer.class, ShareConsumer.class,
            new KafkaShareConsumer<String, String>(config));
    }

    /** The records of the next poll that returns any. */
    private static List<ConsumerRecord<String, String>> poll(ShareConsumer<String, String> consumer) {
        List<ConsumerRecord<String, String>> records = new ArrayList<>();
        long deadline = System.nanoTime() + Session.TIMEOUT.toNanos();
        while (records.isEmpty() && System.nanoTime() < deadline) consumer.poll(POLL).forEach(records::add);
        return records;
    }

    private static void acknowledge(Session s, ShareConsumer<String, String> consumer) throws Exception {
        List<Object> callbacks = new CopyOnWriteArrayList<>();
        s.run("share: setAcknowledgementCommitCallback", () -> consumer.setAcknowledgementCommitCallback(
            (offsets, error) -> callbacks.add(error == null ? offsets : error)));
        s.run("share: subscribe", () -> consumer.subscribe(List.of(NAME)));
        s.call("share: subscription", consumer::subscription);
        var first = poll(consumer);
        s.call("share: poll", () -> first);
        s.call("share: acquisitionLockTimeoutMs", consumer::acquisitionLockTimeoutMs);
        s.run("share: accept", () -> consumer.acknowledge(first.get(0)));
        s.run("share: reject", () -> consumer.acknowledge(first.get(1), AcknowledgeType.REJECT));
        s.run("share: release", () -> consumer.acknowledge(first.get(2), AcknowledgeType.RELEASE));
        s.run("share: accept another", () -> consumer.acknowledge(first.get(3), AcknowledgeType.ACCEPT));
        s.run("share: acknowledge by offset", () -> consumer.acknowledge(NAME, 0, 99, AcknowledgeType.ACCEPT));
        s.call("share: commitSync", consumer::commitSync);
        var released = poll(consumer);
        s.call("share: poll the released record", () -> released);
        s.run("share: renew", () -> consumer.acknowledge(released.get(0), AcknowledgeType.RENEW));
        s.call("share: commitSync timeout", () -> consumer.commitSync(Session.TIMEOUT));
        var renewed = poll(consumer);
        s.call("share: poll the renewed record", () -> renewed);
        s.run("share: accept the renewed record", () -> consumer.acknowledge(renewed.get(0)));
        s.run("share: commitAsync", consumer::commitAsync);
        Session.until("the acknowledgements", () -> consumer.poll(POLL).isEmpty() && callbacks.size() >= 3);
        s.call("share: callbacks", () -> callbacks);
    }

    private static void activeGroup(Session s, Admin admin) {
        List<String> groups = List.of(NAME, "missing");
        s.call("describeShareGroups", () -> admin.describeShareGroups(groups).describedGroups());
        s.call("describeShareGroups operations", () -> admin.describeShareGroups(List.of(NAME),
            new DescribeShareGroupsOptions().includeAuthorizedOperations(true)).all());
        s.call("share: describeConsumerGroups", () -> admin.describeConsumerGroups(List.of(NAME)));
        s.call("share: listGroups", () -> admin.listGroups(ListGroupsOptions.forShareGroups()));
        s.call("listShareGroupOffsets", () -> offsets(admin));
        s.call("listShareGroupOffsets some", () -> admin.listShareGroupOffsets(Map.of(NAME,
            new ListShareGroupOffsetsSpec().topicPartitions(
                List.of(PARTITION, new TopicPartition("orders", 0), new TopicPartition("missing", 0))))));
        s.call("listShareGroupOffsets missing",
            () -> admin.listShareGroupOffsets(Map.of("missing", new ListShareGroupOffsetsSpec())));
        s.call("alterShareGroupOffsets active", () -> admin.alterShareGroupOffsets(NAME, Map.of(PARTITION, 0L)));
        s.call("deleteShareGroupOffsets active", () -> admin.deleteShareGroupOffsets(NAME, Set.of(NAME)));
        s.call("deleteShareGroups active", () -> admin.deleteShareGroups(groups).deletedGroups());
    }

    private static Object offsets(Admin admin) {
        return admin.listShareGroupOffsets(Map.of(NAME, new ListShareGroupOffsetsSpec()));
    }

    private static void localMethods(Session s, ShareConsumer<String, String> consumer) {
        s.call("share: clientInstanceId", () -> consumer.clientInstanceId(Duration.ofMillis(200)));
        s.run("share: registerMetric", () -> consumer.registerMetricForSubscription(Session.METRIC));
        s.run("share: unregisterMetric", () -> consumer.unregisterMetricFromSubscription(Session.METRIC));
        s.call("share: metrics", () -> consumer.metrics().isEmpty());
        s.run("share: wakeup", consumer::wakeup);
        s.call("share: poll after wakeup", () -> consumer.poll(Session.TIMEOUT));
    }

    private static void emptyGroup(Session s, Admin admin) throws Exception {
        awaitEmpty(s);
        s.call("describeShareGroups empty", () -> admin.describeShareGroups(List.of(NAME)).all());
        TopicPartition missing = new TopicPartition("missing", 0);
        var altered = admin.alterShareGroupOffsets(NAME, Map.of(PARTITION, 3L, missing, 0L));
        s.call("alterShareGroupOffsets", () -> Map.of(
            "known", altered.partitionResult(PARTITION), "missing", altered.partitionResult(missing)));
        s.call("listShareGroupOffsets altered", () -> offsets(admin));
        ShareConsumer<String, String> consumer = open(s, "implicit");
        consumer.subscribe(List.of(NAME));
        s.call("share: poll after alterShareGroupOffsets", () -> poll(consumer));
        s.call("share: commitSync implicit", consumer::commitSync);
        s.run("share: close", consumer::close);
        awaitEmpty(s);
        var deleted = admin.deleteShareGroupOffsets(NAME, Set.of(NAME, "orders", "missing"));
        s.call("deleteShareGroupOffsets", () -> Map.of("known", deleted.topicResult(NAME),
            "unread", deleted.topicResult("orders"), "missing", deleted.topicResult("missing")));
        s.call("listShareGroupOffsets deleted", () -> offsets(admin));
        s.call("deleteShareGroups", () -> admin.deleteShareGroups(List.of(NAME)));
    }

    private static void awaitEmpty(Session s) throws Exception {
        Session.until("an empty share group",
            () -> s.setup.describeShareGroups(List.of(NAME)).all().get().get(NAME).groupState() == GroupState.EMPTY);
    }
}
