// Compares the events of our source with those of Debezium, apart from the known differences.
import { parseJson } from '@moldau/connect';
import type { Json } from '../fixture.ts';

const MAX_DIFFERENCES = 25;

/** The key and the value are JSON with schemas. */
export interface Event {
  readonly topic: string;
  readonly key: string;
  readonly value: string;
  /** Only their names. */
  readonly headers: string;
}

/** Returns the first differences. Both sides must have the same number of events in each topic. */
export function compareEvents(ourEvents: readonly Event[], theirEvents: readonly Event[]): string[] {
  const differences = new Set<string>();
  const sorted = sortEvents(ourEvents);
  for (const [index, theirs] of sortEvents(theirEvents).entries()) {
    const ours = sorted[index]!;
    const { topic } = theirs;
    // The bytes of a key choose its partition.
    if (ours.key !== theirs.key && !topic.endsWith('.transaction'))
      differences.add(`${topic} key: ${ours.key}, Debezium: ${theirs.key}`);
    if (ours.headers !== theirs.headers)
      differences.add(`headers: ${ours.headers}, Debezium: ${theirs.headers}`);
    findDifferences(normalize(ours.value), normalize(theirs.value), topic, differences);
  }
  return [...differences].slice(0, MAX_DIFFERENCES);
}

/** Sorts events by their topic. A snapshot's rows have no order, so it sorts those by their key. */
export function sortEvents(events: readonly Event[]): Event[] {
  const byTopic = Map.groupBy(events, ({ topic }) => topic);
  return [...byTopic.keys()].sort().flatMap((topic) => sortReads(byTopic.get(topic)!));
}

export const isRead = ({ value }: Event): boolean => value.includes('"op":"r"');

function sortReads(events: readonly Event[]): Event[] {
  const reads = events.filter(isRead).sort((a, b) => (a.key < b.key ? -1 : 1));
  return events.map((event) => (isRead(event) ? reads.shift()! : event));
}

/** Removes what depends on the time of processing, and on where each slot has started. */
function normalize(text: string): unknown {
  const event = parseJson(text) as { payload?: Record<string, Json> } | null;
  const payload = event?.payload;
  if (typeof payload !== 'object' || payload === null) return event;
  const { source, op } = payload;
  if (source !== undefined) {
    for (const name of ['ts_ms', 'ts_us', 'ts_ns']) delete payload[name];
    delete source.sequence;
    if (op === 'r' || source.txId === null)
      for (const name of ['ts_ms', 'ts_us', 'ts_ns', 'txId', 'lsn']) delete source[name];
    // The two order the tables differently.
    if (op === 'r') source.snapshot = source.snapshot !== 'false';
  }
  // Debezium counts each logical message as its own collection, whose name is that of a Java object.
  if (op === 'm') delete payload.transaction?.data_collection_order;
  const isMessage = ({ data_collection: name }: Json): boolean => name.startsWith('io.debezium');
  const messages = payload.data_collections?.filter(isMessage).length;
  if (messages > 0)
    payload.data_collections = [
      ...payload.data_collections.filter((each: Json) => !isMessage(each)),
      { data_collection: 'message', event_count: messages },
    ];
  payload.data_collections?.sort((a: Json, b: Json) => a.data_collection.localeCompare(b.data_collection));
  return event;
}

function findDifferences(ours: Json, theirs: Json, path: string, differences: Set<string>): void {
  // Debezium drops the trailing zeros of a decimal.
  if (
    ours?.scale > theirs?.scale &&
    unscaled(ours) === unscaled(theirs) * 10n ** BigInt(ours.scale - theirs.scale)
  )
    return;
  if (path.includes('/before/') && ours === '00000000-0000-0000-0000-000000000000' && theirs === '') return;
  const isContainer = (value: unknown): boolean => Array.isArray(value) || value?.constructor === Object;
  if (isContainer(ours) && isContainer(theirs))
    for (const name of new Set([...Object.keys(ours), ...Object.keys(theirs)]))
      findDifferences(ours[name], theirs[name], `${path}/${ours[name]?.field ?? name}`, differences);
  else if (JSON.stringify(ours) !== JSON.stringify(theirs) && !isSameFloat(ours, theirs))
    differences.add(`${path}: ${JSON.stringify(ours)}, Debezium: ${JSON.stringify(theirs)}`);
}

function unscaled({ value }: { readonly value: string }): bigint {
  const bytes = Buffer.from(value, 'base64');
  return BigInt.asIntN(8 * bytes.length, BigInt(`0x${bytes.toString('hex')}`));
}

/** Java and JavaScript write a float with different notations. */
function isSameFloat(...values: unknown[]): boolean {
  const isFloat = (value: unknown): boolean =>
    typeof value !== 'string' && /^-?\d.*[.eE]/.test(String(value));
  return values.every(isFloat) && Object.is(Number(values[0]), Number(values[1]));
}
