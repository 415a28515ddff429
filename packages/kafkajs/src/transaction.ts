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

import { asKafkaJSError, withErrorMapping } from './error-mapping.ts';
import { KafkaJSNonRetriableError } from './errors.ts';
import { toCodecName, type CodecName, type BatchSender } from './message-sending.ts';
import { parseOffset } from './offsets.ts';
import type { ProducerBatch, RecordMetadata, Transaction } from './producer-api.ts';

/** Thrown in the client's callback to abort the transaction. */
class AbortRequested extends Error {
  override name = 'Aborted';
}

export interface TransactionHooks {
  /** Returns a producer with this compression, replacing the previous one if necessary. */
  producer(codec: CodecName): Promise<TransactionalProducer>;
  send(sender: BatchSender, batch: ProducerBatch): Promise<RecordMetadata[]>;
  readonly onEnded: () => void;
}

/** An open client transaction. */
interface OpenTransaction {
  readonly tx: ClientTransaction;
  readonly completed: Promise<void>;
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
    hooks.onEnded();
    throw error;
  }
}

async function begin(producer: TransactionalProducer): Promise<OpenTransaction> {
  const begun = Promise.withResolvers<ClientTransaction>();
  const end = Promise.withResolvers<void>();
  end.promise.catch(() => {});
  const completed = producer.transaction(
    async (tx) => {
      begun.resolve(tx);
      await end.promise;
    },
    { retries: 0 },
  );
  completed.catch(begun.reject);
  return { tx: await begun.promise, completed, end };
}

function openTransaction(first: OpenTransaction, codec: CodecName, hooks: TransactionHooks): Transaction {
  let active = true;
  let used = false;
  let current = Promise.resolve(first);
  /** Returns the client transaction for an operation. The first operation determines the compression. */
  const acquire = (requested: CodecName): Promise<OpenTransaction> => {
    if (!used && requested !== codec) {
      current = current.then(async ({ completed, end }) => {
        end.resolve();
        await completed;
        return begin(await hooks.producer(requested));
      });
      current.catch(() => {});
    }
    used = true;
    return current;
  };
  const assertActive = (): void => {
    if (!active) throw new KafkaJSNonRetriableError('Cannot continue to use transaction once ended');
  };
  const sendBatch = async (batch: ProducerBatch): Promise<RecordMetadata[]> => {
    assertActive();
    return withErrorMapping(async () => {
      const { tx } = await acquire(toCodecName(batch.compression));
      return hooks.send(tx, batch);
    });
  };
  return {
    sendBatch,
    send: async ({ topic, messages, ...sendOptions }) => sendBatch({ ...sendOptions, topicMessages: [{ topic, messages }] }),
    sendOffsets: async ({ consumerGroupId, topics }) => {
      assertActive();
      const offsets = topics.flatMap(({ topic, partitions }) =>
        partitions.map(({ partition, offset }) => ({ topic, partition, offset: parseOffset(offset) })),
      );
      // KafkaJS passes only the group id, so the coordinator cannot verify that this member still owns the
      // partitions.
      const group = { groupId: consumerGroupId, generationId: -1, memberId: '', groupInstanceId: null };
      await withErrorMapping(async () => (await acquire(codec)).tx.sendOffsets(group, offsets));
    },
    commit: async () => {
      assertActive();
      active = false;
      try {
        await withErrorMapping(async () => {
          const { completed, end } = await current;
          end.resolve();
          await completed;
        });
      } finally {
        hooks.onEnded();
      }
    },
    abort: async () => {
      assertActive();
      active = false;
      const aborted = new AbortRequested('the transaction was aborted');
      try {
        const { completed, end } = await current;
        end.reject(aborted);
        await completed;
      } catch (error) {
        if (error !== aborted) throw asKafkaJSError(error);
      } finally {
        hooks.onEnded();
      }
    },
    isActive: () => active,
  };
}
