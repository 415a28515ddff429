// `npm run suite -- migration`: follows docs/guides/migrating-from-kafka.md with a real Kafka and a real
// MirrorMaker 2, and then rolls back.
//
// The group `billing` moves while the producer is writing, so it may repeat records. The group `audit` moves
// while the producer is stopped, so it must not. Neither may miss a record.
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { connect, type Kafka } from '@moldau/client';
import { eventually, ProgramProcess, waitUntil } from '@moldau/runtime/test-support';
import { JavaPrograms } from '../crash/java-programs.ts';
import { startMoldau } from '../harness/broker-under-test.ts';
import { KafkaProcess } from '../harness/kafka-process.ts';
import { DEFAULT_TIMEOUT_MS } from '../harness/wait.ts';
import { print, Suite } from '../harness/suite.ts';
import { GroupMember, OrderProducer, ORDERS, PARTITIONS } from './applications.ts';
import { Guide } from './guide.ts';

const MIRROR_MAKER = 'org.apache.kafka.connect.mirror.MirrorMaker';
const TOPIC = { type: 'topic', name: 'orders' } as const;
const TOPIC_CONFIGS = { 'retention.ms': '2592000000', 'compression.type': 'lz4' };
/** Records per partition that the producer writes in each phase, at least. */
const PHASE_RECORDS = 100;

const suite = new Suite('migration', {});

async function waitFor(description: string, check: () => boolean | Promise<boolean>): Promise<void> {
  await waitUntil(check, {
    timeoutMs: DEFAULT_TIMEOUT_MS,
    intervalMs: 200,
    message: () => `timed out: ${description}`,
  });
  print(`${(performance.now() / 1000).toFixed(1).padStart(5)} s  ${description}`);
}

class Migration implements AsyncDisposable {
  readonly #kafka: Kafka;
  readonly #moldau: Kafka;
  readonly #guide: Guide;
  readonly #producer = new OrderProducer();
  readonly #members: GroupMember[] = [];

  constructor(kafka: Kafka, moldau: Kafka, guide: Guide) {
    this.#kafka = kafka;
    this.#moldau = moldau;
    this.#guide = guide;
  }

