// The offsets that one session of a source has read or committed.
//
// A producer does not always notice a failover or a restore. If only its last commit is lost, the coordinator
// aborts that transaction, and then expects exactly the epoch that the producer has.
//
// Invariant: `verify` resolves only if the offsets topic has every commit that had ended before the call.

import type { StoredRecord } from '@moldau/client';
import { isObject } from '@moldau/schemas/data/json';
import { RetriableError } from '../api/connector.ts';
import type { SourceOffset, SourcePartition } from '../api/source-api.ts';
import { canonicalJson, type OffsetsTopic } from './source-offsets.ts';

export class CommittedOffsets {
  readonly #source: OffsetsTopic;
  readonly #connector: string;
  readonly #reloads: number;
  readonly #offsets: Map<string, unknown>;
  /** One record of the last transaction. The transaction is lost or kept as a whole. */
  #last: { readonly key: string; readonly json: string; readonly at: StoredRecord } | undefined;

  /** Requires that the topic has been read to its end. */
  constructor(source: OffsetsTopic, connector: string) {
    this.#source = source;
    this.#connector = connector;
    this.#reloads = source.topic.reloads;
    this.#offsets = new Map(
      source.store.all(connector).map(({ partition, offset }) => [canonicalJson(partition), offset]),
    );
  }

  get(partition: SourcePartition): SourceOffset | undefined {
    const offset = this.#offsets.get(canonicalJson(partition));
    return isObject(offset) ? offset : undefined;
  }

  /** @param records where each of the offsets is stored */
  add(
    offsets: readonly (readonly [SourcePartition, SourceOffset | null])[],
    records: readonly StoredRecord[],
  ): void {
    for (const [partition, offset] of offsets)
      if (offset === null) this.#offsets.delete(canonicalJson(partition));
      else this.#offsets.set(canonicalJson(partition), offset);
    if (offsets.length === 0) return;
    const [partition, offset] = offsets[0]!;
    const [key] = this.#source.store.entry(this.#connector, partition, offset);
    this.#last = { key, json: JSON.stringify(offset), at: records[0]! };
  }

  /**
   * No transaction of the source may commit during the call.
   *
   * @param uncommitted the offset records of the source's open transaction, which a reader cannot pass
   * @throws RetriableError or KafkaError
   */
  async verify(uncommitted: readonly StoredRecord[] = []): Promise<void> {
    const { topic } = this.#source;
    await topic.readToEnd('last-stable');
    if (topic.reloads === this.#reloads && (await this.#hasLastCommit(uncommitted))) return;
    throw new RetriableError(
      `The topic ${topic.topic} no longer has the last offsets of the source, as after a failover or a restore.`,
    );
  }

  async #hasLastCommit(uncommitted: readonly StoredRecord[]): Promise<boolean> {
    if (this.#last === undefined) return true;
    const { topic, store } = this.#source;
    const { key, json, at } = this.#last;
    if (uncommitted.some(({ partition, offset }) => partition === at.partition && offset <= at.offset))
      return false;
    await topic.readTo(at);
    return JSON.stringify(store.get(key) ?? null) === json;
  }
}
