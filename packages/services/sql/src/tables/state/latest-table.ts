// `latest(topic)`: the latest record of each key, unless that is a tombstone.
//
// Invariant: bounds apply only after the latest records are chosen, so they never reveal an earlier value.

import { REDRIVE_FOR_HEADER } from '@moldau/protocol/records/dead-letter';
import type { Problem } from '../../columns/notice-log.ts';
import { reportRedriven } from '../read-records.ts';
import type { TopicDecoder } from '../topic-decoder.ts';
import type { Table, TableContext, TableReference } from '../table.ts';
import { openTopicTable } from '../topic-table.ts';
import { KeyIndex } from './key-index.ts';
import { identifyKey, type Selection, StateTopic, toKeyVersion } from './state-topic.ts';

const NO_KEY: Problem = {
  kind: 'misfit',
  summary: 'had no key',
  remedy: 'Query the topic itself to see them.',
};

export async function openLatestTable(reference: TableReference, context: TableContext): Promise<Table> {
  const topic = new StateTopic(reference.arguments[0] ?? '', context);
  let selection: Promise<Selection> | undefined;
  return await openTopicTable(reference, context, {
    notices: () => topic.notices.list(),
    async *read(bounds, keys) {
      selection ??= findLatest(topic, keys);
      yield* topic.readSelected(await selection, bounds);
    },
  });
}

async function findLatest(topic: StateTopic, keys: TopicDecoder): Promise<Selection> {
  const index = new KeyIndex();
  for await (const records of topic.readHistory()) {
    await keys.prepare(records);
    for (const record of records) {
      const key = identifyKey(keys, record);
      // A copy that was redriven for one sink is old. It counts only if the key has nothing else.
      const isRedriven = record.headers.some((header) => header.key === REDRIVE_FOR_HEADER);
      if (isRedriven && (key === null || index.get(key).length > 0)) reportRedriven(topic.notices, record);
      else if (key !== null) index.set(key, toKeyVersion(record));
      else if (record.value !== null) topic.notices.add(NO_KEY, record, 'latest() omits such records.');
    }
  }
  return topic.selectLatest(index);
}
