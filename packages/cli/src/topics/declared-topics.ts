// Parses the topics file of `moldau topics apply`:
//
//   topics:
//     orders:
//       partitions: 12
//       replicationFactor: 3
//       configs: { retention.ms: 604800000, cleanup.policy: [compact, delete] }
//       removeOtherConfigs: true      # reset unlisted configs to their defaults
//     old-orders: { absent: true }    # delete this topic
//
// `topics` may also be a list: [{ name: orders, partitions: 12 }]. JSON works too, because it is valid YAML.
// Multiple documents (`---`) are combined.

import type { DeclaredTopic } from '@moldau/client/admin';
import { parseAllDocuments } from 'yaml';
import { usageFailure } from '../command/command-failure.ts';

const TOPIC_FIELDS = ['partitions', 'replicationFactor', 'configs', 'removeOtherConfigs', 'absent'];

/**
 * Parses the text of a topics file. `file` is the name to use in error messages.
 * @throws CommandFailure if the text is invalid
 */
export function parseDeclaredTopics(text: string, file: string): readonly DeclaredTopic[] {
  const declared: DeclaredTopic[] = [];
  const documents = parseAllDocuments(text);
  if (!Array.isArray(documents)) throw usageFailure(`${file} is empty.`);
  for (const document of documents) {
    const [parseError] = document.errors;
    if (parseError !== undefined) throw usageFailure(`${file} is not valid YAML: ${parseError.message}`);
    const content: unknown = document.toJS();
    const topics = isObject(content) ? content.topics : undefined;
    for (const [topic, value] of toTopicEntries(topics, file))
      declared.push(parseTopic(topic, value ?? {}, file));
  }
  const names = new Set<string>();
  for (const { topic } of declared) {
    if (names.has(topic)) throw usageFailure(`${file} declares topic ${topic} twice.`);
    names.add(topic);
  }
  return declared;
}

/**
 * Converts the `topics` section to [name, declaration] pairs. The section is either a map from topic name to
 * declaration, or a list of declarations that each have a `name`.
 */
function toTopicEntries(topics: unknown, file: string): readonly (readonly [string, unknown])[] {
  if (isObject(topics)) return Object.entries(topics);
  if (!Array.isArray(topics)) {
    throw usageFailure(
      `${file} has no "topics:" section.`,
      'For example: topics: { orders: { partitions: 3, configs: { retention.ms: 604800000 } } }',
    );
  }
  return topics.map((each: unknown, at) => {
    if (!isObject(each) || typeof each.name !== 'string' || each.name === '')
      throw usageFailure(`${file}: entry ${at + 1} of "topics:" has no name.`);
    const { name, ...rest } = each;
    return [name, rest] as const;
  });
}

function parseTopic(topic: string, value: unknown, file: string): DeclaredTopic {
  const location = `${file}: topic ${topic}`;
  if (!isObject(value))
    throw usageFailure(`${location} must be empty or have fields such as "partitions: 3".`);
  for (const name of Object.keys(value)) {
    if (!TOPIC_FIELDS.includes(name))
      throw usageFailure(`${location}: unknown field "${name}". Valid fields: ${TOPIC_FIELDS.join(', ')}.`);
  }
  const { partitions, replicationFactor, configs, removeOtherConfigs, absent } = value;
  return {
    topic,
    ...(partitions === undefined
      ? {}
      : { partitions: parsePositiveInteger(partitions, `${location}: partitions`) }),
    ...(replicationFactor === undefined
      ? {}
      : { replicationFactor: parsePositiveInteger(replicationFactor, `${location}: replicationFactor`) }),
    ...(configs === undefined || configs === null
      ? {}
      : { configs: parseConfigs(configs, `${location}: configs`) }),
    ...(removeOtherConfigs === undefined
      ? {}
      : { removeOtherConfigs: parseBoolean(removeOtherConfigs, `${location}: removeOtherConfigs`) }),
    ...(absent === undefined ? {} : { absent: parseBoolean(absent, `${location}: absent`) }),
  };
}

function parseConfigs(value: unknown, location: string): Record<string, string | null> {
  if (!isObject(value)) throw usageFailure(`${location} must be a map of "name: value" entries.`);
  return Object.fromEntries(
    Object.entries(value).map(([name, each]) => {
      if (Array.isArray(each)) return [name, each.map(String).join(',')];
      if (each === null) return [name, null];
      if (typeof each === 'object')
        throw usageFailure(
          `${location}: ${name} must be a single value. Write a dotted name as one key: "retention.ms: 1".`,
        );
      return [name, typeof each === 'string' ? each : JSON.stringify(each)];
    }),
  );
}

function parsePositiveInteger(value: unknown, location: string): number {
  if (typeof value === 'number' && Number.isSafeInteger(value) && value > 0) return value;
  throw usageFailure(`${location} must be a positive integer.`);
}

function parseBoolean(value: unknown, location: string): boolean {
  if (typeof value === 'boolean') return value;
  throw usageFailure(`${location} must be true or false.`);
}

function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}
