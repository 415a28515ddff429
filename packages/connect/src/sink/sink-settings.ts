// The configs that every sink has, with Kafka Connect's names.

import type { GivenSettings } from '../settings/check-settings.ts';
import { choice, flag, list, optional, text, whole, type SettingsOf } from '../settings/setting.ts';
import { TRANSFORM_SETTINGS } from '../transforms/plan-transforms.ts';

export const SINK_SETTINGS = {
  'connector.class': text('the name of the connector, or the path of a plugin module'),
  topics: optional(list('the topics to consume')),
  'topics.regex': optional(text('instead of topics: a regular expression that must match the entire topic name')),
  'tasks.max': whole('the number of consumer group members to run in this process', { default: 1, min: 1, max: 100 }),
  'group.id': optional(text('the consumer group. Default: connect- followed by the connector name')),
  'auto.offset.reset': choice('where to start if the group has no committed offset', ['earliest', 'latest'], { default: 'earliest' }),
  'key.converter': text('the converter for record keys', { default: 'string' }),
  'value.converter': text('the converter for record values', { default: 'json' }),
  ...TRANSFORM_SETTINGS,
  'errors.tolerance': choice(
    'whether a rejected record fails the connector (none) or is skipped (all)',
    ['none', 'all'],
    { default: 'none' },
  ),
  'errors.deadletterqueue.topic.name': optional(text('the dead-letter topic for skipped records; requires errors.tolerance=all')),
  'errors.deadletterqueue.topic.replication.factor': whole(
    'the replication factor for creating the dead-letter topic if it is missing; -1 uses the broker\'s default',
    { default: -1, min: -1, max: 32_767 },
  ),
  'errors.deadletterqueue.context.headers.enable': flag('whether dead letters have headers that describe the error', {
    default: true,
  }),
  'errors.retry.timeout': whole('how long to retry a failing destination, in ms; -1 retries indefinitely', {
    default: -1,
    min: -1,
  }),
  'errors.retry.delay.max.ms': whole('the maximum backoff between retries', { default: 60_000, min: 1 }),
  'offset.flush.interval.ms': whole('how often offsets are committed', { default: 5000, min: 1 }),
  'max.in.flight.requests': whole('the maximum number of partitions that are written concurrently', { default: 5, min: 1 }),
  'buffer.memory': whole('the maximum number of bytes to fetch ahead', { default: 33_554_432, min: 1024 }),
};

export type SinkSettings = SettingsOf<typeof SINK_SETTINGS>;

/** Maps Kafka Connect's consumer overrides to the equivalent sink configs. */
const OTHER_NAMES: Readonly<Record<string, string>> = {
  'consumer.override.group.id': 'group.id',
  'consumer.override.auto.offset.reset': 'auto.offset.reset',
};

export function withOwnNames(given: GivenSettings): GivenSettings {
  return Object.fromEntries(Object.entries(given).map(([name, value]) => [OTHER_NAMES[name] ?? name, value]));
}

/** Validates combinations of the common sink configs. */
export function sinkProblems(settings: SinkSettings): readonly string[] {
  const { topics, 'topics.regex': pattern, 'errors.deadletterqueue.topic.name': letters } = settings;
  const problems: string[] = [];
  if ((topics === undefined) === (pattern === undefined))
    problems.push('Set exactly one of "topics" and "topics.regex".');
  if (pattern !== undefined && !isPattern(pattern)) problems.push('"topics.regex" is not a valid regular expression.');
  if (letters !== undefined && settings['errors.tolerance'] === 'none')
    problems.push(
      '"errors.deadletterqueue.topic.name" requires errors.tolerance=all. Otherwise the first ' + 'rejected record fails the connector.',
    );
  const matches = (name: string): boolean =>
    pattern !== undefined && isPattern(pattern) && new RegExp(`^(?:${pattern})$`, 'u').test(name);
  if (letters !== undefined && (topics?.includes(letters) === true || matches(letters)))
    problems.push(
      '"errors.deadletterqueue.topic.name" is one of "topics" or matches "topics.regex", so the ' + 'connector would consume its own dead letters.',
    );
  return problems;
}

function isPattern(pattern: string): boolean {
  try {
    return new RegExp(pattern, 'u') instanceof RegExp;
  } catch {
    return false;
  }
}
