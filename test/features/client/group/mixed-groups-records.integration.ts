// Tests groups that mix our consumers with Java and librdkafka consumers while a producer writes. Members
// join, leave and are killed. Every record must be consumed, and only a killed member may cause a duplicate.
//
// The `default` case uses the default assignors of each library: range and cooperative-sticky (Java), range
// and roundrobin (librdkafka), and cooperative-sticky and range (ours).
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { connect, type ConsumerOptions, type Kafka } from '@moldau/client';
import { CLEAN_EXIT, poll, waitUntil } from '@moldau/runtime/test-support';
import { isSkippable } from '../../../harness/missing-tool.ts';
import { stimulusDelay } from '../../../harness/stimulus-delay.ts';
import { clusterForFile } from '../cluster-under-test.ts';
import { DisconnectingNetwork } from '../disconnecting-network.ts';
import {
  javaMember,
  librdkafkaMember,
  type ThirdPartyMember,
  type MemberOptions,
} from './third-party-member.ts';

const PARTITIONS = 7;
const BURST_SIZE = 300;
const BURST_INTERVAL_MS = 100;
/** The number of records that are written between two changes of the group. */
const RECORDS_PER_STEP = 4500;
const TIMEOUT_MS = 120_000;

const testCluster = await clusterForFile();

class RecordGroup {
  readonly topic: string;
  readonly options: MemberOptions;
  readonly #kafka: Kafka;
  /** The members that consumed each record, in order. */
  readonly #seen: string[][] = [];
  readonly #readers = new Set<string>();
  readonly #killed = new Set<string>();
  readonly #ours = new Map<string, { kill(): void; leave(): Promise<void> }>();
  readonly #thirdParty = new Map<string, ThirdPartyMember>();
  readonly #failures: unknown[] = [];
  #writing: Promise<unknown> | undefined;
  #isWriting = false;

  constructor(assignor: MemberOptions['assignor']) {
    this.topic = testCluster.uniqueName('mixed-records');
    const group = testCluster.uniqueName('mixed-records-group');
    this.options = { brokers: testCluster.brokers, group, topic: this.topic, protocol: 'classic', assignor };
    this.#kafka = connect({ brokers: testCluster.brokers });
  }

  async create(): Promise<void> {
    const { topics } = this.#kafka.admin;
    await topics.create({ topic: this.topic, partitions: PARTITIONS });
    // Wait for the metadata to propagate, because kcat exits if the topic is unknown.
    await topics.describe(this.topic);
  }

  /** Writes until `stopWriting`, so that every change of the group happens under load. */
  startWriting(): void {
    this.#isWriting = true;
    this.#writing = this.#write().catch((error: unknown) => this.#failures.push(error));
  }

  async stopWriting(): Promise<void> {
    this.#isWriting = false;
    await this.#writing;
  }

