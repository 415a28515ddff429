// `latest(topic)`: the latest record of each key, unless that is a tombstone.
//
// Invariant: bounds apply only after the latest records are chosen, so they never reveal an earlier value.

import type { Problem } from '../../columns/notice-log.ts';
import type { TopicDecoder } from '../topic-decoder.ts';
import type { Table, TableContext, TableReference } from '../table.ts';
import { openTopicTable, type TopicTable } from '../topic-table.ts';
import { KeyIndex } from './key-index.ts';
import { identifyKey, type Selection, StateTopic, toKeyVersion } from './state-topic.ts';

const NO_KEY: Problem = {
  kind: 'misfit',
  summary: 'had no key',
  remedy: 'Query the topic itself to see them.',
};

export async function openLatestTable(reference: TableReference, context: TableContext): Promise<Table> {
  return createTable(reference.arguments[0]!, await openTopicTable(reference, context), context);
}

function createTable(name: string, table: TopicTable, context: TableContext): Table {
  const topic = new StateTopic(name, context);
  function widen(): Table | undefined {
    const wider = table.widen?.();
    return wider && createTable(name, wider, context);
  }
  let selection: Promise<Selection> | undefined;
  return {
    columns: table.columns,
    estimatedRows: table.estimatedRows,
    notices: () => [...topic.notices.list(), ...table.notices()],
    widen: table.widen && widen,
    async *scan(request) {
      selection ??= findLatest(topic, table.keys);
      for await (const records of topic.readSelected(await selection, request.bounds))
        yield* table.toChunks(records, request);
    },
  };
}

async function findLatest(topic: StateTopic, keys: TopicDecoder): Promise<Selection> {
  const index = new KeyIndex();
  for await (const records of topic.readHistory()) {
    await keys.prepare(records);
    for (const record of records) {
      const key = identifyKey(keys, record);
      if (key !== null) index.set(key, toKeyVersion(record));
      else if (record.value !== null) topic.notices.add(NO_KEY, record, 'latest() omits such records.');
    }
  }
  return topic.selectLatest(index);
}
