// Tests the renewal of offsets that the application's transactions may have changed, and the topics' ids.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedClock } from '@moldau/runtime/simulated';
import type { Cluster } from '../cluster/cluster.ts';
import { announceOffsets } from '../cluster/offset-announcements.ts';
import { clientError } from '../errors/kafka-error.ts';
import { AssignedPartition, type AssignedPartitionOptions } from './assigned-partition.ts';
import { Committer } from './committer.ts';
import type { OffsetStore } from './group/offset-store.ts';

const HOUR = 3_600_000;
const PARTITION = { topic: 't', partition: 0 };

/** A consumer without auto-commit that has started at the committed offset 1, and delivered up to 5. */
class RenewalFixture {
  /** The group's offset at the coordinator. */
  stored = 1;
  /** Runs after the coordinator has read `stored`, and before its response arrives. */
  duringRead = (): void => {};
  readonly partition = new AssignedPartition(PARTITION as AssignedPartitionOptions);
  /** A partition without a committed offset. */
  readonly other = new AssignedPartition({ topic: 't', partition: 1 } as AssignedPartitionOptions);
  readonly #clock = new SimulatedClock();
  readonly #cluster = { clock: this.#clock, processKey: this } as unknown as Cluster;
  readonly #committer: Committer;
  #commits: number[] = [];

  constructor({ isMember = true } = {}) {
    const offsetStore: Omit<OffsetStore, 'committed'> = {
      tryFetchCommitted: async () => {
        const found = [{ ...PARTITION, offset: this.stored, leaderEpoch: -1 }];
        this.duringRead();
        return { found, pending: [] };
      },
      commit: async (offsets, _signal, _timeout, guard) => {
        guard?.check();
        this.#commits.push(...offsets.map(({ offset }) => offset));
      },
    };
    this.partition.lastCommit = { offset: 1, leaderEpoch: -1, at: -Infinity };
    this.partition.deliveredEnd = 5;
    this.#committer = new Committer({
      cluster: this.#cluster,
      group: { id: 'g', offsets: offsetStore as OffsetStore },
      isMember,
      interval: undefined,
      partitions: new Map([this.partition, this.other].map((each) => [each.key, each])),
      reportProgress: () => {},
      onReleased: () => {},
    });
    // The test calls `renew()` itself.
    this.#committer.start();
    this.#committer.stop();
  }

  /** Announces a transaction's offset for `partition`. */
  announce(): void {
    void announceOffsets(this.#cluster, 'g', [PARTITION]);
  }

  /** Renews once per hour, and returns the committed offsets. */
  async run(hours: number): Promise<number[]> {
    this.#commits = [];
    for (let hour = 0; hour < hours; hour++) {
      this.#clock.advance(HOUR);
      await this.#committer.renew();
    }
    return this.#commits;
  }
}

test("repeats a transaction's offset once it has been unchanged for six hours", async () => {
  const fixture = new RenewalFixture();
  for (const offset of [2, 3, 4]) {
    fixture.stored = offset;
    assert.deepEqual(await fixture.run(6), []);
  }
  assert.deepEqual(await fixture.run(12), [4, 4]);
});

test("repeats the group's offset after a seek, but does not rely on it afterwards", async () => {
  const fixture = new RenewalFixture();
  fixture.stored = 5;
  fixture.partition.forgetCommit();
  assert.deepEqual(await fixture.run(12), [5]);
  fixture.stored = 0;
  assert.deepEqual(await fixture.run(12), [0]);
});

test('does not repeat an offset if the position moves while the offset is being read', async () => {
  const fixture = new RenewalFixture();
  fixture.duringRead = () => fixture.partition.startAt(0, -1, false);
  assert.deepEqual(await fixture.run(24), []);
});

test('repeats the offset of a quiet partition while another one is busy', async () => {
  const fixture = new RenewalFixture();
  fixture.duringRead = () => fixture.other.forgetCommit();
  assert.deepEqual(await fixture.run(12), [1]);
});

test('does not repeat its last commit after the application has skipped an undecodable record', async (t) => {
  const fixture = new RenewalFixture();
  fixture.partition.deliveredEnd = 1;
  assert.deepEqual(await fixture.run(1), [1]);
  t.mock.method(fixture.partition.buffer, 'skip', () => 2);
  fixture.partition.skip(clientError('DESERIALIZATION_FAILED', 'invalid JSON'));
  assert.deepEqual(await fixture.run(1), []);
});

test('a non-member does not repeat an offset that it has only read', async () => {
  assert.deepEqual(await new RenewalFixture({ isMember: false }).run(24), []);
});

test('does not repeat an offset if a transaction announces another one during the read', async () => {
  const fixture = new RenewalFixture();
  assert.deepEqual(await fixture.run(6), []);
  fixture.duringRead = () => fixture.announce();
  assert.deepEqual(await fixture.run(6), []);
});

test('a non-member repeats an offset that its transaction has committed', async () => {
  const fixture = new RenewalFixture({ isMember: false });
  fixture.announce();
  fixture.stored = 5;
  assert.deepEqual(await fixture.run(12), [5]);
});

test('does not repeat the result of a lookup that a transaction has overtaken', async () => {
  const fixture = new RenewalFixture();
  const found = fixture.partition.lastCommit;
  fixture.announce();
  Object.assign(fixture.partition, { lastCommit: found, deliveredEnd: -1 });
  assert.deepEqual(await fixture.run(1), []);
});

test('leaves a transaction six hours after the delivery of the first uncommitted record', async () => {
  const fixture = new RenewalFixture();
  fixture.stored = 5;
  assert.deepEqual(await fixture.run(11), []);
  fixture.partition.deliveredEnd = 6;
  assert.deepEqual(await fixture.run(6), []);
  // An application that keeps reading without committing must still keep its offset.
  fixture.partition.deliveredEnd = 7;
  assert.deepEqual(await fixture.run(1), [5]);
});

test('commits no processed offset of a topic that was deleted or recreated', async () => {
  const id = (byte: number): Uint8Array => new Uint8Array(16).fill(byte);
  const topics = new Map([
    ['unchanged', { id: id(1) }],
    ['recreated', { id: id(2) }],
  ]);
  const partitions = ['unchanged', 'recreated', 'deleted'].map((topic) => {
    const partition = new AssignedPartition({ topic, partition: 0 } as AssignedPartitionOptions);
    partition.topicId = id(1);
    return Object.defineProperty(partition, 'toCommit', { value: { offset: 7, leaderEpoch: 0 } });
  });
  const committed: string[] = [];
  const offsets: Pick<OffsetStore, 'commit'> = {
    commit: async (sent) => void committed.push(...sent.map(({ topic }) => topic)),
  };
  const committer = new Committer({
    cluster: { clock: new SimulatedClock(), image: { topics } } as unknown as Cluster,
    group: { id: 'g', offsets: offsets as OffsetStore },
    isMember: true,
    interval: undefined,
    partitions: new Map(partitions.map((each) => [each.key, each])),
    reportProgress: () => {},
    onReleased: () => {},
  });
  await committer.commitProcessed(undefined);
  assert.deepEqual(committed, ['unchanged']);
});
