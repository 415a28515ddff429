// Reads the source's offsets as a replica does, and compares each boundary with the model's history. A state
// of that history has the transactions up to one commit record.
//
// - The topics up to a boundary's ends equal one state, in all tables but the held and the differing ones.
// - That state is never older than the one of an earlier boundary.
// - A topic that a boundary has released is never held.

import assert from 'node:assert/strict';
import type { SourceCommit, SourceOffset, SourcePartition } from '@moldau/connect/toolkit';
import { createCommitReader } from '../src/source/boundary/commit-reader.ts';
import { type ChangeEvent, formatEvents, formatTable } from './check-topics.ts';
import type { KafkaModel } from './kafka-model.ts';
import type { ModelTable, PostgresModel } from './postgres-model.ts';

export class BoundaryOracle {
  /** The number of boundaries, and of the commits since the last one. */
  count = 0;
  partialCommits = 0;
  last: SourceCommit | undefined;
  readonly #model: PostgresModel;
  readonly #kafka: KafkaModel;
  readonly #read = createCommitReader();
  /** By topic and partition. */
  readonly #ends = new Map<string, number[]>();
  #released = new Map<ModelTable, string>();
  readonly #releasedTopics = new Set<string>();
  /** The number of commit records in the oldest state that the last boundary can be. */
  #state = 0;

  constructor(model: PostgresModel, kafka: KafkaModel) {
    this.#model = model;
    this.#kafka = kafka;
  }

  get isAtBoundary(): boolean {
    return this.last?.state === 'boundary';
  }

  /**
   * Returns a line for the history.
   *
   * @throws AssertionError
   */
  onCommit(offsets: readonly (readonly [SourcePartition, SourceOffset | undefined])[]): string {
    for (const [key, offset] of offsets) {
      const update = this.#read('shop', key, offset);
      if (update === undefined) continue;
      this.last = update.commit;
      if (this.last === undefined || this.last.state === 'unreadable') continue;
      for (const { topic, partition, end } of this.last.ends) {
        if (!this.#ends.has(topic)) this.#ends.set(topic, []);
        this.#ends.get(topic)![partition] = end;
      }
    }
    assert.notEqual(this.last?.state, 'unreadable', 'the offsets of a whole transaction are unreadable');
    if (!this.isAtBoundary) {
      this.partialCommits++;
      return `no boundary: the source ${this.last?.reason}`;
    }
    this.count++;
    this.partialCommits = 0;
    this.#checkBoundary(this.last!);
    return `boundary after ${this.#state} transactions`;
  }

  /** Asserts that the last commit is a boundary with the current rows of all tables. */
  checkCurrent(): void {
    assert(this.isAtBoundary, `the source ${this.last?.reason}`);
    assert.deepEqual([this.last!.heldTopics, this.last!.differences], [[], []]);
    assert(this.#matches(this.#model.wal.length), 'the last boundary is not the current state');
  }

  #checkBoundary({ heldTopics, differences }: SourceCommit): void {
    this.#released = new Map();
    for (const table of this.#model.tables) {
      const topic = `shop.public.${table.name}`;
      const isHeld = heldTopics.includes(topic);
      assert(!isHeld || !this.#releasedTopics.has(topic), `${topic} is held after its release`);
      if (isHeld || table.kind === 'outbox' || differences.some((each) => each.topic === topic)) continue;
      // The source need not know yet that it may capture the table.
      if (table.selection !== undefined && !this.#ends.has(topic)) continue;
      if (this.#ends.has(topic)) this.#releasedTopics.add(topic);
      this.#released.set(table, formatEvents(table, this.#readEvents(topic)));
    }
    const earlier = this.#state;
    while (!this.#matches(this.#state))
      if (++this.#state > this.#model.wal.length) {
        const rows = Array.from(this.#released, ([{ name }, text]) => `${name}:\n${text}`).join('\n');
        assert.fail(`a boundary is no state of the database since transaction ${earlier}\n${rows}`);
      }
  }

  #readEvents(topic: string): ChangeEvent[] {
    const remaining = [...(this.#ends.get(topic) ?? [])];
    return this.#kafka
      .read(topic)
      .filter(({ partition }) => remaining[partition]!-- > 0)
      .flatMap((record) => (record.value === null ? [] : { ...(record.value as ChangeEvent), ...record }));
  }

  #matches(state: number): boolean {
    const xids = new Set(this.#model.wal.slice(0, state).map(({ xid }) => xid));
    const snapshot = { includes: (xid: number) => xids.has(xid) };
    return this.#released
      .entries()
      .every(([table, rows]) => formatTable(this.#model, table, snapshot) === rows);
  }
}
