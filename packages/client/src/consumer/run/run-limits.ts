import { clientError } from '../../errors/kafka-error.ts';
import type { RunOptions } from './run-options.ts';
import type { ProcessingOrder, SchedulerLimits } from './work-schedule.ts';

const ORDERS: readonly ProcessingOrder[] = ['partition', 'key', 'none'];

/**
 * Validates the limits of a run and applies their defaults.
 *
 * @throws KafkaError INVALID_ARGUMENT if an option is invalid
 */
export function resolveLimits(options: RunOptions<never>): SchedulerLimits {
  if (typeof options.handler !== 'function')
    throw clientError('INVALID_ARGUMENT', 'run() requires a `handler` function');
  const order = options.order ?? 'partition';
  if (!ORDERS.includes(order))
    throw clientError('INVALID_ARGUMENT', `order must be 'partition', 'key' or 'none', got ${order as string}`);
  return {
    order,
    concurrency: positiveInteger(options.concurrency ?? 1, 'concurrency'),
    batch: positiveInteger(options.batch?.records ?? 1, 'batch.records'),
    maxRecords: positiveInteger(options.maxRecords ?? 2_000, 'maxRecords'),
    maxBytes: positiveInteger(options.maxBytes ?? 32 * 1024 * 1024, 'maxBytes'),
    maxRecordsPerPartition: positiveInteger(options.maxRecordsPerPartition ?? 250, 'maxRecordsPerPartition'),
  };
}

function positiveInteger(value: number, name: string): number {
  if (Number.isSafeInteger(value) && value >= 1) return value;
  throw clientError(
    'INVALID_ARGUMENT',
    `${name} must be a positive integer, got ${String(value)}`,
  );
}
