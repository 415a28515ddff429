// Property test. For any sequence of commits, markers, deletions, flushes and discards, the offsets match the
// log:
//
// - The committed offset is the key's last record that is non-transactional or has a commit marker.
// - The pending offsets are the transactional records that have no marker and follow the key's last
//   tombstone.
//
// This also holds after a restart and after compaction.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { SeededRandom, SimulatedClock } from '@moldau/runtime/simulated';
import fc from 'fast-check';
import {
  MemoryCoordinatorLog,
  type StoredEntry,
} from '../../../../test-support/coordinator/memory-coordinator-log.ts';
import type { TransactionalProducer } from '../../runtime/coordinator-log.ts';
import { CoordinatorRuntime, respondWith } from '../../runtime/coordinator-runtime.ts';
import { UndoLog } from '../../runtime/undo-log.ts';
import { deleteGroups } from '../group-admin-requests.ts';
import { DEFAULT_GROUP_COORDINATOR_CONFIG } from '../group-coordinator-config.ts';
import type { GroupChange, GroupDecision } from '../group-decision.ts';
import { GroupMetadataManager } from '../group-metadata-manager.ts';
import { readGroupRecord } from '../group-records.ts';
import {
  commitOffsets,
  commitTransactionalOffsets,
  deleteOffsets,
  deleteTopicOffsets,
  type FetchedTopic,
  fetchOffsets,
} from './offset-decisions.ts';

const GROUPS = ['g', 'h'];
const TOPICS = ['t', 'u'];
const TOPIC_ID = 'AAAAAAAAAAAAAAAAAAAAAQ';

const group = fc.constantFrom(...GROUPS);
const topic = fc.constantFrom(...TOPICS);
const producer = fc.nat({ max: 2 });
const step = fc.oneof(
  { weight: 6, arbitrary: fc.record({ do: fc.constant('transactional' as const), group, topic, producer }) },
  { weight: 3, arbitrary: fc.record({ do: fc.constant('commit' as const), group, topic }) },
  {
    weight: 4,
    arbitrary: fc.record({ do: fc.constant('end' as const), producer, committed: fc.boolean() }),
  },
  { weight: 2, arbitrary: fc.record({ do: fc.constant('fetch' as const), group }) },
  { weight: 1, arbitrary: fc.record({ do: fc.constant('delete-offsets' as const), group, topic }) },
  { weight: 1, arbitrary: fc.record({ do: fc.constant('delete-group' as const), group }) },
  { weight: 1, arbitrary: fc.record({ do: fc.constant('delete-topic' as const), topic }) },
  {
    weight: 4,
    arbitrary: fc.record({ do: fc.constant('flush' as const), count: fc.integer({ min: 1, max: 3 }) }),
  },
  { weight: 1, arbitrary: fc.record({ do: fc.constant('discard' as const) }) },
  { weight: 1, arbitrary: fc.record({ do: fc.constant('restart' as const) }) },
);
type Step = typeof step extends fc.Arbitrary<infer T> ? T : never;

/** The committed offset and whether one is pending, by `group/topic`. */
type Offsets = Record<string, { readonly committed: number | undefined; readonly pending: boolean }>;

interface KeyRecord {
  readonly at: number;
  readonly value: number | undefined;
  readonly producerId: number | undefined;
}

/** Reference model that computes the offsets from the whole log. */
function offsetsFromLog(entries: readonly StoredEntry[]): Offsets {
  const records = recordsByKey(entries);
  const getOutcome = (record: KeyRecord): 'committed' | 'aborted' | 'open' => {
    if (record.producerId === undefined) return 'committed';
    const marker = entries.find(
      (entry, at) => at > record.at && 'marker' in entry && entry.marker.producerId === record.producerId,
    );
    if (marker === undefined || !('marker' in marker)) return 'open';
    return marker.marker.committed ? 'committed' : 'aborted';
  };
  const offsets: Offsets = {};
  for (const groupId of GROUPS) {
    for (const name of TOPICS) {
      const keyRecords = records.get(`${groupId}/${name}`) ?? [];
      const tombstone = keyRecords.findLast(({ value }) => value === undefined)?.at ?? -1;
      offsets[`${groupId}/${name}`] = {
        committed: keyRecords.findLast((record) => getOutcome(record) === 'committed')?.value,
        pending: keyRecords.some((record) => record.at > tombstone && getOutcome(record) === 'open'),
      };
    }
  }
  return offsets;
}

