import assert from 'node:assert/strict';
import { CoordinatorError } from './coordinator-error.ts';
import { batchSizeBound, recordSizeBound, type CoordinatorRecord } from './coordinator-log.ts';
import type { Decision } from './coordinator-shard.ts';

/**
 * Groups a decision's records into batches. Only a `splittable` decision can produce more than one.
 * @throws CoordinatorError TOO_LARGE if records that must be atomic do not fit in one batch
 */
export function splitIntoBatches(
  { records, splittable, effects = [] }: Pick<Decision<never>, 'records' | 'splittable' | 'effects'>,
  maxBatchBytes: number,
): readonly (readonly CoordinatorRecord[])[] {
  if (records.length === 0) return [];
  const size = batchSizeBound(records);
  if (size <= maxBatchBytes) return [records];
  const tooLarge = (): CoordinatorError =>
    new CoordinatorError(
      'TOO_LARGE',
      `${records.length} records totaling ${size} bytes exceed the maximum batch size of ${maxBatchBytes} bytes`,
    );
  if (splittable !== true) throw tooLarge();
  assert(effects.length === 0, 'a splittable decision must put its effects in parts');
  const batches: CoordinatorRecord[][] = [];
  let remainingBytes = 0;
  for (const record of records) {
    if (recordSizeBound(record) > remainingBytes) {
      batches.push([]);
      remainingBytes = maxBatchBytes - batchSizeBound([]);
      if (recordSizeBound(record) > remainingBytes) throw tooLarge();
    }
    batches.at(-1)?.push(record);
    remainingBytes -= recordSizeBound(record);
  }
  return batches;
}
