// Implements a KafkaJS transaction, which stays open between calls. The client's transaction lasts for one
// callback, so that callback waits for `commit` or `abort`.
//
//   transaction() ──> callback runs ──> open ──commit──> callback returns ──> committed
//                                         └────abort───> callback throws ──> aborted
//
// A client producer has fixed compression, but KafkaJS sets it per send. The first send's compression applies
// to the whole transaction. If it differs from the producer's, the still-empty transaction is ended and
// restarted on a new producer with the same transactional id.
//
// Invariants:
// - `commit` and `abort` resolve only after the transaction has ended that way.
// - An ended transaction rejects all further calls.

import type { TransactionalProducer } from '@moldau/client';
import type { Transaction as ClientTransaction } from '@moldau/client';

import { asKafkaJSError, mapped } from './error-mapping.ts';
import { KafkaJSNonRetriableError } from './errors.ts';
import { codecOf, type CodecName, type SendsMany } from './message-sending.ts';
import { parseOffset } from './offsets.ts';
import type { ProducerBatch, RecordMetadata, Transaction } from './producer-api.ts';

/** Thrown in the client's callback to abort the transaction. */
class Aborted extends Error {
  override name = 'Aborted';
}

export interface TransactionHooks {
  /** Returns a producer with this compression, replacing the previous one if necessary. */
  producer(codec: CodecName): Promise<TransactionalProducer>;
  send(sends: SendsMany, batch: ProducerBatch): Promise<RecordMetadata[]>;
  readonly ended: () => void;
}

/** An open client transaction. */
interface Under {
  readonly tx: ClientTransaction;
  readonly over: Promise<void>;
  readonly end: PromiseWithResolvers<void>;
}

/**
 * Begins a transaction that uses `codec`, unless its first send specifies another. @throws KafkaError if it
 * cannot begin
 */
export async function beginTransaction(codec: CodecName, hooks: TransactionHooks): Promise<Transaction> {
  try {
    return openTransaction(await begin(await hooks.producer(codec)), codec, hooks);
  } catch (error) {
    hooks.ended();
    throw error;
  }
}

async function begin(producer: TransactionalProducer): Promise<Under> {
  const begun = Promise.withResolvers<ClientTransaction>();
  const end = Promise.withResolvers<void>();
  end.promise.catch(() => {});
  const over = producer.transaction(
    async (tx) => {
      begun.resolve(tx);
      await end.promise;
    },
    { retries: 0 },
  );
  over.catch(begun.reject);
  return { tx: await begun.promise, over, end };
}

function openTransaction(first: Under, codec: CodecName, hooks: TransactionHooks): Transaction {
  let active = true;
  let used = false;
  let under = Promise.resolve(first);
  /** Returns the client transaction for an operation. The first operation determines the compression. */
  const using = (wanted: CodecName): Promise<Under> => {
    if (!used && wanted !== codec) {
      under = under.then(async ({ over, end }) => {
        end.resolve();
        await over;
        return begin(await hooks.producer(wanted));
      });
      under.catch(() => {});
    }
    used = true;
    return under;
  };
  const guard = (): void => {
    if (!active) throw new KafkaJSNonRetriableError('Cannot continue to use transaction once ended');
  };
  const sendBatch = async (batch: ProducerBatch): Promise<RecordMetadata[]> => {
    guard();
    return mapped(async () => {
      const { tx } = await using(codecOf(batch.compression));
      return hooks.send(tx, batch);
    });
  };
  return {
    sendBatch,
    send: async ({ topic, messages, ...how }) => sendBatch({ ...how, topicMessages: [{ topic, messages }] }),
    sendOffsets: async ({ consumerGroupId, topics }) => {
      guard();
      const offsets = topics.flatMap(({ topic, partitions }) =>
        partitions.map(({ partition, offset }) => ({ topic, partition, offset: parseOffset(offset) })),
      );
      // KafkaJS passes only the group id, so the coordinator cannot verify that this member still owns the
      // partitions.
      const group = { groupId: consumerGroupId, generationId: -1, memberId: '', groupInstanceId: null };
      await mapped(async () => (await using(codec)).tx.sendOffsets(group, offsets));
    },
    commit: async () => {
      guard();
      active = false;
      try {
        await mapped(async () => {
          const { over, end } = await under;
          end.resolve();
          await over;
        });
      } finally {
        hooks.ended();
      }
    },
    abort: async () => {
      guard();
      active = false;
      const aborted = new Aborted('the transaction was aborted');
      try {
        const { over, end } = await under;
        end.reject(aborted);
        await over;
      } catch (error) {
        if (error !== aborted) throw asKafkaJSError(error);
      } finally {
        hooks.ended();
      }
    },
    isActive: () => active,
  };
}
