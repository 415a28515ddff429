// Looks up the output topics that records choose. The task waits meanwhile, as it does for a schema.
//
// Invariant: a record joins a transaction only after its topic was found. A missing topic therefore fails
// that record, instead of every commit.

import { minutes, seconds, SerdeNotReadyError } from '@moldau/client';
import { toRecordLimits } from '../task/record-limits.ts';
import { codeOf, type Environment, reportDeniedConfigs } from './environment.ts';

const MAX_CHOSEN_TOPICS = 10_000;
/** How long a broker may take to create a topic automatically. */
const CREATION_TIMEOUT_MS = seconds(5);
const RECHECK_INTERVAL_MS = minutes(1);
const REJECTIONS: ReadonlySet<string | undefined> = new Set([
  'UNKNOWN_TOPIC_OR_PARTITION',
  'INVALID_TOPIC_EXCEPTION',
  'TOPIC_AUTHORIZATION_FAILED',
]);

export class ChosenTopics {
  readonly #found = new Set<string>();
  readonly #rejected = new Map<string, { readonly error: unknown; readonly untilMs: number }>();

  /** @throws SerdeNotReadyError until the topic has been looked up, and then the broker's error, if any */
  require(env: Environment, topic: string): void {
    if (this.#found.has(topic)) return;
    const rejection = this.#rejected.get(topic);
    if (rejection !== undefined && env.clock.monotonic() < rejection.untilMs) throw rejection.error;
    if (this.#found.size >= MAX_CHOSEN_TOPICS)
      throw new RangeError(
        `cannot write ${topic}, because to() has already chosen ${MAX_CHOSEN_TOPICS} topics`,
      );
    throw new SerdeNotReadyError(`the topic ${topic}`, () => this.#lookUp(env, topic));
  }

  async #lookUp(env: Environment, topic: string): Promise<void> {
    const { kafka, clock, config, topicLimits } = env;
    try {
      await kafka.cluster.topics([topic], { autoCreate: true, timeout: CREATION_TIMEOUT_MS });
    } catch (error) {
      if (!REJECTIONS.has(codeOf(error))) throw error;
      if (this.#rejected.size >= MAX_CHOSEN_TOPICS) this.#rejected.clear();
      this.#rejected.set(topic, { error, untilMs: clock.monotonic() + RECHECK_INTERVAL_MS });
      return;
    }
    for (const { value, error } of await kafka.admin.configs.describe([{ type: 'topic', name: topic }])) {
      reportDeniedConfigs(env, topic, error);
      topicLimits.set(topic, toRecordLimits(config.maxRecordBytes, value));
    }
    this.#found.add(topic);
  }
}
