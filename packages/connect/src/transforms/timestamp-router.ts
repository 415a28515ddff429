// TimestampRouter: adds the record's timestamp to the topic name, for example to get one topic per day.

import { DataError } from '../data/data-error.ts';
import { validateDateFormat, JavaDateFormat } from '../data/java-date-format.ts';
import { nonEmptyString } from '../settings/setting.ts';
import { defineTransform } from './transform.ts';

export const timestampRouter = defineTransform({
  name: 'TimestampRouter',
  doc: 'adds the record\'s timestamp to the topic name',
  configDef: {
    'topic.format': nonEmptyString('the new topic, with ${topic} and ${timestamp}', {
      default: '${topic}-${timestamp}',
    }),
    'timestamp.format': nonEmptyString('the SimpleDateFormat pattern of the timestamp', { default: 'yyyyMMdd' }),
  },
  check({ 'timestamp.format': format }) {
    const error = validateDateFormat(format);
    return error === undefined ? [] : [`"timestamp.format": ${error}.`];
  },
  open({ 'topic.format': topic, 'timestamp.format': format }) {
    const time = new JavaDateFormat(format);
    return (record) => {
      if (record.timestamp === undefined) throw new DataError('The record has no timestamp.');
      const formatted = time.format(new Date(record.timestamp));
      const newTopic = topic
        .replaceAll('${topic}', () => record.topic)
        .replaceAll('${timestamp}', () => formatted);
      return { ...record, topic: newTopic };
    };
  },
});
