// The committed records and offsets of one source, in memory. source-producer.test.ts checks that the real
// producer and broker give the same guarantee.
//
// Invariant: the records and the offsets of a transaction appear together, or not at all.

import assert from 'node:assert/strict';
import { partitionForKey } from '@moldau/client/records';
import type {
  SourceOffset,
  SourcePartition,
  SourceRecord,
  SourceTopics,
  SourceTransaction,
  SourceTransactions,
  WrittenRecord,
} from '@moldau/connect/toolkit';
import type { SourceProcess } from './model-database.ts';

const PRODUCER_ID = 1;
const KEYS_PER_FETCH = 10;

export interface CommittedRecord {
  readonly topic: string;
  readonly partition: number;
  /** The key as JSON. */
  readonly key: string | undefined;
  readonly value: unknown;
  /** The number of its Kafka transaction. */
  readonly transaction: number;
  /** For how long that transaction was open before its commit was requested. */
  readonly openMs: number;
}

type SentRecord = Omit<CommittedRecord, 'openMs'>;

export interface KafkaModelOptions {
  readonly partitions: number;
  /** The topic whose records a transform would turn into the events of an outbox. */
  readonly routedTopic: string | undefined;
}

export class KafkaModel {
  sendsSingly = false;
  /** Called after each commit, with its offsets. */
  onCommit: (offsets: readonly (readonly [SourcePartition, SourceOffset | undefined])[]) => void = () => {};
  /** Throws to reject a record, as a converter does. */
  checkRecord: (record: SourceRecord) => void = () => {};
  readonly #options: KafkaModelOptions;
  readonly #topics = new Map<string, CommittedRecord[]>();
  readonly #offsets = new Map<string, SourceOffset | null>();
  #transactions = 0;
  #uncommitted: readonly SentRecord[] = [];

  constructor(options: KafkaModelOptions) {
    this.#options = options;
  }

  /** Returns the records of all partitions, in the order in which they were sent. */
  read(topic: string): readonly CommittedRecord[] {
    return this.#topics.get(topic) ?? [];
  }

  get(partition: SourcePartition): SourceOffset | undefined {
    return this.#offsets.get(Object.values(partition).join()) ?? undefined;
  }

  connect(process: SourceProcess): SourceTransactions {
    this.#uncommitted = [];
    return {
      get: (partition) => this.get(partition),
      getLatest: (partition) => this.get(partition),
      createTopic: (topic) => Promise.resolve(void this.#openTopic(topic)),
      run: (body) => this.#run(process, body),
      findRecoveryPoint: () => Promise.resolve(undefined),
      topics: this.#connectTopics(process),
      producerId: PRODUCER_ID,
      sendsSingly: () => this.sendsSingly,
      hidesFields: false,
      hidesEventFields: false,
      hasEventRouter: this.#options.routedTopic !== undefined,
      lastFailoverMs: undefined,
      findClusterRegistry: () => assert.fail('the model has no registry'),
      registries: [],
    };
  }

  async #run<T>(
    { step, clock }: SourceProcess,
    body: (transaction: SourceTransaction) => Promise<T> | T,
  ): Promise<T> {
    const transaction = ++this.#transactions;
    const startedAtMs = clock.monotonic();
    const sent: SentRecord[] = [];
    this.#uncommitted = sent;
    const offsets = new Map<string, readonly [SourcePartition, string]>();
    const result = await body({
      send: async (records) => {
        for (const record of records) this.checkRecord(record);
        if (records.length > 0)
          await step('send', () => sent.push(...records.map((record) => this.#convert(record, transaction))));
      },
      flush: () => Promise.resolve(this.#listLastRecords(sent)),
      setOffset: (partition, offset) =>
        offsets.set(Object.values(partition).join(), [partition, JSON.stringify(offset)]),
    });
    const openMs = clock.monotonic() - startedAtMs;
    await step('commit', () => {
      assert.equal(transaction, this.#transactions, 'two Kafka transactions overlap');
      for (const record of sent.splice(0)) this.#openTopic(record.topic).push({ ...record, openMs });
      for (const [key, [, text]] of offsets) this.#offsets.set(key, JSON.parse(text) as SourceOffset | null);
      this.onCommit(Array.from(offsets.values(), ([partition]) => [partition, this.get(partition)]));
    });
    return result;
  }

  #listLastRecords(sent: readonly SentRecord[]): WrittenRecord[] {
    return Array.from(
      Map.groupBy(sent, ({ topic, partition }) => `${topic}:${partition}`).values(),
      (records) => {
        const { topic, partition } = records[0]!;
        const earlier = this.read(topic).filter((record) => record.partition === partition).length;
        return {
          topic,
          partition,
          offset: earlier + records.length - 1,
          leaderEpoch: 0,
          producerId: PRODUCER_ID,
        };
      },
    );
  }

  #openTopic(topic: string): CommittedRecord[] {
    if (!this.#topics.has(topic)) this.#topics.set(topic, []);
    return this.#topics.get(topic)!;
  }

  #convert(record: SourceRecord, transaction: number): SentRecord {
    const key =
      record.keyBytes === undefined
        ? (JSON.stringify(record.key) as string | undefined)
        : Buffer.from(record.keyBytes).toString();
    const partition = record.partition ?? partitionForKey(Buffer.from(key!), this.#options.partitions);
    return { topic: record.topic!, partition, key, value: record.value, transaction };
  }

  #connectTopics({ step }: SourceProcess): SourceTopics {
    const { partitions, routedTopic } = this.#options;
    const read = this.read.bind(this);
    const readPartitions = (topic: string): SentRecord[][] => {
      const records = [...read(topic), ...this.#uncommitted.filter((record) => record.topic === topic)];
      return Array.from({ length: partitions }, (_, index) =>
        records.filter(({ partition }) => partition === index),
      );
    };
    return {
      encodeKey: (_topic, _schema, key) => Promise.resolve(Buffer.from(JSON.stringify(key))),
      editValue: () => assert.fail('the model reads no values'),
      setLayout: () => {},
      findDestination: (topic) => topic,
      findTransformEffect: (topic) => (topic === routedTopic ? 'makes-events' : 'keeps-keys'),
      findOrigin: () => undefined,
      describe: (topics) =>
        step('describe the topics', () => ({
          clusterId: 'cluster',
          topics: new Map(
            topics
              .filter((topic) => this.#topics.has(topic))
              .map((id) => [id, { id, partitions, startOffset: 0, endOffset: read(id).length }]),
          ),
        })),
      findEnd: (id) =>
        step('find the end', () => ({ id, offsets: readPartitions(id).map(({ length }) => length) })),
      async *readKeys(topic, after) {
        for (const [partition, records] of readPartitions(topic).entries()) {
          const keys = records.slice(after?.offsets[partition]).map(({ key, value }) => ({
            partition,
            key: JSON.parse(key ?? 'null') as unknown,
            bytes: key === undefined ? null : Buffer.from(key),
            types: null,
            isTombstone: value === null,
          }));
          while (keys.length > 0) yield await step('read keys', () => keys.splice(0, KEYS_PER_FETCH));
        }
      },
      // The model loses no committed record.
      checkRecords: (records) => Promise.resolve(records.map(() => ({ state: 'present', leaderEpoch: 0 }))),
      findCommitted: () => assert.fail('the model never fails over'),
    };
  }
}
