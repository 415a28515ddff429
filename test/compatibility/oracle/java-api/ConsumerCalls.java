import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.regex.Pattern;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.common.GroupState;
import org.apache.kafka.common.TopicPartition;

/** The methods of KafkaConsumer, and the methods of Admin for its groups. Runs once per group protocol. */
@SuppressWarnings({"deprecation", "removal"})
final class ConsumerCalls {
    private static final Duration POLL = Duration.ofMillis(50);
    private static final int RECORDS = 5;

    private final Session s;
    private final Admin admin;
    /** The group protocol. It is also the name of the topic and of the main group. */
    private final String name;
    private final TopicPartition full;
    private final TopicPartition empty;
    private final Set<TopicPartition> both;

    private ConsumerCalls(Session session, String protocol) {
        s = session;
        admin = AdminCalls.open(session);
        name = protocol;
        full = new TopicPartition(name, 0);
        empty = new TopicPartition(name, 1);
        both = Set.of(full, empty);
    }

    static void run(Session session, String protocol) throws Exception {
        session.createTopic(protocol, 2, RECORDS);
        ConsumerCalls calls = new ConsumerCalls(session, protocol);
        calls.subscriptions();
        Consumer<String, String> member = calls.open(protocol, "group.instance.id", "instance");
        member.subscribe(List.of(protocol));
        calls.call("poll", () -> poll(member, RECORDS));
        calls.commits(member);
        calls.activeGroup(member);
        calls.run("close static member", () -> member.close(CloseOptions.timeout(Session.TIMEOUT)));
        calls.inactiveGroup();
        calls.positions();
        calls.admin.close();
    }

    private void call(String label, Callable<?> call) {
        s.call(name + ": " + label, call);
    }

    private void run(String label, Session.Action action) {
        s.run(name + ": " + label, action);
    }

    private Consumer<String, String> open(String group, Object... pairs) {
        Map<String, Object> config = s.config(pairs);
        config.putAll(Map.of("group.id", group, "group.protocol", name, "enable.auto.commit", false,
            "auto.offset.reset", "earliest", "allow.auto.create.topics", false, "fetch.max.wait.ms", 50));
        return s.coverage.track(KafkaConsumer.class, Consumer.class, new KafkaConsumer<String, String>(config));
    }

    private static List<ConsumerRecord<String, String>> poll(Consumer<String, String> consumer, int count) {
        List<ConsumerRecord<String, String>> records = new ArrayList<>();
        long deadline = System.nanoTime() + Session.TIMEOUT.toNanos();
        while (records.size() < count && System.nanoTime() < deadline) consumer.poll(POLL).forEach(records::add);
        return records;
    }

    private interface Subscribe {
        void apply(Consumer<String, String> consumer, ConsumerRebalanceListener listener);
    }

    private void subscriptions() {
        String regex = name.substring(0, 5) + ".*";
        subscription("list", (consumer, listener) -> consumer.subscribe(List.of(name), listener));
        subscription("Pattern", (consumer, listener) -> consumer.subscribe(Pattern.compile(regex)));
        subscription("Pattern listener", (consumer, listener) -> consumer.subscribe(Pattern.compile(regex), listener));
        subscription("RE2", (consumer, listener) -> consumer.subscribe(new SubscriptionPattern(regex)));
        subscription("RE2 listener",
            (consumer, listener) -> consumer.subscribe(new SubscriptionPattern(regex), listener));
        subscription("invalid RE2", (consumer, listener) -> consumer.subscribe(new SubscriptionPattern("(")));
    }

    private void subscription(String how, Subscribe subscribe) {
        List<String> events = new ArrayList<>();
        ConsumerRebalanceListener listener = new ConsumerRebalanceListener() {
            public void onPartitionsAssigned(Collection<TopicPartition> partitions) {
                for (TopicPartition partition : partitions) events.add("assigned " + partition);
            }

            public void onPartitionsRevoked(Collection<TopicPartition> partitions) {
                for (TopicPartition partition : partitions) events.add("revoked " + partition);
            }
        };
        Consumer<String, String> consumer = open(name + " " + how);
        call("subscribe " + how, () -> {
            subscribe.apply(consumer, listener);
            return Map.of("records", poll(consumer, RECORDS), "assignment", consumer.assignment(),
                "subscription", consumer.subscription());
        });
        run("unsubscribe " + how, consumer::unsubscribe);
        call("rebalance events " + how, () -> events);
        run("close " + how, consumer::close);
        // Whether the group exists at this point depends on timing only for the subscriptions that failed.
        s.normalizer.flatten(s.setup.deleteConsumerGroups(List.of(name + " " + how)));
    }

