// The scenarios that every client runs. `allScenarios` lists them in the order of the result table.
import assert from 'node:assert/strict';
import { pollUntil, until } from '../../harness/wait.ts';
import {
  type Codec,
  CODECS,
  FEATURES,
  type JoinOptions,
  type Member,
  type ReceivedRecord,
  type Scenario,
  type ScenarioContext,
  UnsupportedError,
} from './client.ts';
import { distinct, verifyDeliveryOrder, verifyRecords } from './verify.ts';

/** Creates a topic with 3 partitions and checks its metadata. */
const createTopic: Scenario = {
  name: 'create topic',
  async run(context) {
    await newTopic(context, 'created');
  },
};

/** Creates a topic with 3 partitions and waits until the client sees them. */
export async function newTopic({ client, uniqueName }: ScenarioContext, prefix: string): Promise<string> {
  const topic = uniqueName(prefix);
  await client.createTopic(topic, 3);
  await pollUntil(
    `${topic} to have 3 partitions`,
    () => client.partitionCount(topic),
    (count) => count === 3,
  );
  return topic;
}

/** Joins, waits for `count` records and leaves, committing if requested. Returns all delivered records. */
export async function readAll(
  context: ScenarioContext,
  options: JoinOptions,
  count: number,
): Promise<readonly ReceivedRecord[]> {
  const member = await context.join(options);
  await untilMembers([member], `${count} records`, () => member.received.records.length >= count);
  await member.leave();
  return member.received.records;
}

/**
 * Waits until `condition` holds, re-checking it whenever a member changes. The error shows each member's
 * progress.
 */
function untilMembers(
  members: readonly Member[],
  description: string,
  condition: () => boolean,
): Promise<void> {
  const progress = (): string =>
    members
      .map(({ received, assigned }) => `${received.records.length} records in [${[...assigned].join(', ')}]`)
      .join(' and ');
  return until(
    members.map((member) => member.changes),
    description,
    condition,
    progress,
  );
}

/** Number of records produced before the partitions are added. */
const RECORDS_BEFORE_GROWTH = 2000;

/**
 * Grows a topic from 3 to 6 partitions while a consumer is running. New records must reach the new
 * partitions, and the consumer must discover them. If the client cannot, a new member must.
 */
const addPartitions: Scenario = {
  name: 'add partitions',
  async run(context) {
    const { client, rows, uniqueName } = context;
    const topic = await newTopic(context, 'growing');
    await client.produce(topic, 'none', { from: 0, to: RECORDS_BEFORE_GROWTH });
    const options = { topic, group: uniqueName('growing-group'), commits: false };
    let member = await context.join(options);
    await untilMembers(
      [member],
      `${RECORDS_BEFORE_GROWTH} records`,
      () => member.received.distinct >= RECORDS_BEFORE_GROWTH,
    );

    await client.addPartitions(topic, 6);
    await pollUntil(
      `${topic} to have 6 partitions`,
      () => client.partitionCount(topic),
      (count) => count === 6,
    );
    await client.produce(topic, 'none', { from: RECORDS_BEFORE_GROWTH, to: rows.length });
    if (client.unsupported[FEATURES.discoversPartitions] !== undefined) {
      await member.leave();
      member = await context.join(options);
    }
    await untilMembers([member], 'all records, including those in the new partitions', () => {
      return member.received.distinct === rows.length;
    });
    await member.leave();
    const partitions = new Set(member.received.records.map((record) => record.partition));
    assert.deepEqual(partitions, new Set([0, 1, 2, 3, 4, 5]), 'partitions with records');
    verifyRecords(client, distinct(member.received.records), rows, { keysMayMove: true });
  },
};

/** Number of records that the group reads before it commits. */
const RECORDS_BEFORE_COMMIT = 9000;

