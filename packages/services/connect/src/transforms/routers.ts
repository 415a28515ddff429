// The transforms that change a record's topic: RegexRouter and TimestampRouter.

import { DataError } from '@moldau/schemas/data/data-error';
import { JavaDateFormat, validateDateFormat } from '@moldau/schemas/data/java-date-format';
import { nonEmptyString, string } from '../config/config-def.ts';
import { anchored, javaPattern, javaReplace } from './java-pattern.ts';
import { defineTransform } from './transform.ts';

/** RegexRouter: rewrites the topic name with a regular expression. */
export const regexRouter = defineTransform({
  name: 'RegexRouter',
  doc: 'rewrites the topic name if a regular expression matches all of it',
  configDef: {
    regex: nonEmptyString('the regular expression'),
    replacement: string('the new topic name; $1 refers to the first group'),
  },
  check: ({ regex }) =>
    javaPattern(regex) === undefined ? ['"regex" is not a valid or supported regular expression.'] : [],
  open({ regex, replacement }) {
    const pattern = javaPattern(regex)!;
    const fullMatch = anchored(pattern);
    return (record) =>
      fullMatch.test(record.topic)
        ? { ...record, topic: javaReplace(record.topic, pattern, replacement) }
        : record;
  },
});

/** TimestampRouter: adds the record's timestamp to the topic name, for example to get one topic per day. */
export const timestampRouter = defineTransform({
  name: 'TimestampRouter',
  doc: "adds the record's timestamp to the topic name",
  configDef: {
    'topic.format': nonEmptyString('the new topic, with ${topic} and ${timestamp}', {
      default: '${topic}-${timestamp}',
    }),
    'timestamp.format': nonEmptyString('the SimpleDateFormat pattern of the timestamp', {
      default: 'yyyyMMdd',
    }),
  },
  check({ 'timestamp.format': format }) {
    const error = validateDateFormat(format);
    return error === undefined ? [] : [`"timestamp.format": ${error}.`];
  },
  open({ 'topic.format': topic, 'timestamp.format': format }) {
    const dateFormat = new JavaDateFormat(format);
    return (record) => {
      if (record.timestamp === undefined) throw new DataError('The record has no timestamp.');
      const formatted = dateFormat.format(new Date(record.timestamp));
      const newTopic = topic
        .replaceAll('${topic}', () => record.topic)
        .replaceAll('${timestamp}', () => formatted);
      return { ...record, topic: newTopic };
    };
  },
});
