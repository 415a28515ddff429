// Encodes and decodes the record batches of the schemas topic. The module does no I/O.
//
// Invariant: records of aborted transactions are never returned. The registry uses no transactions, but
// MirrorMaker does in its exactly-once mode.

import type { AbortedTransaction } from '@moldau/protocol/messages/fetch';
import {
  addToSequence,
  batchIsControl,
  batchIsTransactional,
  batchLastSequence,
  batchNextOffset,
  batchPositions,
  batchProducerEpoch,
  batchProducerId,
  batchRecordCount,
  buildBatch,
  checkBatch,
  openBatch,
  SCHEMA_REGISTRY_PRODUCER_ID,
} from '@moldau/protocol/records';
import { type LogRecord, LogUnavailableError } from './schema-log.ts';

/** A producer epoch and a sequence number. The partition leader accepts one batch for each token. */
export interface WriteToken {
  readonly epoch: number;
  readonly sequence: number;
}

export interface LogBatch {
  readonly records: readonly (LogRecord & { readonly offset: number })[];
  readonly nextOffset: number;
  /** True if compaction has removed records since the end of the previous batch. */
  readonly isCompacted: boolean;
  /** The token for the next write. Undefined if the batch was not written by a Moldau registry. */
  readonly nextToken: WriteToken | undefined;
}

const decoder = new TextDecoder();

export function encodeBatch(records: readonly LogRecord[], token: WriteToken, nowMs: number): Uint8Array {
  return buildBatch({
    producerId: SCHEMA_REGISTRY_PRODUCER_ID,
    producerEpoch: token.epoch,
    baseSequence: token.sequence,
    records: records.map(({ key, value }) => ({
      timestamp: Math.floor(nowMs),
      key: Buffer.from(key),
      value: value === null ? null : Buffer.from(value),
    })),
  });
}

/** Returns true if `stored` is what reading `written` back yields. UTF-8 replaces lone surrogates. */
export function isSameRecords(written: readonly LogRecord[], stored: readonly LogRecord[]): boolean {
  return (
    written.length === stored.length &&
    written.every(
      ({ key, value }, i) =>
        key.toWellFormed() === stored[i]!.key && (value?.toWellFormed() ?? null) === stored[i]!.value,
    )
  );
}

/**
 * Yields the complete batches of a Fetch response, without the records before `fromOffset`.
 *
 * @throws LogUnavailableError, RecordError or CompressionError if a batch is corrupt
 */
export function* decodeBatches(
  bytes: Uint8Array,
  fromOffset: number,
  abortedTransactions: readonly Pick<AbortedTransaction, 'producerId' | 'firstOffset'>[],
): Generator<LogBatch> {
  const upcoming = abortedTransactions.toSorted((a, b) => b.firstOffset - a.firstOffset);
  const abortingProducers = new Set<number>();
  let position = fromOffset;
  for (const at of batchPositions(bytes)) {
    const failure = checkBatch(bytes, at, bytes.length, 'log');
    if (failure !== undefined)
      throw new LogUnavailableError(`The batch at offset ${position} cannot be read: ${failure}.`);
    const [nextOffset, producerId] = [batchNextOffset(bytes, at), batchProducerId(bytes, at)];
    while ((upcoming.at(-1)?.firstOffset ?? Infinity) < nextOffset)
      abortingProducers.add(upcoming.pop()!.producerId);
    const isMarker = batchIsControl(bytes, at);
    if (isMarker) abortingProducers.delete(producerId);
    if (nextOffset <= position) continue;
    const isHidden = isMarker || (batchIsTransactional(bytes, at) && abortingProducers.has(producerId));
    const nextToken =
      producerId === SCHEMA_REGISTRY_PRODUCER_ID
        ? { epoch: batchProducerEpoch(bytes, at), sequence: addToSequence(batchLastSequence(bytes, at), 1) }
        : undefined;
    const records = isHidden ? [] : decodeRecords(bytes, at, position);
    const isCompacted = batchRecordCount(bytes, at) < nextOffset - position;
    yield { records, nextOffset, isCompacted, nextToken };
    position = nextOffset;
  }
}

function decodeRecords(bytes: Uint8Array, at: number, fromOffset: number): LogBatch['records'] {
  const records = [];
  for (const cursor = openBatch(bytes, at); cursor.next();) {
    const { key, value, offset } = cursor;
    if (key === null || offset < fromOffset) continue;
    records.push({ key: decoder.decode(key), value: value && decoder.decode(value), offset });
  }
  return records;
}
