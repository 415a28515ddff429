// Encodes and decodes the record batches of the schemas topic. The module does no I/O.

import { recordsOf, type StateBatch } from '@moldau/client/service';
import {
  addToSequence,
  batchLastSequence,
  batchLeaderEpoch,
  batchProducerEpoch,
  batchProducerId,
  buildBatch,
  SCHEMA_REGISTRY_PRODUCER_ID,
} from '@moldau/protocol/records';
import type { LogRecord } from './schema-log.ts';

/** A producer epoch and a sequence number. The partition leader accepts one batch for each token. */
export interface WriteToken {
  readonly epoch: number;
  readonly sequence: number;
}

export interface LogBatch {
  readonly records: readonly (LogRecord & { readonly offset: number })[];
  /** The token for the next write. Undefined if the batch was not written by a Moldau registry. */
  readonly nextToken: WriteToken | undefined;
  readonly leaderEpoch: number;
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

/** Returns the batch's committed records. Those without a key have no meaning. */
export function decodeBatch(batch: StateBatch): LogBatch {
  const records = [];
  for (const { key, value, offset } of recordsOf(batch))
    if (key !== null)
      records.push({ key: decoder.decode(key), value: value && decoder.decode(value), offset });
  const { bytes, at } = batch;
  const nextToken =
    batchProducerId(bytes, at) === SCHEMA_REGISTRY_PRODUCER_ID
      ? { epoch: batchProducerEpoch(bytes, at), sequence: addToSequence(batchLastSequence(bytes, at), 1) }
      : undefined;
  return { records, nextToken, leaderEpoch: batchLeaderEpoch(bytes, at) };
}
