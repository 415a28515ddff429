// Copies the pending tables as of the position of a new slot, before the stream starts. Every row then has
// one read event, and each later change follows it.
//
// PostgreSQL cannot restore that snapshot after a restart. Each chunk is therefore committed with its cursor,
// and the incremental snapshot continues from there. It also takes over if a table is altered meanwhile.

import { BATCH_RECORDS, wallClockEventTime } from '../events/event-writer.ts';
import type { TableFormat } from '../events/table-format.ts';
import type { CurrentTable } from '../server/catalog.ts';
import { type RowReader, TableChangedError } from '../server/database.ts';
import type { SessionContext } from '../session-context.ts';
import type { PendingTable } from './snapshot-plan.ts';
import { type Chunk, limitChunk, TableReader } from './table-reader.ts';

const LOCK_TIMEOUT_MS = 10_000;

interface TableChunk extends Chunk {
  readonly pending: PendingTable;
  readonly table: CurrentTable;
  readonly format: TableFormat;
}

/** @param name the snapshot that the slot has exported */
export async function initialSnapshot(context: SessionContext, name: string): Promise<void> {
  const { plan, events, position, clock, signal } = context;
  const reader = await context.database.openReader(LOCK_TIMEOUT_MS);
  await reader.begin(name);
  const origin = { xid: null, time: wallClockEventTime(clock.now()), previousLsn: null };
  const chunks = readChunks(context, reader);
  const read = (): Promise<TableChunk | undefined> => {
    const next = chunks.next().then(({ value }) => value as TableChunk | undefined);
    // The failure is reported when the chunk is needed.
    next.catch(() => {});
    return next;
  };
  try {
    let previous: TableChunk | undefined;
    // The marker of a chunk's last row depends on the next chunk, and the one after that is read meanwhile.
    let chunk = await read();
    let reading = read();
    while (chunk !== undefined && !signal.aborted) {
      const next = await reading;
      reading = read();
      const { rows, pending, format, table } = chunk;
      const isLast = next?.pending !== pending;
      const first =
        previous === undefined ? 'first' : previous.pending === pending ? 'true' : 'first_in_data_collection';
      const last = next === undefined ? 'last' : 'last_in_data_collection';
      events.setTime(clock.now());
      if (isLast || chunk.cursor !== undefined)
        plan.advance(pending, isLast ? undefined : chunk.cursor, rows.length);
      await context.commit(async (tx) => {
        for (const [index, row] of rows.entries()) {
          const isEnd = index === rows.length - 1;
          events.addRead(format, row, origin, position.lsn, {
            marker: isLast && isEnd ? last : index === 0 ? first : 'true',
            isFirstCopy: pending.isFirstCopy === true,
          });
          if (isEnd || events.records.length === BATCH_RECORDS) await tx.send(events.drain());
        }
      });
      context.onCopied(table, rows.length, isLast);
      previous = chunk;
      chunk = next;
    }
    if (plan.isChanged) await context.commit();
  } catch (error) {
    if (!(error instanceof TableChangedError)) throw error;
  } finally {
    reader.close();
  }
}

/** Yields the chunks that have rows, and marks the empty tables as copied. */
async function* readChunks(context: SessionContext, reader: RowReader): AsyncGenerator<TableChunk> {
  const { plan } = context;
  for (const pending of plan.pending) {
    if (plan.isSetAside(pending.oid)) continue;
    const table = await reader.describeTable(pending.oid);
    if (table === undefined) continue;
    const format = context.createFormat(table);
    context.migrations.observeCopy(format);
    let isEmpty = true;
    for await (const chunk of new TableReader(reader, () => limitChunk(context, table)).readAll(table))
      if (chunk.rows.length > 0) {
        isEmpty = false;
        yield { ...chunk, pending, table, format };
      }
    if (isEmpty) plan.advance(pending, undefined);
  }
}