    private void commits(Consumer<String, String> member) throws Exception {
        call("groupMetadata", member::groupMetadata);
        call("committed before a commit", () -> member.committed(both));
        Session.until("the positions", () -> member.position(empty) == 0);
        run("commitSync", member::commitSync);
        run("commitSync timeout", () -> member.commitSync(Session.TIMEOUT));
        call("committed", () -> member.committed(Set.of(full), Session.TIMEOUT));
        run("commitAsync", member::commitAsync);
        call("commitAsync callback", () -> commitAsync(member, member::commitAsync));
        call("commitAsync offsets", () -> commitAsync(member,
            callback -> member.commitAsync(Map.of(full, new OffsetAndMetadata(1)), callback)));
        run("commitSync offsets", () -> member.commitSync(
            Map.of(full, new OffsetAndMetadata(2, "note"), empty, new OffsetAndMetadata(0))));
        run("commitSync long metadata",
            () -> member.commitSync(Map.of(full, new OffsetAndMetadata(3, "x".repeat(5000))), Session.TIMEOUT));
        call("committed offsets", () -> member.committed(both));
        try (var producer = new KafkaProducer<String, String>(s.config("transactional.id", name))) {
            producer.initTransactions();
            // With the topic id cached, the producer commits by id (TxnOffsetCommit v6).
            producer.partitionsFor(name);
            producer.beginTransaction();
            run("sendOffsetsToTransaction", () -> producer.sendOffsetsToTransaction(
                Map.of(full, new OffsetAndMetadata(4)), member.groupMetadata()));
            producer.commitTransaction();
        }
        call("committed in a transaction", () -> member.committed(both));
    }

    private static Object commitAsync(Consumer<String, String> member,
            java.util.function.Consumer<OffsetCommitCallback> commit) throws Exception {
        CompletableFuture<Object> result = new CompletableFuture<>();
        commit.accept((offsets, error) -> result.complete(error == null ? offsets.keySet() : error));
        Session.until("the commit callback", () -> member.poll(POLL).isEmpty() && result.isDone());
        return result;
    }

    private void activeGroup(Consumer<String, String> member) throws Exception {
        Session.until("a stable group", () -> member.poll(POLL).isEmpty() && s.setup
            .describeConsumerGroups(List.of(name)).all().get().get(name).groupState() == GroupState.STABLE);
        List<String> groups = List.of(name, "missing");
        call("describeConsumerGroups", () -> admin.describeConsumerGroups(groups));
        call("describeConsumerGroups operations", () -> admin.describeConsumerGroups(List.of(name),
            new DescribeConsumerGroupsOptions().includeAuthorizedOperations(true)).all());
        call("describeClassicGroups", () -> admin.describeClassicGroups(groups).describedGroups());
        call("describeShareGroups", () -> admin.describeShareGroups(List.of(name)));
        call("describeStreamsGroups", () -> admin.describeStreamsGroups(List.of(name)));
        call("listGroups", admin::listGroups);
        call("listConsumerGroups", admin::listConsumerGroups);
        call("listConsumerGroupOffsets", () -> admin.listConsumerGroupOffsets(name).all());
        call("listConsumerGroupOffsets some", () -> admin.listConsumerGroupOffsets(Map.of(
            name, new ListConsumerGroupOffsetsSpec().topicPartitions(List.of(full, new TopicPartition(name, 9))),
            "missing", new ListConsumerGroupOffsetsSpec())).all());
        call("alterConsumerGroupOffsets active",
            () -> admin.alterConsumerGroupOffsets(name, Map.of(full, new OffsetAndMetadata(0))));
        call("deleteConsumerGroupOffsets active", () -> admin.deleteConsumerGroupOffsets(name, Set.of(full)));
        call("deleteConsumerGroups active", () -> admin.deleteConsumerGroups(groups).deletedGroups());
        run("enforceRebalance", member::enforceRebalance);
        run("enforceRebalance reason", () -> member.enforceRebalance("test"));
    }

