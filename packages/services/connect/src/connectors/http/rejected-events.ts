// Keeps rejected events as dead letters, and takes them back after a fix.
//
// A redrive copies a dead letter to the topic that its headers name. If that were the destination, one
// redrive would store every hostile event unchecked. So the headers name a topic that the collector consumes:
//
//     request ──────────────────> EventStore ──> clicks
//                                   ^    │
//     redrive.connect-NAME ─────────┘    └─────> dlq.connect-NAME
//              ^──────────── a redrive ──────────────┘
//
// Invariants:
// - A dead letter's value is the event exactly as it was sent.
// - A dead letter is one event, also if its value is an array. A redrive would otherwise multiply it.
// - A redriven event keeps its original time and facts, and is stored or rejected again at least once. It is
//   rejected if that time is beyond the topic's retention.
// - A failure here never affects valid events.
// - There are no topics and no consumer until the first rejection.

import { type ConsumerRecord, type Kafka, KafkaError, type Logger } from '@moldau/client';
import { waitAtMost } from '@moldau/client/cluster';
import {
  createTopicIfMissing,
  DeadLetterDraft,
  type ExpiryCheck,
  openExpiryCheck,
  SupervisedLoop,
} from '@moldau/client/service';
import { days, hours, minutes, sleep } from '@moldau/primitives';
import { RetriableError } from '../../api/connector.ts';
import { DeadLetterTopic, redriveTopic } from '../../runtime/dead-letter-topic.ts';
import { asSentence, errorMessage } from '../../toolkit/retry.ts';
import { type ByteBudget, type Payer, REDRIVE } from './byte-budget.ts';
import type { Enrichment } from './enrichment.ts';
import { estimateStoredBytes, type EventBatch, type EventStore, type EventRejection } from './event-store.ts';
import { type Rejections, REPORT_MS } from './rejections.ts';

interface RejectedEventsOptions {
  readonly kafka: Kafka;
  readonly connector: string;
  /** The topic of the valid events. */
  readonly topic: string;
  readonly store: EventStore;
  readonly budget: ByteBudget;
  readonly enrichment: Enrichment;
  readonly rejections: Rejections;
  readonly logger: Logger;
}

const RECEIVED_AT_HEADER = 'receivedAt';
/** Limits the memory of the dead letters that wait for the brokers. Heavy clients get half of it. */
const MAX_PENDING_BYTES = 16 * 1024 * 1024;
/** An estimate for the headers that describe the failure, without the message. */
const FAILURE_HEADER_BYTES = 500;
/** How long a response waits for its dead letters. */
const MAX_WAIT_MS = 2000;
const MAX_CONCURRENT_REDRIVES = 100;
const REDRIVE_WAITS = "Less than a quarter of the collector's budget is free.";
/** The records expire before the group's offsets do, so a collector that was stopped does not repeat them. */
const REDRIVE_TOPIC_CONFIGS = {
  'cleanup.policy': 'delete',
  'retention.ms': String(days(3)),
  'segment.ms': String(hours(6)),
};

export class RejectedEvents {
  readonly #options: RejectedEventsOptions;
  readonly #deadLetters: DeadLetterTopic;
  /** Also the id of the group that consumes it. */
  readonly #redriveTopic: string;
  readonly #loop: SupervisedLoop;
  readonly #ended: Promise<void>;
  readonly #closing = new AbortController();
  /** Aborted when this task has written its first dead letter. */
  readonly #firstLetter = new AbortController();
  #creating: Promise<unknown> | undefined;
  #loss = { warning: '', untilMs: -Infinity };
  #keptCount = 0;
  #pendingBytes = 0;

