import { openCluster } from './cluster/open-cluster.ts';
import { Kafka, type ConnectOptions } from './kafka.ts';

/**
 * Creates a client for one cluster. Its producers, consumers and admin client share connections and metadata.
 *
 * Connections are opened lazily. The first call that needs a broker keeps trying to connect until its own
 * timeout expires, so the broker may start after the application.
 *     await using kafka = connect({ brokers: ['localhost:9092'], clientId: 'shop' });
 *
 * @throws KafkaError INVALID_ARGUMENT if an option is invalid
 */
export function connect(options: ConnectOptions): Kafka {
  // Aborting the signal closes the client gracefully, like `close()`.
  const { signal, ...rest } = options;
  const kafka = new Kafka(openCluster(rest));
  if (signal !== undefined) kafka.closeWith(signal);
  return kafka;
}
