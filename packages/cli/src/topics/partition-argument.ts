import type { Admin } from '@moldau/client/admin/admin.ts';
import type { TopicPartition } from '@moldau/client';

/** Parses `orders:3`. Returns undefined for a plain topic name, which cannot contain a colon. */
export function parsePartition(text: string): TopicPartition | undefined {
  const match = /^([^:]+):(\d{1,9})$/.exec(text);
  return match === null ? undefined : { topic: match[1]!, partition: Number(match[2]) };
}

/**
 * Expands the arguments to partitions. A topic name means all its partitions. @throws KafkaError if a topic
 * does not exist
 */
export async function resolvePartitions(
  admin: Admin,
  args: readonly string[],
  call: { readonly signal: AbortSignal; readonly timeout: number },
): Promise<readonly TopicPartition[]> {
  const resolved: TopicPartition[] = [];
  const topics: string[] = [];
  for (const text of args) {
    const partition = parsePartition(text);
    if (partition === undefined) topics.push(text);
    else resolved.push(partition);
  }
  if (topics.length === 0) return resolved;
  const described = (await admin.topics.describe(topics, call)).orThrow();
  for (const { name, partitions } of described)
    resolved.push(...partitions.map(({ partition }) => ({ topic: name, partition })));
  return resolved;
}
