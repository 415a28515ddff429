// The transforms that change a record's topic. RegexRouter rewrites the topic name with a regular expression.

import { string, nonEmptyString } from '../settings/setting.ts';
import { javaPattern, replaceFirst, anchored } from './java-pattern.ts';
import { defineTransform } from './transform.ts';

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
        ? { ...record, topic: replaceFirst(record.topic, pattern, replacement) }
        : record;
  },
});