  async run(startMirrorMaker: () => ProgramProcess): Promise<void> {
    const producer = this.#producer;
    await this.#createTopic();
    producer.start(this.#kafka);
    const billing = this.#join(this.#kafka, 'billing', 'earliest');
    const audit = this.#join(this.#kafka, 'audit', 'earliest');
    await waitFor('both groups have committed on Kafka', async () => {
      const offsets = await Promise.all(['billing', 'audit'].map((id) => this.#committed(this.#kafka, id)));
      return offsets.flat().every((offset) => offset > PHASE_RECORDS);
    });

    const mirrorMaker = startMirrorMaker();
    await waitFor('MirrorMaker has translated offsets', async () => {
      assert.equal(mirrorMaker.exit, undefined, 'MirrorMaker must be running');
      return (await this.#committed(this.#moldau, 'billing')).every((offset) => offset > 0);
    });
    await this.#checkConfigs(TOPIC_CONFIGS);
    await this.#kafka.admin.configs.alter({ ...TOPIC, set: { 'segment.ms': '3600000' } });

    const movedBilling = await this.#moveLiveGroup(billing);
    await producer.stop();
    await this.#verifyCopy();
    const movedAudit = await this.#moveFinishedGroup(audit);
    await this.#guide.run('groups seek rollback');
    producer.start(this.#moldau);
    await this.#waitForNewRecords('both groups process records produced to Moldau', movedBilling, movedAudit);
    await this.#checkConfigs({ 'segment.ms': '3600000' });

    await mirrorMaker.kill();
    await producer.stop();
    await this.#finish('both groups have finished on Moldau', movedBilling, movedAudit);
    print(`billing repeated ${this.#countRepeats(billing, movedBilling)} of ${3 * producer.count} records`);
    assert.equal(this.#countRepeats(audit, movedAudit), 0, 'audit must not repeat records');
    await this.#rollBack(audit);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.allSettled([this.#producer, ...this.#members].map((application) => application.stop()));
  }

  /** Starts each partition with an aborted transaction, so that the offsets of the two clusters differ. */
  async #createTopic(): Promise<void> {
    await this.#kafka.admin.topics.create({ topic: 'orders', partitions: 3, configs: TOPIC_CONFIGS });
    await using producer = this.#kafka.producer({ transactionalId: 'aborted' });
    const aborted = producer.transaction(async (transaction) => {
      for (const partition of PARTITIONS) await transaction.send(ORDERS, { key: '', value: -1, partition });
      throw new Error('abort on purpose');
    });
    await assert.rejects(aborted, /abort on purpose/);
  }

  async #checkConfigs(expected: Readonly<Record<string, string>>): Promise<void> {
    await waitFor(`Moldau has the topic configs ${Object.keys(expected).join(', ')}`, async () => {
      const configs = await this.#moldau.admin.configs.describe(TOPIC);
      return Object.entries(expected).every(([name, value]) => configs.get(name)?.value === value);
    });
  }

  async #moveLiveGroup(member: GroupMember): Promise<GroupMember> {
    await member.stop();
    const exported = await this.#guide.run('groups export billing');
    const translated = PARTITIONS.map((id) =>
      Number(new RegExp(`^orders,${id},(\\d+)`, 'm').exec(exported)?.[1]),
    );
    const moved = this.#join(this.#moldau, 'billing', 'latest');
    await this.#waitForNewRecords('billing processes mirrored records on Moldau', moved);
    // MirrorMaker can advance the offsets between the export and the join.
    for (const id of PARTITIONS) {
      const first = moved.records[id]![0]!.offset;
      assert.ok(first >= translated[id]!, `billing resumed at ${first}, but the export was: ${exported}`);
    }
    return moved;
  }

  async #moveFinishedGroup(member: GroupMember): Promise<GroupMember> {
    const { count } = this.#producer;
    await this.#finish('audit has finished on Kafka', member);
    assert.notDeepEqual(await this.#committed(this.#kafka, 'audit'), [count, count, count]);
    await waitFor('the offsets of audit are translated exactly', async () =>
      (await this.#committed(this.#moldau, 'audit')).every((offset) => offset === count),
    );
    return this.#join(this.#moldau, 'audit', 'earliest');
  }

  async #verifyCopy(): Promise<void> {
    // The aborted record and its marker take two offsets on Kafka.
    const endOffset = this.#producer.count + 2;
    assert.match(await this.#guide.run('topics describe'), new RegExp(`\\b${endOffset}\\b`));
    await eventually(
      async () => {
        const lines = (await this.#guide.run('mm2-offsets')).split('\n');
        const copied = PARTITIONS.map((id) => lines.findLast((line) => line.includes(`"partition":${id}`)));
        for (const line of copied) assert.match(line ?? '', new RegExp(`"offset":${endOffset - 1}\\b`));
      },
      { timeoutMs: DEFAULT_TIMEOUT_MS, intervalMs: 1000 },
    );
    await this.#compareChecksums();
  }

  async #compareChecksums(): Promise<void> {
    const [kafka, moldau] = await Promise.all(
      [this.#guide.kafka, this.#guide.moldau].map((address) => this.#guide.run('cksum', `${address} `)),
    );
    assert.doesNotMatch(kafka!, / 0\n/, 'the checksum must cover some records');
    assert.equal(moldau, kafka, 'the clusters must have the same records');
  }

  async #rollBack(beforeMigration: GroupMember): Promise<void> {
    await this.#guide.run('-g rollback');
    await this.#compareChecksums();
    const returned = this.#join(this.#kafka, 'audit', 'latest');
    await this.#finish('audit has finished on Kafka after the rollback', returned);
    assert.equal(this.#countRepeats(beforeMigration, returned), 0);
  }

  /** Asserts that two runs of a group processed every record in order. Returns the size of their overlap. */
  #countRepeats(before: GroupMember, after: GroupMember): number {
    const all = Array.from({ length: this.#producer.count }, (_, value) => value);
    let repeats = 0;
    for (const id of PARTITIONS) {
      const first = before.records[id]!.map(({ value }) => value);
      const second = after.records[id]!.map(({ value }) => value);
      assert.deepEqual(first, all.slice(0, first.length));
      assert.deepEqual(second, all.slice(-second.length));
      const overlap = first.length + second.length - all.length;
      assert.ok(overlap >= 0, `${-overlap} records of partition ${id} were skipped`);
      repeats += overlap;
    }
    return repeats;
  }

  #join(cluster: Kafka, group: string, from: 'earliest' | 'latest'): GroupMember {
    const member = new GroupMember(cluster, group, from);
    this.#members.push(member);
    return member;
  }

  async #waitForNewRecords(description: string, ...members: GroupMember[]): Promise<void> {
    const target = this.#producer.count + PHASE_RECORDS;
    await waitFor(description, () => members.every((member) => member.hasReached(target)));
  }

  /** Stops the members once they have processed all records. */
  async #finish(description: string, ...members: GroupMember[]): Promise<void> {
    await waitFor(description, () => members.every((member) => member.hasReached(this.#producer.count - 1)));
    for (const member of members) await member.stop();
  }

  /** Returns the committed offset of each partition, or -1. */
  async #committed(cluster: Kafka, group: string): Promise<number[]> {
    const offsets = await cluster.admin.groups.committed(group);
    return PARTITIONS.map((id) => offsets.find(({ partition }) => partition === id)?.offset ?? -1);
  }
}

async function run(): Promise<void> {
  const programs = await JavaPrograms.install('java-migration', import.meta.dirname);
  const { cleanup } = suite;
  const directory = suite.scratchDirectory();
  const moldau = await startMoldau(['--set', 'group.initial.rebalance.delay.ms=0']);
  cleanup.defer(async () => void (await moldau.stop()));
  const kafka = await KafkaProcess.start(programs.installation, directory);
  cleanup.defer(() => kafka.stop('SIGKILL'));
  const guide = new Guide(kafka.bootstrap, moldau.bootstrap);
  const properties = join(directory, 'mm2.properties');
  writeFileSync(properties, guide.properties);
  const source = cleanup.use(connect({ brokers: [kafka.bootstrap] }));
  const target = cleanup.use(connect({ brokers: [moldau.bootstrap] }));
  let mirrorMaker: ProgramProcess | undefined;
  cleanup.defer(() => mirrorMaker?.kill());
  const command = programs.command(MIRROR_MAKER, [properties], 'warn');
  try {
    await cleanup
      .use(new Migration(source, target, guide))
      .run(() => (mirrorMaker = new ProgramProcess({ name: 'MirrorMaker', command })));
  } catch (error) {
    print(`end of MirrorMaker's log: ${mirrorMaker?.log.slice(-3000) ?? ''}`);
    print(`end of Moldau's log: ${moldau.log().slice(-1500)}`);
    throw error;
  }
  const topics = (await source.admin.topics.list()).map(({ name }) => name);
  assert.deepEqual(topics, ['orders'], 'MirrorMaker must not create topics on Kafka');
}

await suite.run(() => suite.test('migrates to Moldau and rolls back', run));
