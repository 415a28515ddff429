// Batches of idempotent producers that were refused, while others of the same partition were on their way behind them.
//
//   client --R1 R2 R3--> not the leader yet: R1 refused | now the leader: R2 has a gap before it
//                                                         Kafka: OUT_OF_ORDER_SEQUENCE_NUMBER        here: what R1 was told
//
// librdkafka answers OUT_OF_ORDER_SEQUENCE_NUMBER with a new epoch for all its partitions, and what others of them have stored without its knowledge is stored
// once more (its issue 4953). And of a producer that the partition does not know yet R2 would be taken, and R1 never. What R1 was told makes every client send
// all of them again, in order.
//
// Must stay true: only errors that pass are told again; a batch that was sent after the answer of R1 is not held up for long.
import { isRetriable, type ErrorCode } from '@moldau/protocol/generated/errors.ts';
import {
  RECORD_BATCH_OVERHEAD,
  batchBaseSequence,
  batchProducerEpoch,
  batchProducerId,
} from '@moldau/protocol/records/batch-header.ts';
import { PRODUCER_WINDOW } from '../partition/producer-state.ts';

/** Long enough for what was on its way, shorter than a client takes to find another leader and to come back. */
const ON_ITS_WAY_MS = 500;
/** Beyond it the oldest is forgotten: then a client is told what Kafka tells. */
const MAX_PARTITIONS = 1000;
/** Of a topic with a partition's number. No longer one ever exists, and a thousand of them would take megabytes. */
const MAX_NAME_LENGTH = 300;
const SEQUENCES = 0x8000_0000;

/** Names a batch of an idempotent producer. */
export interface SentBatch {
  readonly producerId: number;
  readonly epoch: number;
  readonly sequence: number;
}

interface Refused extends SentBatch {
  readonly error: ErrorCode;
  readonly untilMs: number;
  /** Those that may still be on their way behind it. */
  left: number;
}

/** The first batch in `records`; undefined when it has no sequence, or is no batch. */
export function sentBatch(records: Uint8Array): SentBatch | undefined {
  if (records.length < RECORD_BATCH_OVERHEAD) return undefined;
  const producerId = batchProducerId(records, 0);
  if (producerId < 0) return undefined;
  return { producerId, epoch: batchProducerEpoch(records, 0), sequence: batchBaseSequence(records, 0) };
}

export class RefusedAhead {
  readonly #byConnection = new WeakMap<object, Map<string, Refused>>();

  /** `batch`, the first of its kind or behind another, was answered with `error`. */
  note(connection: object, partition: string, batch: SentBatch, error: ErrorCode, nowMs: number): void {
    if (!isRetriable(error) || partition.length > MAX_NAME_LENGTH) return;
    let refused = this.#byConnection.get(connection);
    if (refused === undefined) this.#byConnection.set(connection, (refused = new Map()));
    const known = refused.get(partition);
    if (known !== undefined && isBehind(batch, known)) return;
    refused.delete(partition);
    if (refused.size >= MAX_PARTITIONS) refused.delete(refused.keys().next().value as string);
    refused.set(partition, { ...batch, error, untilMs: nowMs + ON_ITS_WAY_MS, left: PRODUCER_WINDOW - 1 });
  }

  /** What the batch has to be answered with, because one before it was; undefined: it may go on. */
  reason(connection: object, partition: string, batch: SentBatch, nowMs: number): ErrorCode | undefined {
    const refused = this.#byConnection.get(connection);
    const ahead = refused?.get(partition);
    if (refused === undefined || ahead === undefined) return undefined;
    if (isBehind(batch, ahead) && ahead.left > 0 && nowMs < ahead.untilMs) {
      ahead.left -= 1;
      return ahead.error;
    }
    refused.delete(partition);
    if (refused.size === 0) this.#byConnection.delete(connection);
    return undefined;
  }
}

/** Sequences go from 0 to 2^31 - 1 and then to 0 again. */
function isBehind(batch: SentBatch, before: SentBatch): boolean {
  if (batch.producerId !== before.producerId || batch.epoch !== before.epoch) return false;
  const distance = (batch.sequence - before.sequence + SEQUENCES) % SEQUENCES;
  return distance > 0 && distance < SEQUENCES / 2;
}