    private void inactiveGroup() {
        call("describeConsumerGroups absent member", () -> admin.describeConsumerGroups(List.of(name)).all());
        var present = new MemberToRemove("instance");
        var absent = new MemberToRemove("missing");
        var removed = admin.removeMembersFromConsumerGroup(name,
            new RemoveMembersFromConsumerGroupOptions(List.of(present, absent)));
        call("removeMembersFromConsumerGroup",
            () -> Map.of("present", removed.memberResult(present), "absent", removed.memberResult(absent)));
        call("describeConsumerGroups empty", () -> admin.describeConsumerGroups(List.of(name)).all());
        call("alterConsumerGroupOffsets",
            () -> admin.alterConsumerGroupOffsets(name, Map.of(full, new OffsetAndMetadata(1, "reset"))));
        call("deleteConsumerGroupOffsets", () -> admin.deleteConsumerGroupOffsets(name, Set.of(empty)));
        call("deleteConsumerGroupOffsets missing", () -> admin.deleteConsumerGroupOffsets("missing", both));
        call("listConsumerGroupOffsets changed", () -> admin.listConsumerGroupOffsets(name).all());
        call("deleteConsumerGroups", () -> admin.deleteConsumerGroups(List.of(name)));
    }

    private void positions() {
        Consumer<String, String> consumer = open("assigned");
        Duration timeout = Session.TIMEOUT;
        call("partitionsFor", () -> consumer.partitionsFor(name));
        call("partitionsFor missing", () -> consumer.partitionsFor("missing", timeout));
        call("listTopics", () -> consumer.listTopics().get(name));
        call("listTopics timeout", () -> consumer.listTopics(timeout).keySet());
        call("beginningOffsets", () -> consumer.beginningOffsets(both));
        call("beginningOffsets timeout", () -> consumer.beginningOffsets(both, timeout));
        call("endOffsets", () -> consumer.endOffsets(both));
        call("endOffsets timeout", () -> consumer.endOffsets(both, timeout));
        call("offsetsForTimes", () -> consumer.offsetsForTimes(Map.of(full, Session.FIRST_TIMESTAMP + 15, empty, 0L)));
        call("offsetsForTimes future",
            () -> consumer.offsetsForTimes(Map.of(full, Session.FIRST_TIMESTAMP + 1000), timeout));
        run("assign", () -> consumer.assign(both));
        run("seekToEnd", () -> consumer.seekToEnd(both));
        call("position at the end", () -> consumer.position(full));
        run("seekToBeginning", () -> consumer.seekToBeginning(both));
        call("position at the beginning", () -> consumer.position(full, timeout));
        run("seek", () -> consumer.seek(full, 3));
        call("poll after seek", () -> poll(consumer, 2));
        call("currentLag", () -> consumer.currentLag(full));
        run("pause", () -> consumer.pause(both));
        call("paused", consumer::paused);
        run("seek with an epoch",
            () -> consumer.seek(full, new OffsetAndMetadata(4, java.util.Optional.of(0), "")));
        run("resume", () -> consumer.resume(both));
        call("poll after resume", () -> poll(consumer, 1));
        run("seek out of range", () -> consumer.seek(full, 99));
        call("poll after the reset", () -> poll(consumer, RECORDS));
        call("clientInstanceId", () -> consumer.clientInstanceId(Duration.ofMillis(200)));
        run("registerMetric", () -> consumer.registerMetricForSubscription(Session.METRIC));
        run("unregisterMetric", () -> consumer.unregisterMetricFromSubscription(Session.METRIC));
        call("metrics", () -> consumer.metrics().isEmpty());
        run("wakeup", consumer::wakeup);
        call("poll after wakeup", () -> consumer.poll(timeout));
        run("close", () -> consumer.close(timeout));
    }
}
