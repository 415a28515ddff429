// Reads the rows of a store from its changelog, without the application's code. It does no I/O. The stored
// `kind` identifies the layout, and never changes, because a deployment compares it.
//
// Invariant: the rows are those of the application's own queries, except that no value is migrated.

import { changelogTopic, type Entry, HEADER_KEY, parseEntry, parseHeader } from './changelog.ts';
import { PROCESSOR_STORE_KIND, type StoreDescription } from './description.ts';
import { decodeKey, decodeTime, SEPARATOR, TIME_LENGTH } from './encoding.ts';
import { decodeAsStored, FIRST_VERSION, readVersion } from './value-marks.ts';
import { type CalendarUnit, calendarWindows, fixedWindows, type WindowLayout } from './window-layouts.ts';

export interface StoreFormat {
  readonly changelog: string;
  readonly hasWindows: boolean;
  /**
   * Decodes a record of the changelog that is no tombstone.
   *
   * @throws if another program has written the record
   */
  decode(key: string, value: string): ChangelogContent;
}

interface ChangelogContent {
  readonly rows: readonly StoreRow[];
  /** Whether the application would pass the values to its `migrate`. */
  readonly isOutdated: boolean;
  /** Set for a header: the number of other keys that its partition has. */
  readonly entryCount?: number;
}

/** Times are in ms since the Unix epoch. */
export interface StoreRow {
  readonly key: unknown;
  readonly value: unknown;
  readonly timestamp: number;
  readonly window?: { readonly start: number; readonly end: number };
}

export type Session = [start: number, end: number, aggregate: unknown];

type RowReader = (key: string, entry: Entry) => StoreRow[];

/** Returns undefined for a store that has only an operator's internal state. */
export function createStoreFormat(
  applicationId: string,
  { name, kind, version = FIRST_VERSION }: StoreDescription,
): StoreFormat | undefined {
  const read = findRowReader(kind);
  if (read === undefined) return undefined;
  return {
    changelog: changelogTopic(applicationId, name),
    hasWindows: read !== readTableRow,
    decode(key, value) {
      if (key === HEADER_KEY)
        return { rows: [], isOutdated: false, entryCount: parseHeader(value)?.entries ?? NaN };
      const entry = parseEntry(value);
      return { rows: read(key, entry), isOutdated: readVersion(entry.value) !== version };
    },
  };
}

function findRowReader(kind: string): RowReader | undefined {
  if (kind === 'a table' || kind === PROCESSOR_STORE_KIND || kind.startsWith('the result of '))
    return readTableRow;
  if (/ for sessions with a gap of \d/.test(kind)) return readSessions;
  const fixed = / for (\d+) ms every (\d+) ms$/.exec(kind);
  if (fixed !== null) return createWindowReader(() => fixedWindows(Number(fixed[1]), Number(fixed[2])));
  const calendar = / for each (day|week|month|year) in (\S+)$/.exec(kind);
  if (calendar === null) return undefined;
  return createWindowReader(() => calendarWindows(calendar[1] as CalendarUnit, calendar[2]!));
}

function readTableRow(key: string, { value, timestamp }: Entry): StoreRow[] {
  return [{ key: decodeKey(key), value: decodeAsStored(value), timestamp }];
}

/** The layout is created on first use, so that an unknown time zone does not fail the list of stores. */
function createWindowReader(createLayout: () => WindowLayout): RowReader {
  let layout: WindowLayout | undefined;
  return (key, entry) => {
    const start = decodeTime(key, 1);
    const window = { start, end: (layout ??= createLayout()).endOf(start) };
    return readTableRow(key.slice(1 + TIME_LENGTH), entry).map((row) => ({ ...row, window }));
  };
}

/** See session-windows.ts in @moldau/streams for the layout. */
function readSessions(storeKey: string, entry: Entry): StoreRow[] {
  if (storeKey[0] !== 'o' && storeKey[0] !== 'c') return [];
  const [id, closedStart] = storeKey.slice(1).split(SEPARATOR);
  const key = decodeKey(id!);
  const stored = decodeAsStored(entry.value);
  const sessions: Session[] =
    closedStart === undefined
      ? (stored as Session[])
      : [[decodeTime(closedStart, 0), entry.timestamp, stored]];
  return sessions.map(([start, end, value]) => ({ key, value, timestamp: end, window: { start, end } }));
}
