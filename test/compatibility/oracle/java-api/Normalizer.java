import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.OptionalLong;
import java.util.Set;
import java.util.SortedMap;
import java.util.TreeMap;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.common.TopicIdPartition;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.Uuid;

/**
 * Flattens a result into {@code path -> value} entries by calling every public getter, recursively.
 *
 * <p>Futures are awaited. An exception becomes its class name. Collections are compared as multisets. Values
 * that must differ between two servers are replaced by an alias or masked, see {@link #MASKED}.
 */
final class Normalizer {
    /** Getters that depend on the host, the time or a random number. Only their presence is compared. */
    private static final Set<String> MASKED = Set.of(
        "Node.port", "RaftVoterEndpoint.port", "DescribeClusterResult.clusterId",
        "LogDirDescription.totalBytes", "LogDirDescription.usableBytes",
        "MemberDescription.consumerId", "ShareMemberDescription.consumerId", "ConsumerGroupMetadata.memberId",
        "StreamsGroupMemberDescription.memberId", "StreamsGroupMemberDescription.processId",
        "ProducerState.producerId", "TransactionListing.producerId", "TransactionDescription.producerId",
        "TransactionDescription.transactionStartTimeMs",
        "TokenInformation.tokenId", "TokenInformation.issueTimestamp", "TokenInformation.expiryTimestamp",
        "TokenInformation.maxTimestamp", "DelegationToken.hmac", "DelegationToken.hmacAsBase64String",
        "RenewDelegationTokenResult.expiryTimestamp", "ExpireDelegationTokenResult.expiryTimestamp",
        "FeatureMetadata.finalizedFeaturesEpoch", "NodeApiVersions.finalizedFeaturesEpoch",
        "QuorumInfo.highWatermark", "ReplicaState.logEndOffset",
        "ReplicaState.lastFetchTimestamp", "ReplicaState.lastCaughtUpTimestamp",
        // Moldau's documentation texts are its own.
        "ConfigEntry.documentation");
    private static final Set<String> NOT_GETTERS = Set.of("hashCode", "toString", "toFilter", "next", "prev");

    private final Map<String, String> aliases = new ConcurrentHashMap<>();

    /** Prints {@code value}, such as a topic id or a path, as {@code name} from now on. */
    void alias(Object value, String name) {
        aliases.put(value.toString(), "<" + name + ">");
    }

    SortedMap<String, String> flatten(Object value) {
        SortedMap<String, String> fields = new TreeMap<>();
        add(fields, "", value);
        return fields;
    }

    private void add(Map<String, String> fields, String path, Object value) {
        value = unwrap(value);
        if (value instanceof Map<?, ?> map) {
            fields.put(path + ".size", String.valueOf(map.size()));
            map.forEach((key, element) -> add(fields, path + "[" + text(key) + "]", element));
        } else if (value instanceof Iterable<?> elements) {
            addElements(fields, path, elements);
        } else if (isLeaf(value)) {
            fields.put(path, text(value));
        } else {
            addGetters(fields, path, value);
        }
    }

    private void addElements(Map<String, String> fields, String path, Iterable<?> elements) {
        List<SortedMap<String, String>> unnamed = new ArrayList<>();
        int size = 0;
        for (Object element : elements) {
            size++;
            if (element instanceof ConfigEntry entry) add(fields, path + "[" + entry.name() + "]", entry);
            else unnamed.add(flatten(element));
        }
        fields.put(path + ".size", String.valueOf(size));
        unnamed.sort(Comparator.comparing(Object::toString));
        for (int index = 0; index < unnamed.size(); index++)
            for (var field : unnamed.get(index).entrySet())
                fields.put(path + "[" + index + "]" + field.getKey(), field.getValue());
    }

    private void addGetters(Map<String, String> fields, String path, Object value) {
        if (path.length() > 500) throw new IllegalStateException("The getters form a cycle: " + path);
        for (Method method : value.getClass().getMethods()) {
            if (method.getParameterCount() > 0 || method.getReturnType() == void.class
                || Modifier.isStatic(method.getModifiers()) || method.getDeclaringClass() == Object.class
                || method.getReturnType().isInstance(value) && method.getReturnType() != Object.class
                || NOT_GETTERS.contains(method.getName())) continue;
            Object field;
            try {
                method.setAccessible(true);
                field = unwrap(method.invoke(value));
            } catch (InvocationTargetException error) {
                field = error.getCause();
            } catch (IllegalAccessException error) {
                throw new IllegalStateException(error);
            }
            boolean isAbsent = field == null || field instanceof Throwable || "".equals(field)
                || Long.valueOf(-1).equals(field);
            boolean isMasked = MASKED.contains(value.getClass().getSimpleName() + "." + method.getName());
            add(fields, path + "." + method.getName(), isMasked && !isAbsent ? "<masked>" : field);
        }
    }

    private static Object unwrap(Object value) {
        if (value instanceof Object[] array) return List.of(array);
        if (value instanceof Optional<?> optional) return unwrap(optional.orElse(null));
        if (value instanceof OptionalInt optional) return optional.isPresent() ? optional.getAsInt() : null;
        if (value instanceof OptionalLong optional) return optional.isPresent() ? optional.getAsLong() : null;
        if (!(value instanceof Future<?> future)) return value;
        try {
            return unwrap(future.get());
        } catch (ExecutionException error) {
            return error.getCause();
        } catch (InterruptedException error) {
            throw new IllegalStateException(error);
        }
    }

    private static boolean isLeaf(Object value) {
        return value == null || value instanceof Throwable || value instanceof Enum || value instanceof Uuid
            || value instanceof TopicPartition || !value.getClass().getName().startsWith("org.apache.kafka.");
    }

    private String text(Object value) {
        if (value instanceof Throwable) return "throws " + value.getClass().getSimpleName();
        if (value instanceof TopicIdPartition key) return text(key.topicId()) + ":" + key.topicPartition();
        String text = String.valueOf(value);
        if (value instanceof Uuid && !value.equals(Uuid.ZERO_UUID)) return aliases.getOrDefault(text, "<uuid>");
        return aliases.getOrDefault(text, text);
    }
}
