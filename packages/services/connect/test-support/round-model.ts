// A source that marks boundaries, and a destination with a shared transaction, both without a database.
//
// The source's transaction N writes -N and then N to some partitions. So the last value of each partition
// shows which state the destination has.

import type { Kafka, TopicPartition } from '@moldau/client';
import { partitionKey } from '@moldau/primitives';
import { type ConnectorDefinition, defineSink, RewindError } from '../src/api/connector.ts';
import type { PartitionEnd, SourceCommit } from '../src/api/round-api.ts';
import type { BufferingSinkWriter, PartitionWriter } from '../src/api/writer-api.ts';
import { rejectDrill } from '../src/runtime/cluster-recovery.ts';

export const PARTITIONS = ['a', 'b'].flatMap((topic) => [0, 1].map((partition) => ({ topic, partition })));

/** Returns the last value of each of PARTITIONS after transaction `n`. */
export function stateAfter(n: number): number[] {
  return PARTITIONS.map((_, index) => n - (n % (index + 1)));
}

export class ModelSource {
  /** The last transaction that has been published. */
  n = 0;
  #ends = new Map<string, PartitionEnd>();
  readonly #kafka: Kafka;
  #producer: ReturnType<typeof createProducer>;

  constructor(kafka: Kafka) {
    this.#kafka = kafka;
    this.#producer = createProducer(kafka);
  }

  /** Returns a function that continues from here, as the source does after a restore of the broker. */
  save(): () => void {
    const { n } = this;
    const ends = new Map(this.#ends);
    return () => {
      this.n = n;
      this.#ends = new Map(ends);
      this.#producer = createProducer(this.#kafka);
    };
  }

  /** Publishes the next transaction in two Kafka transactions. The second one has `fields`. */
  async publish(fields: Partial<SourceCommit> = {}): Promise<void> {
    const n = ++this.n;
    const touched = PARTITIONS.filter((_, index) => n % (index + 1) === 0);
    await this.commit(touched, -n, { ...fields, state: 'partial' });
    await this.commit(touched, n, fields);
  }

  async commit(
    partitions: readonly TopicPartition[],
    value: number,
    fields: Partial<SourceCommit>,
  ): Promise<void> {
    const ownerEpoch = await rejectDrill(this.#kafka, {});
    await this.#producer.transaction(async (tx) => {
      for (const { topic, partition } of partitions) {
        const headers = { filler: 'x'.repeat(500) };
        const { offset } = await tx.send(topic, { partition, value: String(value), headers });
        this.#ends.set(partitionKey({ topic, partition }), { topic, partition, end: offset + 1 });
      }
      const commit: SourceCommit = {
        state: 'boundary',
        reason: 'is busy',
        timeMs: 0,
        ownerEpoch,
        ends: [...this.#ends.values()],
        heldTopics: [],
        differences: [],
        ...fields,
      };
      await tx.send('connect-offsets', { key: '["model",{}]', value: JSON.stringify(commit) });
    });
  }
}

function createProducer(kafka: Kafka) {
  return kafka.producer({ transactionalId: 'model' });
}

interface Row {
  readonly next: number;
  readonly history: string | undefined;
  readonly value: number;
}

interface Round {
  state: 'open' | 'broken' | 'committed' | 'rolled-back';
  readonly rows: Map<string, { readonly from: Row | undefined; readonly to: Row }>;
}

type Step = 'write' | 'commit' | 'committed';

export class ModelDestination {
  /** The values of PARTITIONS after each commit. */
  readonly states: number[][] = [];
  /** Runs in each step. It can wait, or throw. A RewindError in a write breaks the transaction. */
  onStep: (step: Step, topic?: string) => Promise<void> | void = () => {};
  readonly #rows = new Map<string, Row>();

  get values(): number[] {
    return PARTITIONS.map((partition) => this.#rows.get(partitionKey(partition))?.value ?? 0);
  }

  get plugin(): ConnectorDefinition {
    return defineSink({
      name: 'model',
      doc: 'for the test',
      configDef: {},
      storesOffsets: true,
      writesEvents: () => false,
      batchSize: () => 3,
      open: () => this.#open(),
    });
  }

  #open(): BufferingSinkWriter {
    let round: Round = { state: 'open', rows: new Map() };
    const end = (state: Round['state']): void => {
      round.state = state;
      round = { state: 'open', rows: new Map() };
    };
    return {
      storesHistory: true,
      openPartition: async (partition, _, ownership) => {
        const key = partitionKey(partition);
        const stored = this.#rows.get(key);
        const history = ownership?.claim(stored?.history);
        if (history !== undefined) this.#rows.set(key, { next: 0, value: 0, ...stored, history });
        return this.#createWriter(partition, () => round);
      },
      transaction: {
        createReader: () => (connector, _, offset) =>
          connector === 'model'
            ? { id: connector, connector, commit: offset as SourceCommit | undefined }
            : undefined,
        isBroken: () => round.state === 'broken',
        rollback: async () => end('rolled-back'),
        commit: async () => {
          await this.onStep('commit');
          const isCurrent = round.rows.entries().every(([key, { from }]) => this.#rows.get(key) === from);
          if (round.state === 'broken' || !isCurrent) throw new RewindError('Another worker has written.');
          for (const [key, { to }] of round.rows) this.#rows.set(key, to);
          this.states.push(this.values);
          await this.onStep('committed');
          end('committed');
        },
      },
    };
  }

  #createWriter(partition: TopicPartition, getRound: () => Round): PartitionWriter {
    const key = partitionKey(partition);
    let joined = getRound().rows.has(key) ? getRound() : undefined;
    let row = joined?.rows.get(key)?.to ?? this.#rows.get(key);
    let position = row?.next ?? 0;
    let format: ((next: number) => string) | undefined;
    let pending: { readonly next: number; readonly value: number } | undefined;
    let end = 0;
    return {
      get position() {
        return position;
      },
      history: row?.history,
      start: (start) => void ({ position, history: format } = start),
      async put(records, next) {
        end = next;
        pending = records.length === 0 ? undefined : { next, value: records.at(-1)!.value as number };
      },
      flush: async () => {
        if (joined?.state === 'rolled-back') throw new RewindError('The round was rolled back.');
        if (pending !== undefined) {
          const round = getRound();
          try {
            await this.onStep('write', partition.topic);
          } catch (error) {
            if (error instanceof RewindError) round.state = 'broken';
            throw error;
          }
          const to = { ...pending, history: format!(pending.next) };
          round.rows.set(key, { from: round.rows.has(key) ? round.rows.get(key)!.from : row, to });
          [row, position, joined, pending] = [to, to.next, round, undefined];
        }
        return (joined?.state ?? 'committed') === 'committed' ? Math.max(end, position) : 0;
      },
      discard: async () => void (pending = undefined),
    };
  }
}