  constructor(options: RejectedEventsOptions) {
    const { kafka, connector, logger } = options;
    const { clock, random } = kafka.cluster;
    this.#options = options;
    this.#deadLetters = new DeadLetterTopic({ kafka, connector });
    this.#redriveTopic = redriveTopic(connector);
    this.#loop = new SupervisedLoop({
      clock,
      random,
      signal: this.#closing.signal,
      backoff: { initial: 1000, max: minutes(1) },
      describeError: errorMessage,
      onStalled: (reason) =>
        logger.warn({ event: 'collector.redrive_failed', reason }, 'redrive failed, will retry'),
    });
    this.#ended = this.#loop.repeat(() => this.#consumeRedrives());
  }

  get keptCount(): number {
    return this.#keptCount;
  }

  get warning(): string | undefined {
    if (this.#options.kafka.cluster.clock.monotonic() < this.#loss.untilMs) return this.#loss.warning;
    const { reason } = this.#loop.status;
    return reason && `The collector cannot take events from ${this.#redriveTopic}: ${asSentence(reason)}`;
  }

  /** Counts rejected events, and writes their dead letters if it can. Never rejects. */
  async keep(batch: EventBatch, client: string, rejected: readonly EventRejection[]): Promise<void> {
    const { kafka, budget, rejections } = this.#options;
    for (const { reason } of rejected) rejections.add(reason, 1);
    if (!(await this.#chargeFailures(client, rejected)))
      return this.#reportLoss("They exceed their client's part of the collector's budget.");
    const maxPendingBytes = budget.isHeavy(client) ? MAX_PENDING_BYTES / 2 : MAX_PENDING_BYTES;
    const writes: Promise<unknown>[] = [];
    for (const rejection of rejected) {
      if (this.#pendingBytes >= maxPendingBytes) {
        this.#reportLoss('Too many of them are waiting for the brokers.');
        break;
      }
      const events = [batch.events[rejection.index]!];
      const bytes = estimateStoredBytes({ ...batch, events }) + estimateFailureBytes(rejection);
      this.#pendingBytes += bytes;
      writes.push(
        this.#write(this.#draft(batch, rejection))
          .catch((error: unknown) => this.#reportLoss(errorMessage(error)))
          .finally(() => (this.#pendingBytes -= bytes)),
      );
    }
    await waitAtMost(kafka.cluster.clock, MAX_WAIT_MS, Promise.all(writes));
  }

  async close(): Promise<void> {
    this.#closing.abort();
    await this.#ended;
    await this.#deadLetters.close();
  }

  /** The store has already charged for the events themselves. */
  async #chargeFailures(payer: Payer, rejected: readonly EventRejection[]): Promise<boolean> {
    const bytes = rejected.reduce((sum, rejection) => sum + estimateFailureBytes(rejection), 0);
    return (await this.#options.budget.charge(payer, bytes)) === 'admitted';
  }

  #draft(
    { events, facts, receivedAt }: EventBatch,
    { index, reason, message }: EventRejection,
  ): DeadLetterDraft {
    const texts = [...facts, [RECEIVED_AT_HEADER, String(receivedAt)] as const];
    const headers = new Map(texts.map(([name, text]) => [name, Buffer.from(text)]));
    // A view would keep the whole body in memory.
    const value = new Uint8Array(events[index]!);
    return new DeadLetterDraft(
      { topic: this.#redriveTopic, partition: -1, offset: -1, key: null, value, headers },
      { format: 'kafka-connect', consumer: this.#options.connector, reason: message, details: { reason } },
    );
  }

  async #write(draft: DeadLetterDraft): Promise<void> {
    await (this.#creating ??= this.#createRedriveTopic().finally(() => (this.#creating = undefined)));
    await this.#deadLetters.send(draft);
    this.#keptCount++;
    this.#firstLetter.abort();
  }

  async #createRedriveTopic(): Promise<void> {
    const spec = { topic: this.#redriveTopic, partitions: 1, configs: REDRIVE_TOPIC_CONFIGS };
    await createTopicIfMissing(this.#options.kafka, spec).catch((error: unknown) => {
      // The dead letter is still worth keeping. The consumer reports the missing topic.
      if (!(error instanceof KafkaError && error.code.endsWith('_AUTHORIZATION_FAILED'))) throw error;
    });
  }

  #reportLoss(reason: string): void {
    const { kafka, logger } = this.#options;
    const nowMs = kafka.cluster.clock.monotonic();
    if (nowMs < this.#loss.untilMs) return;
    const topic = this.#deadLetters.name;
    const warning = `Some rejected events were not kept in ${topic}: ${asSentence(reason)}`;
    this.#loss = { warning, untilMs: nowMs + REPORT_MS };
    logger.warn({ event: 'collector.dead_letters_dropped', topic, reason }, 'rejected events were not kept');
  }

  async #consumeRedrives(): Promise<void> {
    const { kafka } = this.#options;
    const { signal } = this.#closing;
    const topic = this.#redriveTopic;
    const found = await kafka.cluster.topics([topic], { signal, allowMissing: this.#keptCount === 0 });
    // The task of another worker can create the topic, and then stop for good.
    if (!found.has(topic)) return sleep(kafka.cluster.clock, minutes(1), signal, this.#firstLetter.signal);
    await using consumer = kafka.consumer({ group: topic, topics: [topic], from: 'earliest' });
    this.#loop.reportProgress();
    for await (const { records } of consumer.batches({ max: MAX_CONCURRENT_REDRIVES, signal })) {
      // The operator has usually just changed the schema.
      await this.#loop.retry(() => this.#options.store.refreshSchema());
      const checkExpiry = await this.#loop.retry(() => openExpiryCheck(kafka, this.#options.topic, signal));
      await Promise.all(records.map((record) => this.#redrive(record, checkExpiry)));
      consumer.processed(records.at(-1)!);
      await consumer.commit();
    }
  }

  async #redrive({ value, headers, timestamp }: ConsumerRecord, checkExpiry: ExpiryCheck): Promise<void> {
    const { store, enrichment, rejections } = this.#options;
    const body = value instanceof Uint8Array ? value : new Uint8Array(0);
    const receivedAt = headers.text(RECEIVED_AT_HEADER) ?? '';
    const batch = {
      events: [body],
      facts: enrichment.fromRecord(headers),
      receivedAt: /^\d{1,15}$/.test(receivedAt) ? Number(receivedAt) : timestamp,
    };
    const expired = checkExpiry({ timestamp: batch.receivedAt });
    const rejected = await this.#loop.retry(async (): Promise<readonly EventRejection[]> => {
      if (expired !== undefined)
        return [{ index: 0, reason: 'schema', message: `${expired.problem} ${expired.remedy}` }];
      const result = await store.store(batch, REDRIVE);
      if (result.state === 'refused') throw new RetriableError(result.cause ?? REDRIVE_WAITS);
      return result.rejected;
    });
    for (const rejection of rejected) {
      rejections.add(rejection.reason, 1);
      await this.#loop.retry(async () => {
        if (!(await this.#chargeFailures(REDRIVE, [rejection]))) throw new RetriableError(REDRIVE_WAITS);
        await this.#write(this.#draft(batch, rejection));
      });
    }
  }
}

function estimateFailureBytes({ message }: EventRejection): number {
  return FAILURE_HEADER_BYTES + message.length;
}
