// Reads one page of a range query from each partition of a store. Requests and pages are plain data, so that
// another instance can do the reading.

import { InternalLimit } from '@moldau/primitives';
import { SEPARATOR } from '@moldau/store-format/encoding';
import type { Row } from './state-database.ts';
import type { Store } from './store.ts';

/** Asks for the committed rows from `from` up to, but excluding, `to` under each prefix. */
export interface PageRequest {
  readonly prefixes: readonly string[];
  readonly from: string;
  readonly to: string;
}

/** Has every requested row before `end`. The keys have no prefix. */
export interface Page {
  readonly rows: readonly Row[];
  readonly end: string;
}

const PAGE_ROWS = new InternalLimit('streams.query-rows', 1024);
/** Keys are not spread evenly, so each partition returns more than its part of the rows. */
const SPARE_ROWS = 16;

export function readPages(stores: readonly Store[], { prefixes, from, to }: PageRequest): Page[] {
  const limit = Math.ceil(PAGE_ROWS.value / stores.length) + Math.min(PAGE_ROWS.value, SPARE_ROWS);
  return stores.flatMap((store) =>
    prefixes.map((prefix) => {
      const rows = store
        .scan(prefix + from, prefix + to, limit, 'committed')
        .map(([key, entry]): Row => [key.slice(prefix.length), entry]);
      return { rows, end: rows.length < limit ? to : rows.at(-1)![0] + SEPARATOR };
    }),
  );
}
