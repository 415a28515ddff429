// Reads the input rows of a merge from PostgreSQL and object storage. Nearby rows of one object share a
// request.
import type { ObjectStore } from '@moldau/runtime';

import { forEachConcurrent } from '../side-by-side.ts';
import { packBySize } from './merge-plan.ts';
import { objectKey } from './object-ids.ts';
import type { UnmergedRow, Maintenance } from './upkeep.ts';

/** Reading through a gap of up to this size is cheaper than another request. */
const GAP_BYTES = 128 * 1024;
const READ_CONCURRENCY = 4;
/** A PostgreSQL response is parsed without yielding. Keeping it small lets commits run between responses. */
const INLINE_BYTES_PER_QUERY = 512 * 1024;

interface Range {
  readonly object: string;
  readonly start: number;
  end: number;
  readonly rows: UnmergedRow[];
}

/**
 * Returns the bytes of each row, or undefined if a row was replaced concurrently.
 * @throws DatabaseError or ObjectStoreError
 */
export async function readSources(
  rows: readonly UnmergedRow[],
  { maintenance, objects }: { readonly maintenance: Maintenance; readonly objects: ObjectStore },
): Promise<ReadonlyMap<UnmergedRow, Uint8Array> | undefined> {
  const found = new Map<UnmergedRow, Uint8Array>();
  const inline = rows.filter(({ object }) => object === undefined);
  for (const group of packBySize(inline, INLINE_BYTES_PER_QUERY)) {
    const bytes = await maintenance.inlineBytes(group);
    if (group.some(({ length }, i) => bytes[i]?.length !== length)) return undefined;
    for (const [i, row] of group.entries()) found.set(row, bytes[i]!);
  }
  await forEachConcurrent(coalesceRanges(rows), READ_CONCURRENCY, async ({ object, start, end, rows: rangeRows }) => {
    const range = await objects.get(objectKey(object), { start, length: end - start });
    for (const row of rangeRows)
      found.set(row, range.subarray(row.position - start, row.position - start + row.length));
  });
  return found;
}

function coalesceRanges(rows: readonly UnmergedRow[]): Range[] {
  const ranges: Range[] = [];
  const inObjects = rows.flatMap((row) => (row.object === undefined ? [] : [{ row, object: row.object }]));
  inObjects.sort((a, b) =>
    a.object === b.object ? a.row.position - b.row.position : a.object < b.object ? -1 : 1,
  );
  for (const { row, object } of inObjects) {
    const last = ranges.at(-1);
    const end = row.position + row.length;
    if (last?.object === object && row.position - last.end <= GAP_BYTES) {
      last.end = end;
      last.rows.push(row);
    } else {
      ranges.push({ object, start: row.position, end, rows: [row] });
    }
  }
  return ranges;
}
