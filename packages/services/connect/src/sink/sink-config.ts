// The configs that every sink has, with Kafka Connect's names.

import { BUILT_IN_CONNECT } from '@moldau/protocol';
import { SINKS_TOPIC } from '@moldau/protocol/records/sink-list';
import { RESTORED_PREFIX } from '@moldau/protocol/reserved-names';
import type { RawConfig } from '../config/parse-config.ts';
import {
  oneOf,
  boolean,
  list,
  optional,
  nonEmptyString,
  integer,
  type ParsedConfig,
} from '../config/config-def.ts';
import { DEFAULT_DEAD_LETTER_TOPICS, defaultDeadLetterTopic } from '../runtime/dead-letter-topic.ts';
import { TRANSFORM_CONFIG_DEF } from '../transforms/transform-chain.ts';

export const SINK_CONFIG_DEF = {
  'connector.class': nonEmptyString('the connector type, such as postgres, or the path of a plugin module'),
  topics: optional(list('the topics to consume')),
  'topics.regex': optional(
    nonEmptyString('instead of topics: a regular expression that must match the entire topic name'),
  ),
  'tasks.max': integer('the number of consumer group members to run in this process', {
    default: 1,
    min: 1,
    max: 100,
  }),
  'group.id': optional(
    nonEmptyString('the consumer group. Default: connect- followed by the connector name'),
  ),
  'auto.offset.reset': oneOf('where to start if the group has no committed offset', ['earliest', 'latest'], {
    default: 'earliest',
  }),
  'key.converter': nonEmptyString('the converter for record keys', { default: 'string' }),
  'value.converter': nonEmptyString(
    "the converter for record values. If it is not set, the topic's schema applies",
    { default: 'json' },
  ),
  ...TRANSFORM_CONFIG_DEF,
  'errors.tolerance': optional(
    oneOf(
      'whether a rejected record fails the connector (`none`) or is skipped (`all`). By default, a sink for ' +
        'events skips it unless all records are rejected. A replica sets its table aside, and a Kafka Connect class name skips nothing',
      ['none', 'all'],
    ),
  ),
  'errors.deadletterqueue.topic.name': optional(
    nonEmptyString(
      'the dead-letter topic for skipped records. Default of a sink for events: dlq.connect- followed by the connector name',
    ),
  ),
  'errors.deadletterqueue.topic.replication.factor': integer(
    "the replication factor for creating the dead-letter topic if it is missing; -1 uses the broker's default",
    { default: -1, min: -1, max: 32_767 },
  ),
  'errors.deadletterqueue.context.headers.enable': boolean(
    'whether dead letters have headers that describe the error',
    {
      default: true,
    },
  ),
  'errors.retry.timeout': integer('how long to retry a failing destination, in ms; -1 retries indefinitely', {
    default: -1,
    min: -1,
  }),
  'errors.retry.delay.max.ms': integer('the maximum backoff between retries', { default: 60_000, min: 1 }),
  'offset.flush.interval.ms': integer('how often offsets are committed', { default: 5000, min: 1 }),
  'max.in.flight.requests': integer('the maximum number of partitions that are written concurrently', {
    default: 5,
    min: 1,
  }),
  'buffer.memory': integer('the maximum number of bytes to fetch ahead', { default: 33_554_432, min: 1024 }),
};

export type SinkConfig = ParsedConfig<typeof SINK_CONFIG_DEF>;

/** Maps Kafka Connect's consumer overrides to the equivalent sink configs. */
const CONFIG_ALIASES: Readonly<Record<string, string>> = {
  'consumer.override.group.id': 'group.id',
  'consumer.override.auto.offset.reset': 'auto.offset.reset',
};

export function resolveConfigAliases(raw: RawConfig): RawConfig {
  return Object.fromEntries(
    Object.entries(raw).map(([name, value]) => [CONFIG_ALIASES[name] ?? name, value]),
  );
}

/** Returns the id of a sink's consumer group, given the value of its `group.id` config. */
export const sinkGroupId = (connector: string, configured: string | undefined): string =>
  configured || `connect-${connector}`;

/** Applies the defaults of a sink for events, which sets a rejected record aside as a dead letter. */
export function withEventDefaults(config: SinkConfig, connector: string): SinkConfig {
  if (config['errors.tolerance'] === 'none') return config;
  const topic = config['errors.deadletterqueue.topic.name'] ?? defaultDeadLetterTopic(connector);
  return { ...config, 'errors.tolerance': 'all', 'errors.deadletterqueue.topic.name': topic };
}

/** Validates combinations of the common sink configs. */
export function validateSinkConfig(config: SinkConfig): readonly string[] {
  const { topics, 'topics.regex': pattern, 'errors.deadletterqueue.topic.name': deadLetterTopic } = config;
  const errors: string[] = [];
  if ((topics === undefined) === (pattern === undefined))
    errors.push('Set exactly one of "topics" and "topics.regex".');
  if (pattern !== undefined && !isValidRegex(pattern))
    errors.push('"topics.regex" is not a valid regular expression.');
  if (deadLetterTopic !== undefined && config['errors.tolerance'] !== 'all')
    errors.push(
      '"errors.deadletterqueue.topic.name" requires errors.tolerance=all. Otherwise the first ' +
        'rejected record fails the connector.',
    );
  if (deadLetterTopic !== undefined && consumesTopic(config, deadLetterTopic))
    errors.push(
      '"errors.deadletterqueue.topic.name" is one of "topics" or matches "topics.regex", so the ' +
        'connector would consume its own dead letters.',
    );
  return errors;
}

/** A replica asks about each of its source's topics for each commit. */
let lastCompiled: { readonly pattern: string; readonly regex: RegExp | undefined } | undefined;

/** Returns true if the topic is one of `topics` or matches `topics.regex`. */
export function consumesTopic(
  { topics, 'topics.regex': pattern }: Pick<SinkConfig, 'topics' | 'topics.regex'>,
  topic: string,
): boolean {
  if (topics?.includes(topic) === true) return true;
  if (pattern === undefined) return false;
  if (lastCompiled?.pattern !== pattern)
    lastCompiled = { pattern, regex: isValidRegex(pattern) ? compileTopicsRegex(pattern) : undefined };
  return lastCompiled.regex?.test(topic) === true;
}

/**
 * Excludes the built-in worker's configs, so that `.*` does not copy their passwords to a destination. Also
 * excludes the default dead-letter topics, between which two such sinks would pass a bad record forever,
 * and the topics that are restored from an archive, whose records the sinks have had before.
 * The list of sinks is excluded because a sink's progress changes it.
 */
export function compileTopicsRegex(pattern: string): RegExp {
  return new RegExp(
    `^(?!${BUILT_IN_CONNECT.configTopic}$|${SINKS_TOPIC}$|${DEFAULT_DEAD_LETTER_TOPICS}$|${RESTORED_PREFIX.replace('.', '[.]')})(?:${pattern})$`,
    'u',
  );
}

function isValidRegex(pattern: string): boolean {
  try {
    return new RegExp(pattern, 'u') instanceof RegExp;
  } catch {
    return false;
  }
}
