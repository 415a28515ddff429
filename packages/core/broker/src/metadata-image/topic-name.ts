// Validates topic names with Kafka's rules, so that Moldau and Kafka accept the same names. The rules exist
// because topic names appear in file names, and because `.` and `_` collide in metric names.

import { SCHEDULE_TOPIC_PREFIX } from '@moldau/protocol/records/schedule';

export const MAX_NAME_LENGTH = 249;
const LEGAL_NAME = /^[a-zA-Z0-9._-]+$/;

/** Returns Kafka's error message if the name is invalid, otherwise undefined. */
export function validateTopicName(name: string): string | undefined {
  if (name === '') {
    return 'Topic name is invalid: the empty string is not allowed';
  }
  if (name === '.' || name === '..') {
    return `Topic name is invalid: '${name}' is not allowed`;
  }
  if (name.length > MAX_NAME_LENGTH) {
    return `Topic name is invalid: the length of '${name}' is longer than the max allowed length ${MAX_NAME_LENGTH}`;
  }
  if (!LEGAL_NAME.test(name)) {
    return `Topic name is invalid: '${name}' contains one or more characters other than ASCII alphanumerics, '.', '_' and '-'`;
  }
  return undefined;
}

/**
 * Returns another topic whose name differs from `name` only in `.` and `_`, or undefined if there is none.
 */
export function findCollidingTopic(name: string, topics: Iterable<string>): string | undefined {
  const unified = unifiedName(name);
  if (unified === undefined) {
    return undefined;
  }
  for (const topic of topics) {
    if (topic.length === name.length && topic !== name && unifiedName(topic) === unified) {
      return topic;
    }
  }
  return undefined;
}

/**
 * Returns the name with `.` replaced by `_`, as in metric names. Two topics collide if this function returns
 * the same string for both. Returns undefined if the name has neither character, because it then cannot
 * collide. A schedule topic does not collide either, so that no other topic can prevent its creation.
 */
export function unifiedName(name: string): string | undefined {
  return /[._]/.test(name) && !name.startsWith(SCHEDULE_TOPIC_PREFIX) ? name.replaceAll('.', '_') : undefined;
}
