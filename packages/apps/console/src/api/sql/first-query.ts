// Suggests a query that suits a topic, from its name, its cleanup policy and a few of its records.
import { isEnvelope } from '@moldau/change-events';
import type { RecordBytes } from '@moldau/client/record-lines';
import { applicationPrefix } from '@moldau/protocol/reserved-names';
import { quoteStore, quoteTopic } from '@moldau/sql/sql-text';
import { ifAvailable } from '../api-error.ts';
import type { ApiEnv } from '../endpoint.ts';
import type { PayloadDecoder } from '../records/payload-decoder.ts';
import type { TopicReader } from '../records/topic-reader.ts';
import { parsePayload } from '../timeline/key-matcher.ts';
import type { TableList } from './sql-contract.ts';

/** How many offsets are read from the end of the largest partition. Markers and tombstones tell nothing. */
const SAMPLE_OFFSETS = 20;
const MAX_VALUE_LENGTH = 512 * 1024;

export async function firstQuery(
  { kafka, call }: ApiEnv['Variables'],
  reader: TopicReader,
  decoder: PayloadDecoder,
  listTables: () => Promise<TableList>,
): Promise<string> {
  const name = quoteTopic(reader.topic);
  const select = (table: string): string => `select *\nfrom ${table}\nlimit 100`;
  const stores = reader.topic.endsWith('-changelog') ? (await listTables()).stores : [];
  const store = stores.find(
    (each) => reader.topic === `${applicationPrefix(each.application)}${each.name}-changelog`,
  );
  if (store !== undefined) return select(`store(${quoteStore(store)})`);
  if (await hasChangeEvents(reader, decoder)) return select(`cdc(${name})`);
  const configs = await ifAvailable(
    kafka.admin.configs.describe({ type: 'topic', name: reader.topic }, call),
  );
  const policy = configs?.get('cleanup.policy')?.value;
  return select(policy?.includes('compact') === true ? `latest(${name})` : name);
}

async function hasChangeEvents(reader: TopicReader, decoder: PayloadDecoder): Promise<boolean> {
  const ranges = await reader.ranges(Array.from({ length: reader.partitionCount }, (_, index) => index));
  const { partition, start, end } = ranges.reduce((a, b) => (b.end - b.start > a.end - a.start ? b : a));
  if (start === end) return false;
  const examine = async (record: RecordBytes): Promise<boolean | undefined> => {
    await decoder.prepare(record);
    const { key, value } = decoder.preview(record, MAX_VALUE_LENGTH);
    try {
      return value === null ? undefined : key !== null && isEnvelope(parsePayload(value.text));
    } catch (error) {
      // The JSON is too large or too deeply nested.
      if (error instanceof RangeError) return undefined;
      throw error;
    }
  };
  const sample = { partition, start: Math.max(start, end - SAMPLE_OFFSETS), end };
  for await (const slice of reader.read([sample], examine))
    if (slice !== undefined && slice.items.length > 0) return slice.items.includes(true);
  return false;
}
