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

import type { DeclaredTopic } from '@moldau/client/admin/topics/topic-plan.ts';
import { parseAllDocuments } from 'yaml';
import { usageFailure } from '../command/command-failure.ts';

const KNOWN = ['partitions', 'replicationFactor', 'configs', 'removeOtherConfigs', 'absent'];

/** @throws CommandFailure that names the invalid field */
export function parseDeclaredTopics(text: string, file: string): readonly DeclaredTopic[] {
  const declared: DeclaredTopic[] = [];
  const documents = parseAllDocuments(text);
  if (!Array.isArray(documents)) throw usageFailure(`${file} is empty.`);
  for (const document of documents) {
    const [problem] = document.errors;
    if (problem !== undefined) throw usageFailure(`${file} is not valid YAML: ${problem.message}`);
    const content: unknown = document.toJS();
    const topics = isObject(content) ? content.topics : undefined;
    for (const [topic, value] of entriesOf(topics, file))
      declared.push(declaredTopic(topic, value ?? {}, file));
  }
  const names = new Set<string>();
  for (const { topic } of declared) {
    if (names.has(topic)) throw usageFailure(`${file} declares topic ${topic} twice.`);
    names.add(topic);
  }
  return declared;
}

/** Accepts a map from topic name to declaration, or a list of declarations with a `name`. */
function entriesOf(topics: unknown, file: string): readonly (readonly [string, unknown])[] {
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

function declaredTopic(topic: string, value: unknown, file: string): DeclaredTopic {
  const at = `${file}: topic ${topic}`;
  if (!isObject(value)) throw usageFailure(`${at} must be empty or have fields such as "partitions: 3".`);
  for (const name of Object.keys(value)) {
    if (!KNOWN.includes(name))
      throw usageFailure(`${at}: unknown field "${name}". Valid fields: ${KNOWN.join(', ')}.`);
  }
  const { partitions, replicationFactor, configs, removeOtherConfigs, absent } = value;
  return {
    topic,
    ...(partitions === undefined ? {} : { partitions: positive(partitions, `${at}: partitions`) }),
    ...(replicationFactor === undefined
      ? {}
      : { replicationFactor: positive(replicationFactor, `${at}: replicationFactor`) }),
    ...(configs === undefined || configs === null ? {} : { configs: settings(configs, `${at}: configs`) }),
    ...(removeOtherConfigs === undefined
      ? {}
      : { removeOtherConfigs: flag(removeOtherConfigs, `${at}: removeOtherConfigs`) }),
    ...(absent === undefined ? {} : { absent: flag(absent, `${at}: absent`) }),
  };
}

function settings(value: unknown, at: string): Record<string, string | null> {
  if (!isObject(value)) throw usageFailure(`${at} must be a map of "name: value" entries.`);
  return Object.fromEntries(
    Object.entries(value).map(([name, each]) => {
      if (Array.isArray(each)) return [name, each.map(String).join(',')];
      if (each === null) return [name, null];
      if (typeof each === 'object')
        throw usageFailure(
          `${at}: ${name} must be a single value. Write a dotted name as one key: "retention.ms: 1".`,
        );
      return [name, typeof each === 'string' ? each : JSON.stringify(each)];
    }),
  );
}

function positive(value: unknown, at: string): number {
  if (typeof value === 'number' && Number.isSafeInteger(value) && value > 0) return value;
  throw usageFailure(`${at} must be a positive integer.`);
}

function flag(value: unknown, at: string): boolean {
  if (typeof value === 'boolean') return value;
  throw usageFailure(`${at} must be true or false.`);
}

function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}
