// Makes a redrive copy each dead letter once. The copies and the position in the dead-letter topic are
// committed in one transaction. The transactional id and the consumer group are `moldau-redrive.GROUP`.
//
// Invariants:
// - A position is read only after every earlier redrive of the group was fenced.
// - A position names its topic's id, so it does not apply to a recreated topic.

import {
  type Kafka,
  KafkaError,
  type TopicPartition,
  type Transaction,
  type TransactionalProducer,
} from '@moldau/client';
import { MAX_FAILED_RECORD_BYTES } from '@moldau/client/service';
import type { CallOptions } from './schedules.ts';

/** Every method can throw KafkaError, with code INVALID_STATE if a later redrive has fenced this one. */
export class RedriveProgress implements AsyncDisposable {
  readonly #kafka: Kafka;
  readonly #name: string;
  readonly #topicId: string;
  readonly #call: CallOptions;
  #producer: TransactionalProducer | undefined;

  constructor(kafka: Kafka, group: string, topicId: string, call: CallOptions) {
    this.#kafka = kafka;
    this.#name = `moldau-redrive.${group}`;
    this.#topicId = topicId;
    this.#call = call;
  }

  /** Returns the offset before which the dead letters were copied. */
  async read(at: TopicPartition): Promise<number> {
    const options = { ...this.#call, partitions: [at], requireStable: true };
    const [stored] = await this.#transact(() => this.#kafka.admin.groups.committed(this.#name, options));
    return stored?.metadata === this.#topicId ? stored.offset : 0;
  }

  /** Commits the records that `copy` sends, together with the position after their dead letters. */
  commit<T>(next: TopicPartition & { offset: number }, copy: (tx: Transaction) => Promise<T>): Promise<T> {
    const member = { groupId: this.#name, generationId: -1, memberId: '', groupInstanceId: null };
    return this.#transact(async (tx) => {
      await tx.sendOffsets(member, [{ ...next, metadata: this.#topicId }]);
      return await copy(tx);
    });
  }

  /** Deletes the group once its dead letters are deleted. If that fails, the group expires. */
  async clear(): Promise<void> {
    if (this.#producer !== undefined) await this.#kafka.admin.groups.delete([this.#name], this.#call);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#producer?.close();
  }

  async #transact<T>(body: (tx: Transaction) => Promise<T>): Promise<T> {
    this.#producer ??= this.#kafka.producer({
      transactionalId: this.#name,
      autoCreateTopics: false,
      maxRequestSize: MAX_FAILED_RECORD_BYTES,
    });
    try {
      return await this.#producer.transaction(body, { signal: this.#call.signal });
    } catch (cause) {
      if (!(cause instanceof KafkaError && cause.code === 'PRODUCER_FENCED')) throw cause;
      const message = 'another redrive of this queue has started. Repeat this one when that has finished';
      throw new KafkaError('INVALID_STATE', { message, cause });
    }
  }
}
