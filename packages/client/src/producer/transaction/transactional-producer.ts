// The public transactional producer, which wraps the batching producer.

import type { CloseOptions } from '../../cluster/close-options.ts';
import type { Cluster } from '../../cluster/cluster.ts';
import { clientError } from '../../errors/kafka-error.ts';
import { createProducer } from '../producer.ts';
import type { ProducerOptions } from '../producer-options.ts';
import { TransactionRunner, type Transaction, type TransactionOptions } from './transaction.ts';
import { TransactionManager } from './transactional-identity.ts';

export interface TransactionalProducerOptions extends ProducerOptions {
  /**
   * Identifies the producer across restarts (`transactional.id`). A new producer with the same id fences the
   * previous one.
   */
  readonly transactionalId: string;
  /**
   * Time in ms after which the coordinator aborts an open transaction (`transaction.timeout.ms`). Default:
   * 60,000. Brokers allow up to 900,000 by default.
   */
  readonly transactionTimeout?: number;
}

export interface TransactionalProducer extends AsyncDisposable {
  readonly transactionalId: string;
  /**
   * Runs `body` in a transaction (KIP-98). Commits when it returns and aborts when it throws.
   *     await producer.transaction(async (tx) => {
   *       await tx.send(orders, { key: 'o-1', value: order });
   *       await tx.send(payments, { key: 'o-1', value: payment });
   *     });
   *
   * If a transient error aborts the transaction, `body` is called again, at most `retries` times.
   *
   * @throws the error of `body`, KafkaError INVALID_STATE if another transaction is open, or the fatal
   *   PRODUCER_FENCED if another producer has taken the id
   */
  transaction<T>(body: (tx: Transaction) => Promise<T> | T, options?: TransactionOptions): Promise<T>;
  /**
   * Closes the producer. An open transaction is aborted, and its `transaction()` call rejects with CLOSED.
   *
   * It waits at most `timeout` ms or the producer's `closeTimeout`, whichever is shorter. If the coordinator
   * is unreachable, the transaction is aborted at its own timeout.
   */
  close(options?: CloseOptions): Promise<void>;
}

const DEFAULT_TRANSACTION_TIMEOUT = 60_000;

/** @throws KafkaError INVALID_ARGUMENT if an option is invalid */
export function createTransactionalProducer(
  cluster: Cluster,
  options: TransactionalProducerOptions,
): TransactionalProducer {
  const { transactionalId, transactionTimeout = DEFAULT_TRANSACTION_TIMEOUT, ...rest } = options;
  if (typeof transactionalId !== 'string' || transactionalId === '')
    throw clientError('INVALID_ARGUMENT', 'transactionalId must be a non-empty string');
  if (!Number.isInteger(transactionTimeout) || transactionTimeout < 1 || transactionTimeout > 2 ** 31 - 1)
    throw clientError(
      'INVALID_ARGUMENT',
      `transactionTimeout must be a positive integer number of ms, got ${String(transactionTimeout)}`,
    );
  if (rest.idempotent === false)
    throw clientError('INVALID_ARGUMENT', 'a transactional producer must be idempotent', {
      hint: 'Remove the `idempotent` option.',
    });
  const identity = new TransactionManager(cluster, { transactionalId, transactionTimeout });
  const producer = createProducer(cluster, { ...rest, idempotent: true }, identity);
  const transactions = new TransactionRunner(identity, producer, cluster);
  let closing: Promise<void> | undefined;
  const shutDown = async ({ timeout }: CloseOptions): Promise<void> => {
    cluster.closed.removeEventListener('abort', onClientClosed);
    const { closeTimeout = timeout ?? cluster.closeTimeout } = rest;
    const deadline = cluster.clock.monotonic() + Math.min(closeTimeout, timeout ?? Infinity);
    const remaining = (): number => Math.max(0, deadline - cluster.clock.monotonic());
    await transactions.close(remaining());
    // Unacknowledged records belong to a failed transaction, whose caller already gets an error.
    await producer.close({ timeout: remaining() }).catch(() => {});
    identity.close();
  };
  const close = (options: CloseOptions = {}): Promise<void> => (closing ??= shutDown(options));
  const transactional: TransactionalProducer = {
    transactionalId,
    transaction: (body, transactionOptions) => transactions.run(body, transactionOptions),
    close,
    [Symbol.asyncDispose]: () => close(),
  };
  // This listener also keeps the producer from being garbage collected while a transaction is open.
  const onClientClosed = (): void => void transactional.close({ timeout: 0 });
  cluster.closed.addEventListener('abort', onClientClosed, { once: true });
  return transactional;
}