  /** Waits until RECORDS_PER_STEP more records are written. */
  async waitForWrites(): Promise<void> {
    const goal = this.#seen.length + RECORDS_PER_STEP;
    await waitUntil(() => this.#seen.length >= goal || this.#failures.length > 0);
    assert.deepEqual(this.#failures, []);
  }

  async #write(): Promise<void> {
    const producer = this.#kafka.producer();
    while (this.#isWriting) {
      const numbers = Array.from({ length: BURST_SIZE }, () => String(this.#seen.push([]) - 1));
      await Promise.all([
        producer.sendMany(
          this.topic,
          numbers.map((value) => ({ value, partition: Number(value) % PARTITIONS })),
        ),
        stimulusDelay(BURST_INTERVAL_MS),
      ]);
    }
    await producer.close();
  }

  /** Adds one of our consumers, with its own client so that it can be killed. */
  join(name: string): void {
    const network = new DisconnectingNetwork();
    const kafka = connect({ brokers: testCluster.brokers, clientId: name, runtime: { network } });
    const { group, assignor } = this.options;
    const options: ConsumerOptions<string> = {
      topics: [this.topic],
      group,
      from: 'earliest',
      protocol: 'classic',
      ...(assignor === 'default' ? {} : { assignors: [assignor] }),
      sessionTimeout: 6_000,
      heartbeatInterval: 300,
      autoCommit: { interval: 200 },
    };
    const consumer = kafka.consumer(options);
    const read = async (): Promise<void> => {
      for await (const { value } of consumer) this.#recordConsumed(name, Buffer.from(value!).toString());
    };
    const finished = read().catch((error: unknown) => {
      if (!network.isDown) this.#failures.push(error);
    });
    this.#ours.set(name, {
      kill: () => {
        network.isDown = true;
        network.disconnectAll();
        kafka.close().catch(() => {}); // It cannot commit or leave the group.
      },
      leave: async () => {
        await consumer.close();
        await finished;
        await kafka.close();
      },
    });
  }

  async joinThirdParty(name: string, start: typeof javaMember): Promise<void> {
    const member = await start({ ...this.options, onRecord: (value) => this.#recordConsumed(name, value) });
    this.#thirdParty.set(name, member);
  }

  async leave(name: string): Promise<void> {
    await this.#ours.get(name)?.leave();
    const exit = (await this.#thirdParty.get(name)?.stop()) ?? CLEAN_EXIT;
    if (exit !== CLEAN_EXIT) this.#failures.push(`${name} ${exit}; ${this.#thirdPartyOutput()}`);
    this.#ours.delete(name);
    this.#thirdParty.delete(name);
  }

  async kill(name: string): Promise<void> {
    this.#killed.add(name);
    this.#ours.get(name)?.kill();
    await this.#thirdParty.get(name)?.kill();
    this.#ours.delete(name);
    this.#thirdParty.delete(name);
  }

  /** Waits until every third-party member has an assignment. */
  async waitForThirdParty(): Promise<void> {
    const joined = (): boolean => [...this.#thirdParty.values()].every(({ owned }) => owned.length > 0);
    await poll(joined, { timeoutMs: TIMEOUT_MS, intervalMs: 50 });
    assert.ok(joined(), `not all members joined; ${this.#thirdPartyOutput()}`);
  }

  /** Waits until each named member has consumed a record. */
  async waitForRecordsFrom(...names: readonly string[]): Promise<void> {
    await poll(() => names.every((name) => this.#readers.has(name)), {
      timeoutMs: TIMEOUT_MS,
      intervalMs: 50,
    });
    for (const name of names)
      assert.ok(this.#readers.has(name), `${name} consumed no records; ${this.#thirdPartyOutput()}`);
  }

  async waitForAllRecords(): Promise<void> {
    await poll(() => this.#seen.every((members) => members.length > 0), {
      progress: () => this.#seen.filter((members) => members.length > 0).length,
      timeoutMs: TIMEOUT_MS,
      intervalMs: 50,
    });
  }

  verify(): void {
    assert.deepEqual(this.#failures, []);
    const missing = this.#seen.flatMap((members, number) => (members.length === 0 ? [number] : []));
    assert.deepEqual(
      missing.slice(0, 10),
      [],
      `${missing.length} records were not consumed; ${this.#thirdPartyOutput()}`,
    );
    const unexplained = this.#seen.flatMap((members, number) =>
      members.filter((name) => !this.#killed.has(name)).length > 1
        ? [`${number}: ${members.join(', ')}`]
        : [],
    );
    assert.deepEqual(
      unexplained.slice(0, 10),
      [],
      `${unexplained.length} records were consumed twice; ${this.#thirdPartyOutput()}`,
    );
  }

  async end(): Promise<void> {
    await this.stopWriting();
    await Promise.all([...this.#ours.keys(), ...this.#thirdParty.keys()].map((name) => this.leave(name)));
    await this.#kafka.close();
  }

  /** Returns the recent output of the third-party members. */
  #thirdPartyOutput(): string {
    return [...this.#thirdParty]
      .map(([name, { lines }]) => `${name}: ${lines.slice(-8).join(' | ')}`)
      .join('\n');
  }

  #recordConsumed(name: string, value: string): void {
    this.#seen[Number(value)]!.push(name);
    this.#readers.add(name);
  }
}

describe(
  'a mixed group consumes every record, with duplicates only after a kill',
  { concurrency: true },
  () => {
    for (const assignor of ['cooperative-sticky', 'range', 'default'] as const) {
      test(assignor, async (t) => {
        const group = new RecordGroup(assignor);
        try {
          await group.create();
          group.join('ours-1');
          await group.joinThirdParty('java', javaMember);
          await group.joinThirdParty('librdkafka', librdkafkaMember);
          await group.waitForThirdParty();
          group.startWriting();
          group.join('ours-2');
          await group.waitForRecordsFrom('ours-1', 'ours-2', 'java', 'librdkafka');
          await group.leave('ours-1');
          group.join('ours-3');
          await group.waitForWrites();
          await group.kill('ours-2');
          await group.waitForWrites();
          await group.kill('librdkafka');
          group.join('ours-4');
          await group.waitForWrites();
          await group.leave('java');
          await group.waitForWrites();
          await group.stopWriting();
          await group.waitForAllRecords();
          group.verify();
        } catch (error) {
          if (!isSkippable(error)) throw error;
          t.skip((error as Error).message);
        } finally {
          await group.end();
        }
      });
    }
  },
);
