// A test fixture with an accumulator, a sender and model brokers for topic `t`, on a simulated clock.

import type { Random } from '@moldau/runtime';
import { SeededRandom } from '@moldau/runtime/simulated/seeded-random.ts';
import { SimulatedClock } from '@moldau/runtime/simulated/simulated-clock.ts';

import type { TopicInfo } from '../../cluster/cluster.ts';
import type { KafkaError } from '../../errors/kafka-error.ts';
import type { StoredRecord } from '../../record.ts';
import { Accumulator } from '../accumulator.ts';
import { BatchMemory } from '../batch/batch-memory.ts';
import type { IdAndEpoch, ProducerIdentity } from '../producer-identity.ts';
import { type ProducerOptions, producerSettings } from '../producer-options.ts';
import { ProducerTopic } from '../producer-topic.ts';
import { type Fault, ModelBrokers } from './model-broker.ts';
import { Sender } from './sender.ts';

/** An idempotent identity that needs no broker. */
export class TestIdentity implements ProducerIdentity {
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
  renew(anotherId: boolean): boolean {
    const { producerId, producerEpoch } = this.current!;
    this.current = anotherId
      ? { producerId: producerId + 1, producerEpoch: 0 }
      : { producerId, producerEpoch: producerEpoch + 1 };
    return true;
  }
  refusal(): undefined {
    return undefined;
  }
}

export interface Fate {
  readonly value: number;
  readonly partition: number;
  stored?: StoredRecord;
  error?: KafkaError;
  times: number;
}

export interface UnderTestOptions extends ProducerOptions {
  readonly partitions?: number;
  readonly brokers?: number;
  readonly delay?: () => number;
  readonly fault?: () => Fault;
  readonly random?: Random;
}

export class SenderUnderTest {
  readonly clock = new SimulatedClock();
  readonly brokers: ModelBrokers;
  readonly sender: Sender;
  readonly topic: ProducerTopic;
  readonly memory: BatchMemory;
  readonly fates: Fate[] = [];
  readonly stale: string[] = [];
  short = false;
  readonly #accumulator: Accumulator;

  constructor(options: UnderTestOptions = {}) {
    const { partitions = 1, brokers = 1, delay, fault, random = new SeededRandom(1), ...producer } = options;
    const settings = producerSettings(producer, {
      requestTimeout: 30_000,
      retryBackoff: { initial: 10, max: 100 },
    });
    this.brokers = new ModelBrokers(this.clock, delay ?? (() => 1), fault ?? (() => ({ kind: 'fine' })));
    this.memory = new BatchMemory(settings.bufferMemory, settings.batchSize);
    this.sender = new Sender({
      clock: this.clock,
      random,
      settings,
      identity: new TestIdentity(settings.idempotent),
      transport: this.brokers,
      memory: this.memory,
      events: {
        released: () => {},
        memoryShort: () => this.short,
        stale: (reason) => this.stale.push(reason),
        leaderMoved: (queue, leader, epoch) => this.sender.leaderChanged(queue, leader, epoch),
      },
    });
    this.brokers.sender = this.sender;
    this.topic = new ProducerTopic('t', random);
    this.lead(
      Array.from({ length: partitions }, (_, partition) => partition % brokers),
      0,
    );
    this.#accumulator = new Accumulator(this.clock, settings, this.memory, this.sender);
  }

  /** Sets the leader of each partition. */
  lead(leaders: readonly number[], leaderEpoch: number): void {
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
    const fate: Fate = { value: this.fates.length, partition, times: 0 };
    const text = String(fate.value).padStart(padding, '0');
    const batch = this.#accumulator.append(this.topic, {
      key: null,
      value: text,
      keyBytes: null,
      valueBytes: Buffer.from(text),
      headers: undefined,
      timestamp: this.clock.now(),
      partition,
    });
    if (batch === undefined) return false;
    this.fates.push(fate);
    batch.addSender(
      this.clock.now(),
      (stored) => {
        fate.stored = stored;
        fate.times++;
      },
      (error) => {
        fate.error = error;
        fate.times++;
      },
    );
    return true;
  }

  log(partition = 0): number[] {
    return this.brokers.partition('t', partition).log;
  }
}
