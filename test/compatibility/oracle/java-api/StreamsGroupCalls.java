import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.Set;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.common.GroupState;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.state.Stores;

/** The methods of Admin for streams groups. A real Kafka Streams application is the member. */
final class StreamsGroupCalls {
    private static final String GROUP = "counter";
    private static final TopicPartition INPUT = new TopicPartition("lines", 0);
    private static final int RECORDS = 3;

    static void run(Session s) throws Exception {
        s.createTopic(INPUT.topic(), 1, RECORDS);
        s.createTopic("counts", 1, 0);
        Path stateDirectory = Files.createTempDirectory("java-api-streams");
        try (Admin admin = AdminCalls.open(s)) {
            try (KafkaStreams streams = application(s, stateDirectory)) {
                streams.start();
                Session.until("the application to commit", () -> s.setup.listConsumerGroupOffsets(GROUP)
                    .partitionsToOffsetAndMetadata().get().get(INPUT).offset() == RECORDS);
                Session.until("the topology description", () -> describe(s.setup).topologyDescription().isPresent());
                activeGroup(s, admin);
            }
            Session.until("an empty streams group", () -> describe(s.setup).groupState() == GroupState.EMPTY);
            emptyGroup(s, admin);
        } finally {
            try (var files = Files.walk(stateDirectory)) {
                files.sorted(Comparator.reverseOrder()).forEach(file -> file.toFile().delete());
            }
        }
    }

    private static KafkaStreams application(Session s, Path stateDirectory) {
        StreamsBuilder builder = new StreamsBuilder();
        builder.<String, String>stream(INPUT.topic()).groupByKey()
            .count(Materialized.as(Stores.inMemoryKeyValueStore("store")))
            .toStream().mapValues(count -> count.toString()).to("counts");
        var config = s.config("application.id", GROUP, "group.protocol", "streams",
            "state.dir", stateDirectory.toString(), "commit.interval.ms", 100,
            "default.key.serde", Serdes.StringSerde.class, "default.value.serde", Serdes.StringSerde.class);
        config.keySet().removeIf(key -> key.endsWith("serializer"));
        return new KafkaStreams(builder.build(), new StreamsConfig(config));
    }

    private static StreamsGroupDescription describe(Admin admin) throws Exception {
        var options = new DescribeStreamsGroupsOptions().includeAuthorizedOperations(true)
            .includeTopologyDescription(true);
        return admin.describeStreamsGroups(List.of(GROUP), options).all().get().get(GROUP);
    }

    private static Object offsets(Admin admin) {
        return admin.listStreamsGroupOffsets(Map.of(GROUP, new ListStreamsGroupOffsetsSpec())).all();
    }

    private static void activeGroup(Session s, Admin admin) {
        List<String> groups = List.of(GROUP, "missing");
        s.call("describeStreamsGroups", () -> admin.describeStreamsGroups(groups).describedGroups());
        s.call("describeStreamsGroups topology", () -> describe(admin));
        s.call("streams: listGroups", () -> admin.listGroups(ListGroupsOptions.forStreamsGroups()));
        s.call("streams: listTopics", () -> admin.listTopics(new ListTopicsOptions().listInternal(true)).names());
        s.call("listStreamsGroupOffsets", () -> offsets(admin));
        s.call("alterStreamsGroupOffsets active",
            () -> admin.alterStreamsGroupOffsets(GROUP, Map.of(INPUT, new OffsetAndMetadata(0))));
        s.call("deleteStreamsGroupOffsets active", () -> admin.deleteStreamsGroupOffsets(GROUP, Set.of(INPUT)));
        s.call("deleteStreamsGroups active", () -> admin.deleteStreamsGroups(groups).deletedGroups());
    }

    private static void emptyGroup(Session s, Admin admin) {
        s.call("describeStreamsGroups empty", () -> describe(admin));
        s.call("alterStreamsGroupOffsets",
            () -> admin.alterStreamsGroupOffsets(GROUP, Map.of(INPUT, new OffsetAndMetadata(1))));
        s.call("listStreamsGroupOffsets altered", () -> offsets(admin));
        s.call("deleteStreamsGroupOffsets", () -> admin.deleteStreamsGroupOffsets(GROUP, Set.of(INPUT)));
        s.call("listStreamsGroupOffsets deleted", () -> offsets(admin));
        s.call("deleteStreamsGroups", () -> admin.deleteStreamsGroups(List.of(GROUP)));
    }
}
