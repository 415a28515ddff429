// Finds out which partitions of a target accept records. A transaction that has added an unavailable
// partition can neither commit nor abort until that partition is back. It would delay the target's other
// deliveries.
//
// Invariant: the result is at most MAX_AGE_MS old, or RECHECK_MS while a partition is unavailable.

import { type Kafka, KafkaError } from '@moldau/client';
import { invariant } from '@moldau/primitives';
import { scheduleTopicOf } from '@moldau/protocol/records/schedule';

const MAX_AGE_MS = 1000;
const RECHECK_MS = 5000;
const TIMEOUT_MS = 2000;
/** Applies after no partition has responded. The broker may only be slow, and no other partition waits. */
const LONG_TIMEOUT_MS = 10_000;
/** A failover ends within this time. */
const LASTING_MS = 10_000;

export interface TargetState {
  readonly partitions: number;
  readonly unavailable: ReadonlySet<number>;
  /** True if some partition has been unavailable for longer than a failover takes. */
  readonly isLasting: boolean;
}

type Health =
  | { readonly state: 'available' }
  | { readonly state: 'degraded'; readonly unavailable: ReadonlySet<number>; readonly sinceMs: number };

export class TargetMonitor {
  readonly #kafka: Kafka;
  readonly #target: string;
  #health: Health = { state: 'available' };
  #nextCheckAtMs = -Infinity;
  #timeoutMs = TIMEOUT_MS;

  constructor(kafka: Kafka, target: string) {
    this.#kafka = kafka;
    this.#target = target;
  }

  /** @throws KafkaError, with code UNKNOWN_TOPIC_OR_PARTITION if the target does not exist */
  async describe(signal: AbortSignal): Promise<TargetState> {
    const { cluster } = this.#kafka;
    const topic = this.#target;
    const found = (await cluster.topics([topic], { allowMissing: true, signal })).get(topic);
    if (found === undefined)
      throw new KafkaError('UNKNOWN_TOPIC_OR_PARTITION', {
        message: 'the topic does not exist',
        topic,
        hint: `Create it to deliver its schedules, or delete the topic ${scheduleTopicOf(topic)} to discard them.`,
      });
    if (cluster.clock.monotonic() >= this.#nextCheckAtMs) await this.#check(found.partitions, signal);
    const health = this.#health;
    const partitions = found.partitions.length;
    const maxAgeMs = health.state === 'available' ? MAX_AGE_MS : RECHECK_MS;
    invariant(this.#nextCheckAtMs <= cluster.clock.monotonic() + maxAgeMs, 'a result is kept for too long');
    if (health.state === 'available') return { partitions, unavailable: new Set(), isLasting: false };
    const isLasting = cluster.clock.monotonic() - health.sinceMs >= LASTING_MS;
    return { partitions, unavailable: health.unavailable, isLasting };
  }

  /** A partition is available if its leader responds to ListOffsets. */
  async #check(partitions: readonly { readonly partition: number }[], signal: AbortSignal): Promise<void> {
    const { admin, cluster } = this.#kafka;
    const queries = partitions.map(({ partition }) => ({
      topic: this.#target,
      partition,
      at: 'latest' as const,
    }));
    const unavailable = new Set<number>();
    for (const { item, error } of await admin.offsets.list(queries, { signal, timeout: this.#timeoutMs }))
      if (error !== undefined) unavailable.add(item.partition);
    this.#timeoutMs = unavailable.size === partitions.length ? LONG_TIMEOUT_MS : TIMEOUT_MS;
    const nowMs = cluster.clock.monotonic();
    if (unavailable.size === 0) {
      this.#health = { state: 'available' };
      this.#nextCheckAtMs = nowMs + MAX_AGE_MS;
    } else {
      const sinceMs = this.#health.state === 'degraded' ? this.#health.sinceMs : nowMs;
      this.#health = { state: 'degraded', unavailable, sinceMs };
      this.#nextCheckAtMs = nowMs + RECHECK_MS;
    }
  }
}
