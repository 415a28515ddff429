// Keeps the owner of each index in the history index, and separates the histories of two clusters whose
// connectors have one name but different indexes.
//
//     +clicks-*+-1       the owner of the indexes clicks-*. No connector has an empty name.
//     NAME++-2           the cluster and the indexes of the connector whose documents start with NAME
//     NAME@HASH+...      the documents of a connector of that name with other indexes
//
// Invariant: a cluster that has the plain name keeps it, also when its connector gets other indexes.

import { hash } from 'node:crypto';
import type { Claimant, Destination } from '../../api/destination-api.ts';
import type { HistoryStore } from '../../api/writer-api.ts';
import { hasOnlyUnrelatedRecords } from '../../sink/history/destination-guard.ts';
import { type BulkOptions, indexPattern } from './bulk-request.ts';
import { HistoryIndex, type HistoryIndexOptions } from './history-index.ts';
import { identifyIndex } from './widen-index.ts';

const NAME_HOLDER = { topic: '', partition: -2 };

export class IndexOwners {
  /** The connector's documents. Use it only after a destination is owned. */
  readonly histories: HistoryIndex;
  /** The same documents, at any time. */
  readonly resolving: HistoryStore;
  readonly #options: HistoryIndexOptions;
  readonly #bulk: BulkOptions;
  readonly #hasDelivered: () => Promise<boolean>;
  readonly #owners: HistoryIndex;
  readonly #plain: HistoryIndex;
  readonly #suffixed: HistoryIndex;
  /** Identifies the configs that name the indexes. */
  readonly #fingerprint: string;
  /** `histories` reads the name from this object for each request. */
  readonly #scope: { -readonly [Key in keyof HistoryIndexOptions]: HistoryIndexOptions[Key] };
  #isSettled = false;

  /** @param hasDelivered whether this cluster's connector has written records before */
  constructor(options: HistoryIndexOptions, bulk: BulkOptions, hasDelivered = async () => false) {
    this.#hasDelivered = hasDelivered;
    this.#options = options;
    this.#bulk = bulk;
    this.#owners = new HistoryIndex({ ...options, connector: '' });
    this.#plain = new HistoryIndex(options);
    this.#fingerprint = hash('sha256', JSON.stringify([bulk.index, ...bulk.indexes])).slice(0, 12);
    this.#suffixed = new HistoryIndex({ ...options, connector: `${options.connector}@${this.#fingerprint}` });
    this.#scope = { ...options };
    this.histories = new HistoryIndex(this.#scope);
    this.resolving = {
      read: async (partition, signal) => (await this.#resolve(signal)).read(partition, signal),
      update: async (partition, change, signal) =>
        (await this.#resolve(signal)).update(partition, change, signal),
    };
  }

  /** @param routedTopic the topic after the transforms. It can end in the wildcard `*`. */
  findDestination(topic: string, routedTopic: string): Destination {
    // A date starts with 2. The rest of another index's name rarely does.
    const pattern = indexPattern(
      routedTopic === '*' ? topic : routedTopic.replace('*', '2*'),
      this.#bulk,
      '2*',
    );
    const place = { topic: pattern.split(',')[0]!, partition: -1 };
    const exists = async (signal: AbortSignal): Promise<boolean> =>
      (await identifyIndex(this.#options.engine, place.topic, signal)) !== undefined;
    return {
      name: `the index ${place.topic}`,
      remedy: 'Give this cluster its own "index" or "connection.url".',
      readOwner: (signal) => this.#owners.read(place, signal),
      replaceOwner: (expected, text, signal) =>
        this.#owners.update(place, (stored) => (stored === expected ? text : undefined), signal),
      readHistory: (partition, signal) => this.resolving.read({ topic, partition }, signal),
      // The index of a topic that depends on the record has no known name.
      ...(routedTopic !== '*' && { exists }),
      onOwned: async (cluster, signal) => {
        if (!this.#isSettled) await this.#settleName(topic, cluster, exists, signal);
      },
    };
  }

  async #settleName(
    topic: string,
    cluster: Claimant,
    exists: (signal: AbortSignal) => Promise<boolean>,
    signal: AbortSignal,
  ): Promise<void> {
    const id = await cluster.readId();
    const own = `${this.#fingerprint} ${id}`;
    // An earlier release has stored no holder. Its histories are not about indexes that do not exist yet.
    const destination = {
      readHistory: (partition: number) => this.#plain.read({ topic, partition }, signal),
    };
    const isTaken =
      (await this.#suffixed.read(NAME_HOLDER, signal)) !== undefined ||
      ((await this.#plain.read(NAME_HOLDER, signal)) === undefined &&
        (await hasOnlyUnrelatedRecords({ destination, topic, cluster, signal })) &&
        !(await exists(signal)) &&
        !(await this.#hasDelivered()));
    let isPlain = false;
    const claim = (stored: string | undefined): string | undefined => {
      isPlain = stored === undefined || this.#isOwn(stored) || stored.endsWith(` ${id}`);
      return isPlain && stored !== own ? own : undefined;
    };
    if (!isTaken) await this.#plain.update(NAME_HOLDER, claim, signal);
    if (!isPlain) await this.#suffixed.update(NAME_HOLDER, (stored) => (stored ? undefined : own), signal);
    if (!isPlain) this.#scope.connector = `${this.#options.connector}@${this.#fingerprint}`;
    this.#isSettled = true;
  }

  async #resolve(signal: AbortSignal): Promise<HistoryIndex> {
    if (this.#isSettled) return this.histories;
    const holder = await this.#plain.read(NAME_HOLDER, signal);
    const isPlain =
      (holder === undefined || this.#isOwn(holder)) &&
      (await this.#suffixed.read(NAME_HOLDER, signal)) === undefined;
    return isPlain ? this.#plain : this.#suffixed;
  }

  #isOwn(holder: string): boolean {
    return holder.startsWith(`${this.#fingerprint} `);
  }
}
