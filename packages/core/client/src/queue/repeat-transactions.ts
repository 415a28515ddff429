// Runs the transactions in which one client declares the repeating jobs of one queue.
//
// Invariant: the transactional id is unique, so instances that start together do not fence each other.

import { Mutex } from '@moldau/primitives';
import { repeatTransactionPrefix } from '@moldau/protocol/records/schedule';
import type { Kafka } from '../kafka.ts';
import type { Transaction } from '../producer/transaction/transactional-producer.ts';

/** After a crash, the open transaction delays the schedules of its topics until it times out. */
const TRANSACTION_TIMEOUT_MS = 10_000;

export class RepeatTransactions {
  readonly #kafka: Kafka;
  readonly #queue: string;
  readonly #running = new Mutex();
  #transactionalId: string | undefined;

  constructor(kafka: Kafka, queue: string) {
    this.#kafka = kafka;
    this.#queue = queue;
  }

  /** Calls `body` again if a transient error has aborted its transaction. */
  run(body: (tx: Transaction) => Promise<void>): Promise<void> {
    return this.#running.run(async () => {
      const { random } = this.#kafka.cluster;
      this.#transactionalId ??=
        repeatTransactionPrefix(this.#queue) + Buffer.from(random.bytes(12)).toString('hex');
      const producer = this.#kafka.producer({
        transactionalId: this.#transactionalId,
        transactionTimeout: TRANSACTION_TIMEOUT_MS,
        autoCreateTopics: false,
      });
      try {
        await producer.transaction(body);
      } finally {
        await producer.close();
      }
    });
  }
}
