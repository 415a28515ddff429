// Implements queries on the committed entries of stores. Each operator's header describes its layout.
//
// Invariant: a query never returns a part of the result without saying so. It fails if a partition is
// missing, unless the caller has asked for the local ones.

import { invariant } from '@moldau/primitives';
import {
  AFTER_ALL,
  decodeKey,
  decodeTime,
  encodeKey,
  encodeTime,
  TIME_LENGTH,
  toKeyRange,
} from '@moldau/store-format/encoding';
import type { Session } from '@moldau/store-format/store-rows';
import type { WindowLayout } from '@moldau/store-format/window-layouts';
import type {
  KeyLocation,
  QueryableSessions,
  QueryableTable,
  QueryableWindows,
  QueryOptions,
  ScanOptions,
  TimeRange,
  WindowRow,
} from '../api/queries.ts';
import { checkOptions, invalidArgument } from '../arguments.ts';
import { closedSessionsPrefix, openSessionsKey, sessionsFormat } from '../operators/session-windows.ts';
import { TIME_WINDOW_PREFIXES } from '../operators/time-windows.ts';
import type { Page, PageRequest } from '../state/pages.ts';
import type { Row } from '../state/state-database.ts';
import type { Store } from '../state/store.ts';
import type { StoreDefinition } from '../topology/node.ts';

/** Gives access to stores. Each method reads them at a moment when they hold committed state. */
export interface StateReader {
  locate(name: string, key: unknown, options: ScanOptions): Promise<KeyLocation>;
  readKey<T>(name: string, key: unknown, options: ScanOptions, read: (store: Store) => T): Promise<T>;
  readPages(name: string, options: ScanOptions, request: PageRequest): Promise<Page[]>;
}

export function tableQueries(
  reader: StateReader,
  { name, values }: StoreDefinition,
): QueryableTable<unknown, unknown> {
  return {
    locate: (key, options = {}) => locate(reader, name, key, options),
    async get(key, options = {}) {
      checkOptions('get()', options, { timeout: 'duration' });
      const entry = await reader.readKey(name, key, options, (store) => store.getCommitted(store.keyOf(key)));
      return entry && (await values.decodeWhenReady(entry.value));
    },
    async *range(options = {}) {
      checkOptions('range()', options, { from: true, to: true, local: 'boolean', timeout: 'duration' });
      for await (const [key, { value, timestamp }] of scanAll(
        reader,
        name,
        options,
        [''],
        toKeyRange(options),
      ))
        yield { key: decodeKey(key), value: await values.decodeWhenReady(value), timestamp };
    },
  };
}

export function windowQueries(
  reader: StateReader,
  { name, values }: StoreDefinition,
  layout: WindowLayout,
): QueryableWindows<unknown, unknown> {
  const toStarts = (range: TimeRange): [string, string] => {
    const [from, to] = toPeriod(range);
    return [encodeTime(layout.firstStart(from)), encodeTime(to + 1)];
  };
  const toRow = (text: string, value: string | number): WindowRow<unknown, unknown> => {
    const start = decodeTime(text, 0);
    return {
      key: decodeKey(text.slice(TIME_LENGTH)),
      start,
      end: layout.endOf(start),
      value: values.decode(value),
    };
  };
  return {
    locate: (key, options = {}) => locate(reader, name, key, options),
    async get(key, options = {}) {
      checkOptions('get()', options, { from: true, to: true, timeout: 'duration' });
      const starts = toStarts(options);
      return await reader.readKey(name, key, options, (store) => {
        const id = store.keyOf(key);
        return TIME_WINDOW_PREFIXES.flatMap((prefix) => findWindows(store, prefix, id, starts))
          .map(([text, { value }]) => toRow(text, value))
          .sort((a, b) => a.start - b.start);
      });
    },
    async *range(options = {}) {
      checkOptions('range()', options, { from: true, to: true, local: 'boolean', timeout: 'duration' });
      const rows = scanAll(reader, name, options, TIME_WINDOW_PREFIXES, toStarts(options));
      for await (const [text, { value }] of rows) yield toRow(text, value);
    },
  };
}

export function sessionQueries(
  reader: StateReader,
  { name, values }: StoreDefinition,
): QueryableSessions<unknown, unknown> {
  return {
    locate: (key, options = {}) => locate(reader, name, key, options),
    async get(key, options = {}) {
      checkOptions('get()', options, { from: true, to: true, timeout: 'duration' });
      const [from, to] = toPeriod(options);
      const sessions = await reader.readKey(name, key, options, (store): Session[] => {
        const prefix = closedSessionsPrefix(encodeKey(key));
        const open = store.getCommitted(openSessionsKey(encodeKey(key)));
        return [
          ...store
            .scan(prefix, prefix + AFTER_ALL, Infinity, 'committed')
            .map(([text, entry]): Session => [
              decodeTime(text, prefix.length),
              entry.timestamp,
              values.decode(entry.value),
            ]),
          ...(open === undefined ? [] : (sessionsFormat(values).decode(open.value) as Session[])),
        ];
      });
      return sessions
        .filter(([start, end]) => end >= from && start <= to)
        .map(([start, end, value]) => ({ key, start, end, value }))
        .sort((a, b) => a.start - b.start);
    },
  };
}

async function locate(
  reader: StateReader,
  name: string,
  key: unknown,
  options: QueryOptions,
): Promise<KeyLocation> {
  checkOptions('locate()', options, { timeout: 'duration' });
  return await reader.locate(name, key, options);
}

/**
 * Returns the committed rows of the key `id`, without their prefix. Rows sort by their window first, so the
 * search jumps to the key's place in each window that exists.
 */
function findWindows(store: Store, prefix: string, id: string, [from, to]: readonly [string, string]): Row[] {
  const rows: Row[] = [];
  let next = from + id;
  for (;;) {
    const [row] = store.scan(prefix + next, prefix + to, 1, 'committed');
    if (row === undefined) return rows;
    const [text, entry] = row;
    const found = text.slice(prefix.length);
    const start = decodeTime(found, 0);
    const wanted = encodeTime(start) + id;
    if (found === wanted) rows.push([found, entry]);
    next = found < wanted ? wanted : encodeTime(start + 1) + id;
  }
}

/** Merges the rows of all partitions and prefixes in order. The rows' keys have no prefix. */
async function* scanAll(
  reader: StateReader,
  name: string,
  options: ScanOptions,
  prefixes: readonly string[],
  [first, to]: readonly [string, string],
): AsyncGenerator<Row> {
  for (let from = first; from < to;) {
    const pages = await reader.readPages(name, options, { prefixes, from, to });
    // Only the rows before the end of the shortest page are known to be complete.
    const end = pages.reduce((min, page) => (page.end < min ? page.end : min), to);
    invariant(end > from, 'page ends at its start, so the query would never end');
    const rows = pages.flatMap((page) => page.rows.filter(([key]) => key < end));
    yield* rows.sort(([a], [b]) => (a < b ? -1 : Number(a > b)));
    from = end;
  }
}

function toPeriod({ from = 0, to = Infinity }: TimeRange): [from: number, to: number] {
  return [Math.ceil(toBound(from)), Math.floor(toBound(to))];
}

function toBound(time: number | Date): number {
  const ms = time instanceof Date ? time.getTime() : time;
  if (typeof ms === 'number' && !Number.isNaN(ms)) return ms;
  throw invalidArgument('`from` and `to` must be Dates, or milliseconds since the Unix epoch.');
}
