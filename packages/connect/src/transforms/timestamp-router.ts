// TimestampRouter: adds the record's timestamp to the topic name, for example to get one topic per day.

import { DataError } from '../data/data-error.ts';
import { dateFormatProblem, JavaDateFormat } from '../data/java-date-format.ts';
import { text } from '../settings/setting.ts';
import { defineTransform } from './transform.ts';

export const timestampRouter = defineTransform({
  name: 'TimestampRouter',
  doc: 'adds the record\'s timestamp to the topic name',
  settings: {
    'topic.format': text('the new topic, with ${topic} and ${timestamp}', {
      default: '${topic}-${timestamp}',
    }),
    'timestamp.format': text('the SimpleDateFormat pattern of the timestamp', { default: 'yyyyMMdd' }),
  },
  check({ 'timestamp.format': format }) {
    const problem = dateFormatProblem(format);
    return problem === undefined ? [] : [`"timestamp.format": ${problem}.`];
  },
  open({ 'topic.format': topic, 'timestamp.format': format }) {
    const time = new JavaDateFormat(format);
    return (record) => {
      if (record.timestamp === undefined) throw new DataError('The record has no timestamp.');
      const written = time.format(new Date(record.timestamp));
      const named = topic
        .replaceAll('${topic}', () => record.topic)
        .replaceAll('${timestamp}', () => written);
      return { ...record, topic: named };
    };
  },
});
