import java.lang.reflect.InvocationHandler;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.lang.reflect.Proxy;
import java.util.Arrays;
import java.util.List;
import java.util.Set;
import java.util.TreeSet;
import java.util.stream.Collectors;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;

/**
 * Records the client methods that the program calls, and finds the others by reflection.
 *
 * <p>Every public instance method counts, including each overload and the methods that do not reach a broker.
 * There is no list of exemptions, so a method that a later Kafka adds fails the run.
 */
final class Coverage {
    static final List<Class<?>> CLIENTS = List.of(Admin.class, KafkaConsumer.class, KafkaShareConsumer.class);

    private final Set<String> called = new TreeSet<>();

    /** Wraps a client in a proxy that records each call as a method of {@code client}. */
    @SuppressWarnings("unchecked")
    <T> T track(Class<?> client, Class<? super T> api, T target) {
        InvocationHandler handler = (proxy, method, args) -> {
            called.add(signature(client, method));
            // A default method runs on the proxy, so the overload that it delegates to is recorded too.
            if (target.getClass().getMethod(method.getName(), method.getParameterTypes()).isDefault())
                return InvocationHandler.invokeDefault(proxy, method, args);
            try {
                return method.invoke(target, args);
            } catch (InvocationTargetException error) {
                throw error.getCause();
            }
        };
        return (T) Proxy.newProxyInstance(api.getClassLoader(), new Class<?>[] {api}, handler);
    }

    static Set<String> methods(Class<?> client) {
        return Arrays.stream(client.getMethods())
            .filter(method -> method.getDeclaringClass() != Object.class)
            .filter(method -> !Modifier.isStatic(method.getModifiers()))
            .map(method -> signature(client, method))
            .collect(Collectors.toCollection(TreeSet::new));
    }

    List<String> notCalled() {
        return CLIENTS.stream()
            .flatMap(client -> methods(client).stream())
            .filter(method -> !called.contains(method))
            .toList();
    }

    private static String signature(Class<?> client, Method method) {
        return Arrays.stream(method.getParameterTypes())
            .map(Class::getSimpleName)
            .collect(Collectors.joining(", ", client.getSimpleName() + "." + method.getName() + "(", ")"));
    }
}
