// Decides which rows of one transaction wait for another row instead of being rejected.

import { asSentence, BlockedError, errorMessage } from '@moldau/connect/toolkit';
import { sqlState } from '@moldau/postgres';
import type { Query } from '../../database/postgres-database.ts';
import type { Change } from '../changes.ts';
import { isSpelled } from '../key-spelling.ts';
import { describeGrant, enterReplicaMode, type TableWrite, violatesForeignKey } from '../replica-mode.ts';
import type { Row } from '../rows.ts';
import { findViolatedConstraint } from './violated-constraint.ts';
import { mergeWaitingRows, type WaitingRow, type WaitingRows } from './waiting-rows.ts';

interface Batch<Pending> {
  readonly rows: readonly { readonly pending: Pending; readonly row: Row }[];
  readonly rejected: Map<Pending, unknown>;
}

interface Transaction {
  readonly query: Query;
  readonly waiting: WaitingRows;
  /** What it has taken from `waiting` before its writes. */
  readonly taken: readonly WaitingRow[];
  readonly writes: readonly TableWrite[];
  readonly nowMs: number;
}

const UNIQUE_VIOLATION = '23505';
const MIN_ROWS_TOGETHER = 100;

/** Moves those rows from the batch's rejections to the waiting rows. Returns whether any key waits. */
export async function storeBlockedRows<Pending extends { readonly change: Change }>(
  { rows, rejected }: Batch<Pending>,
  { query, waiting, taken, writes, nowMs }: Transaction,
): Promise<boolean> {
  const blocked = new Set<Row>();
  for (const { pending, row } of rows) {
    const error = rejected.get(pending);
    if (error === undefined || !(await dependsOnOrder(query, pending.change, row, error))) continue;
    if (row.identity === undefined)
      throw new BlockedError(
        `The table ${row.table} waits for the changes of another row. ${asSentence(errorMessage(error))} If this continues, run this as a superuser: ${await describeGrant(query)}`,
      );
    blocked.add(row);
    rejected.delete(pending);
  }
  const accepted = rows.filter(({ pending }) => !rejected.has(pending)).map(({ row }) => row);
  const remaining = mergeWaitingRows(taken, accepted, blocked, nowMs);
  await waiting.add(query, remaining);
  // A delete has overtaken the waiting changes of its table, so it must not have cascaded.
  for (const { table, deletes } of writes)
    if (
      deletes === 'ordered' &&
      (blocked.size + taken.length > 0 || (await waiting.listTables(query)).includes(table))
    )
      await enterReplicaMode(query, [{ table, deletes: 'unordered' }]);
  return remaining.length > 0;
}

/**
 * Returns whether all these rows should wait after one of them has failed. A copy that precedes its
 * referenced table has no other rows, and finding each would take two statements.
 */
export function waitTogether(rows: readonly Row[], error: unknown): boolean {
  return (
    rows.length >= MIN_ROWS_TOGETHER &&
    violatesForeignKey(error) &&
    rows.every(({ action, identity }) => action === 'write' && identity !== undefined)
  );
}

async function dependsOnOrder(
  query: Query,
  { event, table }: Change,
  row: Row,
  error: unknown,
): Promise<boolean> {
  if (violatesForeignKey(error)) return true;
  if (isSpelled(row) && sqlState((error as Error).cause) === UNIQUE_VIOLATION) return true;
  return event !== undefined && (await findViolatedConstraint(query, table, error))?.kind === 'unique';
}