/**
 * A group reads all records and commits. Its next consumer must receive only newer records. A different group
 * must read everything again from offset 0.
 *
 * The newer records are produced before the second consumer joins. If it resumed too early, it would
 * therefore receive an old record first, and the check would fail.
 */
const commitAndResume: Scenario = {
  name: 'commit and resume',
  async run(context) {
    const { client, rows, uniqueName } = context;
    const topic = await newTopic(context, 'resume');
    const group = uniqueName('resume-group');
    await client.produce(topic, 'none', { from: 0, to: RECORDS_BEFORE_COMMIT });
    const first = await readAll(context, { topic, group, commits: true }, RECORDS_BEFORE_COMMIT);
    verifyRecords(client, first, rows.slice(0, RECORDS_BEFORE_COMMIT));
    if (client.unsupported[FEATURES.committed] === undefined) {
      assert.deepEqual(sorted(await client.committed(group, topic)), endOffsets(first), 'committed offsets');
    }

    await client.produce(topic, 'none', { from: RECORDS_BEFORE_COMMIT, to: rows.length });
    const second = await readAll(
      context,
      { topic, group, commits: true },
      rows.length - RECORDS_BEFORE_COMMIT,
    );
    verifyDeliveryOrder([...first, ...second]);
    verifyRecords(client, [...first, ...second], rows);
  },
};

const readAgain: Scenario = {
  name: 're-read from offset 0',
  async run(context) {
    const { client, rows, uniqueName } = context;
    const topic = await newTopic(context, 'again');
    await client.produce(topic, 'none', { from: 0, to: rows.length });
    const once = await readAll(
      context,
      { topic, group: uniqueName('once-group'), commits: true },
      rows.length,
    );
    const again = await readAll(
      context,
      { topic, group: uniqueName('again-group'), commits: false },
      rows.length,
    );
    for (const records of [once, again]) verifyDeliveryOrder(records);
    for (const [partition, records] of Map.groupBy(again, (record) => record.partition))
      assert.equal(records[0]?.offset, 0, `first offset of partition ${partition}`);
    assert.equal(again.length, once.length, 'number of records in both groups');
    // Compare record by record, because the diff of two such arrays needs more than 20 GB.
    const expected = byPosition(once);
    for (const [index, record] of byPosition(again).entries()) assert.deepEqual(record, expected[index]);
    verifyRecords(client, again, rows);
  },
};

function sorted(offsets: ReadonlyMap<number, number>): [number, number][] {
  return [...offsets].filter(([, offset]) => offset >= 0).sort(([a], [b]) => a - b);
}

/** Returns the offset after the last record of each partition. */
function endOffsets(records: readonly ReceivedRecord[]): [number, number][] {
  const next = new Map<number, number>();
  for (const { partition, offset } of records)
    next.set(partition, Math.max(next.get(partition) ?? 0, offset + 1));
  return sorted(next);
}

function byPosition(records: readonly ReceivedRecord[]): ReceivedRecord[] {
  return records.toSorted((a, b) => a.partition - b.partition || a.offset - b.offset);
}

/**
 * Produces 10,000 keyed records with headers and consumes them in a group. Each must arrive once, unchanged
 * and in key order. There is one scenario per codec.
 */
function roundTrip(codec: Codec): Scenario {
  return {
    name: `10,000 records, ${codec}`,
    async run(context) {
      const { client, rows, uniqueName } = context;
      const support = client.codecs[codec];
      if (support !== true) throw new UnsupportedError(support);
      const topic = await newTopic(context, codec);
      await client.produce(topic, codec, { from: 0, to: rows.length });
      const records = await readAll(
        context,
        { topic, group: uniqueName(`${codec}-group`), commits: false },
        rows.length,
      );
      verifyDeliveryOrder(records);
      verifyRecords(client, records, rows);
    },
  };
}

const roundTrips: readonly Scenario[] = CODECS.map(roundTrip);

/**
 * Calls ListOffsets with a timestamp in the middle of the records, and reads from there. Each partition's
 * offset must be that of its first record at or after the timestamp, even inside a compressed batch.
 */
