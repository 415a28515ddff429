// Identifies a client's library by the software name in its ApiVersions request (KIP-511). A client can send
// any name, so the result must never grant access.
import type { ClientConnection } from './context.ts';

type ClientLibrary = 'java' | 'librdkafka' | 'franz-go' | 'sarama' | 'moldau' | 'unknown';

const LIBRARIES = new Map<string, ClientLibrary>([
  ['apache-kafka-java', 'java'],
  ['kgo', 'franz-go'],
  ['sarama', 'sarama'],
  ['moldau', 'moldau'],
]);

/** Each binding of librdkafka has its own name. */
const LIBRDKAFKA = /rdkafka|^confluent-kafka/;

export function identifyLibrary({ software }: Pick<ClientConnection, 'software'>): ClientLibrary {
  const name = software?.name ?? '';
  return LIBRARIES.get(name) ?? (LIBRDKAFKA.test(name) ? 'librdkafka' : 'unknown');
}
