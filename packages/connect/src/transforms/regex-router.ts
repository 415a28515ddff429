// The transforms that change a record's topic. RegexRouter rewrites the topic name with a regular expression.

import { anyText, text } from '../settings/setting.ts';
import { javaPattern, replaceFirst, wholeOf } from './java-pattern.ts';
import { defineTransform } from './transform.ts';

export const regexRouter = defineTransform({
  name: 'RegexRouter',
  doc: 'changes the topic where a pattern is the whole of it',
  settings: {
    regex: text('the pattern'),
    replacement: anyText('what stands in its place; $1 is its first group'),
  },
  check: ({ regex }) =>
    javaPattern(regex) === undefined ? ['"regex" is no regular expression that is known here.'] : [],
  open({ regex, replacement }) {
    const pattern = javaPattern(regex)!;
    const whole = wholeOf(pattern);
    return (record) =>
      whole.test(record.topic)
        ? { ...record, topic: replaceFirst(record.topic, pattern, replacement) }
        : record;
  },
});
