// Reads the input rows of a merge from PostgreSQL and object storage. Nearby rows of one object share a
// request.
import type { ObjectStore } from '@moldau/runtime';

import { sideBySide } from '../side-by-side.ts';
import { packed } from './merge-plan.ts';
import { objectKey } from './object-ids.ts';
import type { UnmergedRow, Upkeep } from './upkeep.ts';

/** Reading through a gap of up to this size is cheaper than another request. */
const GAP_BYTES = 128 * 1024;
const AT_ONCE = 4;
/** A PostgreSQL response is parsed without yielding. Keeping it small lets commits run between responses. */
const INLINE_BYTES_AT_ONCE = 512 * 1024;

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
  { upkeep, objects }: { readonly upkeep: Upkeep; readonly objects: ObjectStore },
): Promise<ReadonlyMap<UnmergedRow, Uint8Array> | undefined> {
  const found = new Map<UnmergedRow, Uint8Array>();
  const inline = rows.filter(({ object }) => object === undefined);
  for (const some of packed(inline, INLINE_BYTES_AT_ONCE)) {
    const bytes = await upkeep.inlineBytes(some);
    if (some.some(({ length }, i) => bytes[i]?.length !== length)) return undefined;
    for (const [i, row] of some.entries()) found.set(row, bytes[i]!);
  }
  await sideBySide(rangesOf(rows), AT_ONCE, async ({ object, start, end, rows: own }) => {
    const range = await objects.get(objectKey(object), { start, length: end - start });
    for (const row of own)
      found.set(row, range.subarray(row.position - start, row.position - start + row.length));
  });
  return found;
}

function rangesOf(rows: readonly UnmergedRow[]): Range[] {
  const ranges: Range[] = [];
  const inObjects = rows.flatMap((row) => (row.object === undefined ? [] : [{ row, object: row.object }]));
  inObjects.sort((one, other) =>
    one.object === other.object ? one.row.position - other.row.position : one.object < other.object ? -1 : 1,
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