function recordsByKey(entries: readonly StoredEntry[]): Map<string, KeyRecord[]> {
  const records = new Map<string, KeyRecord[]>();
  for (const [at, entry] of entries.entries()) {
    if (!('record' in entry)) continue;
    const read = readGroupRecord(entry.record);
    if (read.kind !== 'offset') continue;
    const key = `${read.groupId}/${read.topic}`;
    const record = { at, value: read.offset?.offset, producerId: entry.producer?.producerId };
    records.set(key, [...(records.get(key) ?? []), record]);
  }
  return records;
}

/** Reads the offsets from the coordinator's state. */
function offsetsFromState(state: GroupMetadataManager): Offsets {
  const offsets: Offsets = {};
  for (const groupId of GROUPS)
    for (const name of TOPICS)
      offsets[`${groupId}/${name}`] = {
        committed: state.offsets.get(groupId, name, 0)?.offset,
        pending: state.pendingOffsets.has(groupId, name, 0),
      };
  return offsets;
}

/** Replays the log. `keeps` selects the entries that survived compaction. */
function replay(
  entries: readonly StoredEntry[],
  keeps: (at: number) => boolean = () => true,
): GroupMetadataManager {
  const state = new GroupMetadataManager(DEFAULT_GROUP_COORDINATOR_CONFIG, new UndoLog());
  for (const [at, entry] of entries.entries()) {
    if (!keeps(at)) continue;
    if ('marker' in entry) state.applyMarker(entry.marker.producerId, entry.marker.committed);
    else state.apply(entry.record, at, entry.producer);
  }
  return state;
}

/**
 * Models the log cleaner. Below the last stable offset, it retains only the last non-aborted record of each
 * key.
 */
function survivesCompaction(entries: readonly StoredEntry[]): (at: number) => boolean {
  const open = new Map<number, number>();
  const aborted = new Set<number>();
  const pending = new Map<number, number[]>();
  for (const [at, entry] of entries.entries()) {
    const producerId = 'marker' in entry ? entry.marker.producerId : entry.producer?.producerId;
    if (producerId === undefined) continue;
    if ('marker' in entry) {
      if (!entry.marker.committed) for (const record of pending.get(producerId) ?? []) aborted.add(record);
      open.delete(producerId);
      pending.delete(producerId);
    } else {
      if (!open.has(producerId)) open.set(producerId, at);
      pending.set(producerId, [...(pending.get(producerId) ?? []), at]);
    }
  }
  const lastStable = Math.min(...open.values(), entries.length);
  const newest = new Map<string, number>();
  for (const [at, entry] of entries.entries()) {
    if (at < lastStable && 'record' in entry && !aborted.has(at))
      newest.set(Buffer.from(entry.record.key).toString('hex'), at);
  }
  const kept = new Set(newest.values());
  return (at) => at >= lastStable || kept.has(at) || 'marker' in (entries[at] as StoredEntry);
}

class OffsetSimulation {
  readonly clock = new SimulatedClock();
  log = new MemoryCoordinatorLog();
  shard = this.#create();
  readonly #epochs = [0, 0, 0];
  #next = 1;