const seekByTime: Scenario = {
  name: 'seek by time',
  async run(context) {
    const { client, rows, uniqueName } = context;
    const topic = await newTopic(context, 'time');
    const codec = client.codecs.gzip === true ? 'gzip' : 'none';
    // Use two producers in sequence, so that clients that cannot set timestamps still get at least two
    // different ones.
    await client.produce(topic, codec, { from: 0, to: rows.length / 2 });
    await client.produce(topic, codec, { from: rows.length / 2, to: rows.length });
    const all = await readAll(context, { topic, group: uniqueName('time-all'), commits: false }, rows.length);

    const target =
      all.map((record) => record.timestamp).sort((a, b) => a - b)[Math.floor(rows.length * 0.6)] ?? 0;
    const expected = firstOffsetsSince(all, target);
    const found = await client.offsetsForTime(topic, target);
    assert.deepEqual(found, expected, `offsets for the time ${target}`);

    const expectedRecords = all.filter(
      ({ partition, offset }) => offset >= (expected.get(partition) ?? Infinity),
    );
    const read = await readAll(
      context,
      {
        topic,
        group: uniqueName('time-group'),
        commits: false,
        startAt: { timestamp: target, offsets: expected },
      },
      expectedRecords.length,
    );
    assert.deepEqual(positions(read), positions(expectedRecords), 'records read from that time on');
  },
};

/** Returns each partition's first offset at or after the timestamp. */
function firstOffsetsSince(records: readonly ReceivedRecord[], target: number): Map<number, number> {
  const first = new Map<number, number>();
  for (const { partition, offset, timestamp } of records) {
    if (timestamp >= target) first.set(partition, Math.min(first.get(partition) ?? Infinity, offset));
  }
  return first;
}

function positions(records: readonly ReceivedRecord[]): string[] {
  return records.map(({ partition, offset }) => `${partition}:${offset}`).sort();
}

/**
 * A second member joins, reads its partitions and is killed with SIGKILL. The survivor must be assigned all
 * partitions and receive every record that the killed member did not commit.
 */
const rebalanceAfterCrash: Scenario = {
  name: 'rebalance after a crash',
  async run(context) {
    const { client, rows, uniqueName } = context;
    const half = rows.length / 2;
    const topic = await newTopic(context, 'rebalance');
    const group = uniqueName('rebalance-group');
    const survivor = await context.join({ topic, group, commits: true });
    await untilMembers(
      [survivor],
      'the first member to have 3 partitions',
      () => survivor.assigned.size === 3,
    );

    const victim = await context.join({ topic, group, commits: false });
    await untilMembers([survivor, victim], 'both members to share 3 partitions', () => {
      const [first, second] = [survivor.assigned, victim.assigned];
      return (
        first.size > 0 && second.size > 0 && first.size + second.size === 3 && first.isDisjointFrom(second)
      );
    });
    await client.produce(topic, 'none', { from: 0, to: half });
    await untilMembers([survivor, victim], `${half} records between both`, () => {
      return survivor.received.distinct + victim.received.distinct >= half;
    });
    assert.ok(victim.received.distinct > 0, 'the second member reads its partitions');

    await victim.kill();
    await client.produce(topic, 'none', { from: half, to: rows.length });
    await untilMembers(
      [survivor],
      'the survivor to have all 3 partitions',
      () => survivor.assigned.size === 3,
    );
    await untilMembers([survivor], 'the survivor to have read everything', () => {
      return survivor.received.distinct === rows.length;
    });
    await survivor.leave();
    verifyRecords(client, distinct(survivor.received.records), rows);
  },
};

export const allScenarios: readonly Scenario[] = [
  createTopic,
  ...roundTrips,
  commitAndResume,
  readAgain,
  seekByTime,
  rebalanceAfterCrash,
  addPartitions,
];
