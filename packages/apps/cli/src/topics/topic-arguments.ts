// Resolves the topic and partition arguments of a command: names, patterns with * and ?, and
// `topic:partition`.

import type { Admin, TopicPartition } from '@moldau/client';
import { notFound } from '../command/command-failure.ts';

/** Returns true if the text contains * or ?. Neither character is legal in a topic name. */
export function isPattern(text: string): boolean {
  return /[*?]/.test(text);
}

/** Converts a pattern such as `orders-*` to an anchored regular expression. */
export function globToRegExp(text: string): RegExp {
  const source = text
    .replace(/[.+^${}()|[\]\\]/g, '\\$&')
    .replaceAll('*', '.*')
    .replaceAll('?', '.');
  return new RegExp(`^${source}$`, 'u');
}

/**
 * Returns the arguments that are plain topic names, plus the topics that match the pattern arguments.
 * Internal topics match only patterns that start with `__`.
 * @throws CommandFailure if a pattern matches nothing
 */
export async function resolveTopics(
  admin: Admin,
  args: readonly string[],
  call: { readonly signal: AbortSignal; readonly timeout: number },
): Promise<readonly string[]> {
  if (!args.some(isPattern)) return [...new Set(args)];
  const all = await admin.topics.list({ ...call, internal: true });
  const resolved = new Set<string>();
  for (const text of args) {
    if (!isPattern(text)) {
      resolved.add(text);
      continue;
    }
    const pattern = globToRegExp(text);
    const found = all.filter(
      ({ name, internal }) => pattern.test(name) && (!internal || text.startsWith('__')),
    );
    if (found.length === 0)
      throw notFound(`No topic matches ${text}.`, '"moldau topics list" lists the topics.');
    for (const { name } of found) resolved.add(name);
  }
  return [...resolved];
}

/**
 * Returns the topics in `names` that exist, so that a confirmation prompt lists only those.
 * @throws CommandFailure if none exists
 */
export async function filterExistingTopics(
  admin: Admin,
  names: readonly string[],
  call: { readonly signal: AbortSignal; readonly timeout: number },
): Promise<readonly string[]> {
  const all = new Set((await admin.topics.list({ ...call, internal: true })).map(({ name }) => name));
  const existing = names.filter((name) => all.has(name));
  if (existing.length === 0)
    throw notFound(`There is no topic ${names.join(', ')}.`, '"moldau topics list" lists the topics.');
  return existing;
}

/**
 * Parses a `topic:partition` argument such as `orders:3`. Returns undefined for any other text, such as a
 * plain topic name.
 */
export function parsePartition(text: string): TopicPartition | undefined {
  const match = /^([^:]+):(\d{1,9})$/.exec(text);
  return match === null ? undefined : { topic: match[1]!, partition: Number(match[2]) };
}

/**
 * Expands `topic` and `topic:partition` arguments to partitions. A topic name stands for all partitions of
 * that topic.
 * @throws KafkaError if a topic that is given without a partition does not exist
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