  #create(): CoordinatorRuntime<GroupChange, GroupMetadataManager> {
    return new CoordinatorRuntime(
      {
        log: this.log,
        clock: this.clock,
        random: new SeededRandom(3),
        maxPendingRequests: 1_000,
        retryDelayMs: 100,
        onError: (error) => assert.fail(String(error)),
      },
      (undo) => new GroupMetadataManager(DEFAULT_GROUP_COORDINATOR_CONFIG, undo),
    );
  }

  async perform(action: Step): Promise<void> {
    if (action.do === 'flush') this.log.flush(action.count);
    else if (action.do === 'discard') this.log.discard();
    else if (action.do === 'restart') {
      this.shard.close();
      this.log = this.log.restarted();
      this.shard = this.#create();
      await this.shard.load();
    } else if (action.do === 'fetch') this.#fetch(action.group);
    else this.#request(action);
    await setImmediate();
    this.#check();
  }

  /** Checks that a fetch returns the offsets as of the request, and only once they are durable. */
  #fetch(groupId: string): void {
    const expected = offsetsFromLog(this.log.entries);
    const { log } = this;
    const seen = [...log.entries];
    void this.shard
      .request<FetchedTopic[]>((state, context) =>
        respondWith(
          context,
          fetchOffsets(
            state,
            groupId,
            TOPICS.map((name) => ({ topic: name, topicId: TOPIC_ID, partitions: [0] })),
            true,
          ),
        ),
      )
      .then(
        (topics) => {
          for (const { topic: name, partitions } of topics) {
            const { committed, pending } = expected[`${groupId}/${name}`] ?? {};
            assert.equal(partitions[0]?.offset?.offset, committed);
            assert.equal(partitions[0]?.isUnstable, pending);
          }
          // Every entry that the response depends on must survive a power failure.
          assert.deepEqual(log.restarted().entries.slice(0, seen.length), seen);
        },
        () => undefined,
      );
  }

  #request(action: Exclude<Step, { readonly do: 'flush' | 'discard' | 'restart' | 'fetch' }>): void {
    void this.shard
      .request((state, context): GroupDecision => {
        switch (action.do) {
          case 'commit':
            return commitOffsets(state, context, {
              ...this.#commit(action),
              apiVersion: 9,
              retentionTimeMs: -1,
            });
          case 'transactional':
            return commitTransactionalOffsets(state, context, {
              ...this.#commit(action),
              producer: this.#producer(action.producer),
              supportsGroupIdNotFound: false,
            });
          case 'delete-offsets':
            return deleteOffsets(state, context, action.group, [{ topic: action.topic, partitions: [0] }]);
          case 'delete-group':
            return deleteGroups(state, context, [action.group]);
          case 'delete-topic':
            return deleteTopicOffsets(state, context, [{ name: action.topic, id: TOPIC_ID }]);
          default: {
            const marker = {
              ...this.#producer(action.producer),
              coordinatorEpoch: 0,
              committed: action.committed,
              transactionVersion: 1,
            };
            return { ...respondWith(context, ''), marker };
          }
        }
      })
      .catch(() => undefined);
  }

  #commit(action: { readonly group: string; readonly topic: string }) {
    const offset = this.#next++;
    const partition = { topic: action.topic, topicId: TOPIC_ID, partition: 0, leaderEpoch: -1, metadata: '' };
    return {
      groupId: action.group,
      memberId: '',
      groupInstanceId: null,
      generationId: -1,
      partitions: [{ ...partition, offset }],
    };
  }

  #producer(n: number): TransactionalProducer {
    return { producerId: n, producerEpoch: this.#epochs[n] ?? 0 };
  }

  #check(): void {
    const { entries } = this.log;
    const expected = offsetsFromLog(entries);
    assert.deepEqual(offsetsFromState(this.shard.state), expected);
    assert.deepEqual(offsetsFromState(replay(entries)), expected, 'recovered');
    assert.deepEqual(
      offsetsFromState(replay(entries, survivesCompaction(entries))),
      expected,
      'recovered from the compacted log',
    );
    for (const groupId of GROUPS) {
      const pending = TOPICS.some((name) => expected[`${groupId}/${name}`]?.pending === true);
      assert.equal(this.shard.state.pendingOffsets.hasOffsets(groupId), pending);
    }
  }
}

void test('offsets match the log across discards, restarts and compaction', async () => {
  await fc.assert(
    fc.asyncProperty(fc.array(step, { maxLength: 40, size: 'max' }), async (steps) => {
      const run = new OffsetSimulation();
      await run.shard.load();
      for (const action of steps) await run.perform(action);
    }),
    { numRuns: Number(process.env['GROUP_PROPERTY_RUNS'] ?? 300) },
  );
});
