// Turns the true changes of a table into the events that a reader of its CDC topic finds.
//
// Invariant: the last event of each key has its final row.

import type { SeededRandom } from '@moldau/runtime/simulated';

/**
 * Each history has a first snapshot, and rows of incremental snapshots. The others differ from `complete` in
 * only one key, so that the report about one key cannot hide a silent fault of another.
 *
 * - `resumed`: the key's row of the first snapshot follows changes of other keys.
 * - `repaired`: a change has no event, and an incremental snapshot copies the row later.
 * - `compacted`: only the key's last event remains.
 */
export type ChangeHistory = (typeof CHANGE_HISTORIES)[number];

interface InputRecord {
  readonly topic: string;
  readonly key: string;
  readonly value: unknown;
  readonly timestamp: number;
}

export const CHANGE_HISTORIES = ['complete', 'resumed', 'repaired', 'compacted'] as const;
/** Most records of the streams are older than this. */
const FIRST_SNAPSHOT_AT = 500;

/** Replaces the records of one topic. Those with the timestamp 0 are the rows before the first snapshot. */
export function toChangeEvents(
  records: readonly InputRecord[],
  topic: string,
  history: ChangeHistory,
  random: SeededRandom,
): InputRecord[] {
  const changes = records.filter((record) => record.topic === topic);
  const affected = changes[history === 'resumed' ? 0 : random.integer(changes.length)]!;
  const rows = new Map<string, unknown>();
  const sent: InputRecord[] = [];
  const send = (op: string, key: string, timestamp: number, snapshot: string): void => {
    const value = { op, after: { key, value: rows.get(key) }, source: { snapshot } };
    sent.push({ topic, key: toEventKey(key), value, timestamp });
  };
  const isOmitted = history === 'resumed' || history === 'repaired';
  let isCopyDue = false;
  let now = 0;
  const copyAffected = (): void => {
    const isFirst = history === 'resumed' && affected.timestamp === 0;
    if (isCopyDue) send('r', affected.key, now, isFirst ? 'true' : 'incremental');
    isCopyDue = false;
  };
  for (const record of records) {
    const { key, value, timestamp } = record;
    now = Math.max(now, timestamp);
    if (record.topic !== topic) {
      sent.push(record);
      continue;
    }
    if (key === affected.key || random.chance(0.2)) copyAffected();
    const op = rows.has(key) ? 'u' : 'c';
    rows.set(key, value);
    if (isOmitted && record === affected) isCopyDue = true;
    else if (timestamp === 0) send('r', key, FIRST_SNAPSHOT_AT, 'true');
    else send(op, key, timestamp, 'false');
    if (random.chance(0.2)) send('r', [...rows.keys()][random.integer(rows.size)]!, now, 'incremental');
    if (record === changes.at(-1)) copyAffected();
  }
  if (history !== 'compacted') return sent;
  const removed = sent.filter((each) => each.topic === topic && each.key === toEventKey(affected.key));
  removed.pop();
  return sent.filter((each) => !removed.includes(each));
}

function toEventKey(key: string): string {
  return `{"id":${key}}`;
}
