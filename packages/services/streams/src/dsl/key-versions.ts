// Keeps a `cdcTable()` right when a migration changes the key of its topic. A row then moves to another
// partition, so its earlier events can arrive after its later ones.
//
// From such a migration on, `moldau cdc` gives each event the version of the key, which is the time at which
// it began to replace the former keys. The store has no versions until then.
//
//   ENCODED KEY --> the version of the row's key; the entry's timestamp is that of its first event
//   w           --> see key-widths.ts
//
//   progress.observed   the latest version
//
// Invariants:
// - An event of a former key never changes a row that a later key has written.
// - An event that is newer than the version applies. A source forgets the version if its offsets are reset.

import { FORMER_KEY_HEADER, KEY_VERSION_HEADER } from '@moldau/change-events';
import { days } from '@moldau/client';
import { decodeValue, encodeValue } from '@moldau/store-format/encoding';
import type { TableNode } from '../operators/tables.ts';
import type { Forward, StoreDefinition, TaskContext } from '../topology/node.ts';

export const KEY_VERSIONS_KIND = 'the key versions of a table';
/** When the source has sent an event, if the `timestamp` option has replaced its time. */
export const SENT_HEADER = 'moldau.sent';
/** Marks a delete whose key needs more columns than its record key has. */
export const UNVERIFIED_KEY_HEADER = 'moldau.unverified';
/** Marks the delete of an event's key in another width. It is late if that event is. */
export const OTHER_WIDTH_HEADER = 'moldau.width';

/** A row that first appears later than this after its version has no former key that could restore it. */
const MAX_COPY_MS = days(1);
const TEXT = new TextDecoder();

/** Makes a table ignore the events of former keys that arrive late. */
export function withKeyVersions(table: TableNode, definition: StoreDefinition): TableNode {
  return {
    ...table,
    stores: [...table.stores!, definition],
    create(context, forward) {
      const rows = context.store(table.stores![0]!.name);
      const versions = context.store(definition.name);
      const operator = table.create(context, forward);
      const input: Forward = (key, row, timestamp) => {
        const isFormer = takeHeader(context, FORMER_KEY_HEADER) !== undefined;
        const isOtherWidth = takeHeader(context, OTHER_WIDTH_HEADER) !== undefined;
        const version = takeTime(context, KEY_VERSION_HEADER);
        const sentAt = takeTime(context, SENT_HEADER) ?? timestamp;
        const id = rows.keyOf(key);
        if ((isFormer || isOtherWidth) && rows.get(id) === undefined) return;
        const entry = versions.progress.observed > 0 ? versions.get(id) : undefined;
        const known = entry && (decodeValue(entry.value) as number);
        if (known !== undefined) {
          const isLate = isFormer
            ? version !== undefined && version <= known
            : (version ?? 0) < known && sentAt <= known;
          if (isLate) return;
        }
        const isUnverified = row === null && takeHeader(context, UNVERIFIED_KEY_HEADER) !== undefined;
        // This is no error, because a delete can also be repeated, or precede the copy of its row.
        if (isUnverified && rows.get(id) === undefined) context.count('unsorted', rows.name);
        operator.inputs[0]!(key, row, timestamp);
        if (isFormer || version === undefined) return;
        if (version > versions.progress.observed)
          versions.setProgress({ ...versions.progress, observed: version }, context);
        if (version !== known) context.put(versions, id, encodeValue(version), sentAt);
        else if (row === null && entry!.timestamp > version + MAX_COPY_MS) context.delete(versions, id);
      };
      return { ...operator, inputs: [input] };
    },
  };
}

/** Returns the value of a header, which the outputs then lack. */
export function takeHeader(context: TaskContext, header: string): Uint8Array | undefined {
  if (context.headers === undefined) return undefined;
  const headers = [...context.headers];
  const value = headers.find(([name]) => name === header)?.[1] ?? undefined;
  if (value !== undefined) context.headers = headers.filter(([name]) => name !== header);
  return value;
}

export function addHeader(context: TaskContext, name: string, text: string): void {
  context.headers = [...(context.headers ?? []), [name, Buffer.from(text)]];
}

function takeTime(context: TaskContext, header: string): number | undefined {
  const value = takeHeader(context, header);
  const time = value && Number(TEXT.decode(value));
  return Number.isSafeInteger(time) && time! >= 0 ? time : undefined;
}
