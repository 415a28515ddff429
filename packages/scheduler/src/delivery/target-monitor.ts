// Finds out which partitions of a target accept records. A transaction that has added an unavailable
// partition can neither commit nor abort until that partition is back. It would delay the target's other
// deliveries.
//
// Invariant: the result is at most MAX_AGE_MS old, or RECHECK_MS while a partition is unavailable.

import { type Kafka, KafkaError } from '@moldau/client';
import { scheduleTopicOf } from '@moldau/protocol/records/schedule';

const MAX_AGE_MS = 1000;
const RECHECK_MS = 5000;
const TIMEOUT_MS = 2000;
/** A failover ends within this time. */
const LASTING_MS = 10_000;

export interface TargetState {
  readonly partitions: number;
  readonly unavailable: ReadonlySet<number>;
  /** True if some partition has been unavailable for longer than a failover takes. */
  readonly isLasting: boolean;
}

export class TargetMonitor {
  readonly #kafka: Kafka;
  readonly #target: string;
  #unavailable: ReadonlySet<number> = new Set();
  #checkAtMs = -Infinity;
  #unavailableAtMs: number | undefined;

  constructor(kafka: Kafka, target: string) {
    this.#kafka = kafka;
    this.#target = target;
  }

  /** @throws KafkaError, with code UNKNOWN_TOPIC_OR_PARTITION if the target does not exist */
  async describe(signal: AbortSignal): Promise<TargetState> {
    const [{ admin, cluster }, topic] = [this.#kafka, this.#target];
    const found = (await cluster.topics([topic], { allowMissing: true, signal })).get(topic);
    if (found === undefined)
      throw new KafkaError('UNKNOWN_TOPIC_OR_PARTITION', {
        message: 'the topic does not exist',
        topic,
        hint: `Create it to deliver its schedules, or delete the topic ${scheduleTopicOf(topic)} to discard them.`,
      });
    if (cluster.clock.monotonic() >= this.#checkAtMs) {
      const queries = found.partitions.map(({ partition }) => ({ topic, partition, at: 'latest' as const }));
      const results = [...(await admin.offsets.list(queries, { signal, timeout: TIMEOUT_MS }))];
      this.#unavailable = new Set(
        results.flatMap(({ item, error }) => (error === undefined ? [] : [item.partition])),
      );
      this.#checkAtMs = cluster.clock.monotonic() + (this.#unavailable.size === 0 ? MAX_AGE_MS : RECHECK_MS);
      if (this.#unavailable.size === 0) this.#unavailableAtMs = undefined;
      else this.#unavailableAtMs ??= cluster.clock.monotonic();
    }
    return {
      partitions: found.partitions.length,
      unavailable: this.#unavailable,
      isLasting: cluster.clock.monotonic() - (this.#unavailableAtMs ?? Infinity) >= LASTING_MS,
    };
  }
}
