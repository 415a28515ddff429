// The source's offsets: its position, and the larger states that only some transactions change.
//
// The offsets are in different partitions, so a failover without a consistent point can keep only some of a
// transaction's offsets. Each state therefore has a version.
//
// Invariant: a position lists the versions that the states had when it was committed.

import type { SourceOffset, SourceTransaction, SourceTransactions } from '../../connector.ts';

/** The order is part of the stored format. */
const STATE_NAMES = ['snapshots', 'tables', 'repairs', 'partitions'] as const;

export type StateName = (typeof STATE_NAMES)[number];

export class StoredStates {
  readonly #committed: Pick<SourceTransactions, 'get'>;
  readonly #server: string;

  constructor(committed: Pick<SourceTransactions, 'get'>, topicPrefix: string) {
    this.#committed = committed;
    this.#server = topicPrefix;
  }

  get position(): SourceOffset | undefined {
    return this.#committed.get({ server: this.#server });
  }

  get(state: StateName): SourceOffset | undefined {
    return this.#committed.get({ server: this.#server, state });
  }

  /** Returns the states that are older or newer than the position. */
  findMismatched(): StateName[] {
    const listed = this.position?.['moldau_versions'];
    if (typeof listed !== 'string') return [];
    const versions = listed.split(',').map(Number);
    return STATE_NAMES.filter((state, index) => this.#versionOf(state) !== versions[index]);
  }

  store(
    tx: Pick<SourceTransaction, 'setOffset'>,
    position: SourceOffset,
    changed: Readonly<Partial<Record<StateName, SourceOffset | undefined>>>,
  ): void {
    const server = this.#server;
    const versions = STATE_NAMES.map((state) => this.#versionOf(state) + (changed[state] ? 1 : 0));
    tx.setOffset({ server }, { ...position, moldau_versions: versions.join() });
    for (const [index, state] of STATE_NAMES.entries())
      if (changed[state]) tx.setOffset({ server, state }, { ...changed[state], version: versions[index] });
  }

  #versionOf(state: StateName): number {
    return Number(this.get(state)?.version) || 0;
  }
}
