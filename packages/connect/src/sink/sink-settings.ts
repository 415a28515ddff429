// The configs that every sink has, with Kafka Connect's names.

import type { GivenSettings } from '../settings/check-settings.ts';
import { choice, flag, list, optional, text, whole, type SettingsOf } from '../settings/setting.ts';
import { TRANSFORM_SETTINGS } from '../transforms/plan-transforms.ts';

export const SINK_SETTINGS = {
  'connector.class': text('which connector it is, or the path of a module that has one'),
  topics: optional(list('the topics to read')),
  'topics.regex': optional(text('or a pattern that their whole names have to match')),
  'tasks.max': whole('members of the consumer group in this process', { default: 1, min: 1, max: 100 }),
  'group.id': optional(text('the consumer group; without it connect- and the name of the connector')),
  'auto.offset.reset': choice('where a new group begins', ['earliest', 'latest'], { default: 'earliest' }),
  'key.converter': text('what keys are: a converter', { default: 'string' }),
  'value.converter': text('what values are: a converter', { default: 'json' }),
  ...TRANSFORM_SETTINGS,
  'errors.tolerance': choice(
    'what a record does that the target will never take: end the connector, or be passed over',
    ['none', 'all'],
    { default: 'none' },
  ),
  'errors.deadletterqueue.topic.name': optional(text('where such records go, with errors.tolerance=all')),
  'errors.deadletterqueue.topic.replication.factor': whole(
    "the replication factor with which that topic is created if it is missing; -1: the broker's default",
    { default: -1, min: -1, max: 32_767 },
  ),
  'errors.deadletterqueue.context.headers.enable': flag('whether they say why, in headers', {
    default: true,
  }),
  'errors.retry.timeout': whole('ms for which a target that fails is tried again; -1: for ever', {
    default: -1,
    min: -1,
  }),
  'errors.retry.delay.max.ms': whole('the longest pause between two tries', { default: 60_000, min: 1 }),
  'offset.flush.interval.ms': whole('how often offsets are committed', { default: 5000, min: 1 }),
  'max.in.flight.requests': whole('partitions that are written at the same time', { default: 5, min: 1 }),
  'buffer.memory': whole('bytes that are read ahead', { default: 33_554_432, min: 1024 }),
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
    problems.push('either "topics" or "topics.regex" says what is read: give one of them.');
  if (pattern !== undefined && !isPattern(pattern)) problems.push('"topics.regex" is no regular expression.');
  if (letters !== undefined && settings['errors.tolerance'] === 'none')
    problems.push(
      '"errors.deadletterqueue.topic.name" needs "errors.tolerance": all. Without it the first bad record ends the connector.',
    );
  const matches = (name: string): boolean =>
    pattern !== undefined && isPattern(pattern) && new RegExp(`^(?:${pattern})$`, 'u').test(name);
  if (letters !== undefined && (topics?.includes(letters) === true || matches(letters)))
    problems.push(
      '"errors.deadletterqueue.topic.name" is one of "topics" or matches "topics.regex": the connector would read its own dead letters.',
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
