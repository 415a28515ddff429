// A test fixture with an accumulator, a sender and model brokers for topic `t`, on a simulated clock.

import type { Random } from '@moldau/runtime';
import { SeededRandom, SimulatedClock } from '@moldau/runtime/simulated';
import type { TopicInfo } from '../../src/cluster/cluster.ts';
import type { KafkaError } from '../../src/errors/kafka-error.ts';
import { BufferPool } from '../../src/producer/batch/buffer-pool.ts';
import type { IdAndEpoch, ProducerIdentity } from '../../src/producer/producer-identity.ts';
import { type ProducerOptions, resolveProducerConfig } from '../../src/producer/producer-options.ts';
import { ProducerTopic, RecordAccumulator } from '../../src/producer/record-accumulator.ts';
import { Sender } from '../../src/producer/sender/sender.ts';
import type { StoredRecord } from '../../src/record.ts';
import { type Fault, ModelBrokers } from './model-broker.ts';

export interface SendResult {
  readonly value: number;
  readonly partition: number;
  stored?: StoredRecord;
  error?: KafkaError;
  notifications: number;
}

export interface SenderFixtureOptions extends ProducerOptions {
  readonly partitions?: number;
  readonly brokers?: number;
  readonly delay?: () => number;
  readonly fault?: () => Fault;
  readonly random?: Random;
}

export class SenderFixture {
  readonly clock = new SimulatedClock();
  readonly brokers: ModelBrokers;
  readonly sender: Sender;
  readonly topic: ProducerTopic;
  readonly memory: BufferPool;
  readonly results: SendResult[] = [];
  refreshCount = 0;
  memoryShort = false;
  readonly #accumulator: RecordAccumulator;

  constructor(options: SenderFixtureOptions = {}) {
    const { partitions = 1, brokers = 1, delay, fault, random = new SeededRandom(1), ...producer } = options;
    const config = resolveProducerConfig(producer, {
      requestTimeout: 30_000,
      retryBackoff: { initial: 10, max: 100 },
    });
    this.brokers = new ModelBrokers(this.clock, delay ?? (() => 1), fault ?? (() => ({ kind: 'fine' })));
    this.memory = new BufferPool(config.bufferMemory, config.batchSize);
    this.sender = new Sender({
      clock: this.clock,
      random,
      config,
      identity: new TestIdentity(config.idempotent),
      transport: this.brokers,
      pool: this.memory,
      events: {
        released: () => {},
        memoryShort: () => this.memoryShort,
        refreshMetadata: () => void this.refreshCount++,
        leaderMoved: (queue, leader, epoch) => this.sender.leaderChanged(queue, leader, epoch),
      },
    });
    this.brokers.sender = this.sender;
    this.topic = new ProducerTopic('t', random);
    this.setLeaders(
      Array.from({ length: partitions }, (_, partition) => partition % brokers),
      0,
    );
    this.#accumulator = new RecordAccumulator(this.clock, config, this.memory, this.sender);
  }

  /** Sets the leader of each partition. */
  setLeaders(leaders: readonly number[], leaderEpoch: number): void {
    this.brokers.leaders = leaders;
    const info: TopicInfo = {
      name: 't',
      id: new Uint8Array(16),
      internal: false,
      partitions: leaders.map((leader, partition) => ({
        partition,
        leader,
        leaderEpoch,
        replicas: [],
        isr: [],
        offline: [],
      })),
    };
    this.topic.update(info, (queue, leader, epoch) => this.sender.leaderChanged(queue, leader, epoch));
  }

  /** Sends the next number, padded to `padding` bytes. Returns false if no memory is available. */
  send(partition: number, padding = 0): boolean {
    const result: SendResult = { value: this.results.length, partition, notifications: 0 };
    const text = String(result.value).padStart(padding, '0');
    const batch = this.#accumulator.append(this.topic, {
      key: null,
      value: text,
      keyBytes: null,
      deferred: undefined,
      valueBytes: Buffer.from(text),
      headers: undefined,
      timestamp: this.clock.now(),
      partition,
    });
    if (batch === undefined) return false;
    this.results.push(result);
    batch.addCallbacks(
      this.clock.now(),
      (stored) => {
        result.stored = stored;
        result.notifications++;
      },
      (error) => {
        result.error = error;
        result.notifications++;
      },
    );
    return true;
  }

  log(partition = 0): number[] {
    return this.brokers.partition('t', partition).log;
  }
}

/** An idempotent identity that needs no broker. */
class TestIdentity implements ProducerIdentity {
  readonly transactionalId = null;
  readonly transactional = false;
  readonly sequenced: boolean;
  current: IdAndEpoch | undefined = { producerId: 1, producerEpoch: 0 };
  onReady = (): void => {};
  constructor(sequenced: boolean) {
    this.sequenced = sequenced;
  }
  ready(): boolean {
    return true;
  }
  acknowledged(): void {}
  failed(): void {}
  renew(newProducerId: boolean): boolean {
    const { producerId, producerEpoch } = this.current!;
    this.current = newProducerId
      ? { producerId: producerId + 1, producerEpoch: 0 }
      : { producerId, producerEpoch: producerEpoch + 1 };
    return true;
  }
  sendError(): undefined {
    return undefined;
  }
}
