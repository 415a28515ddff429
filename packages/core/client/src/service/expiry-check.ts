// Finds the records that retention would delete as soon as they are stored. A broker acknowledges such a
// record, as Kafka does, so each tool that writes records with their own timestamps checks them first.

import { days, hours, minutes, seconds } from '@moldau/primitives';
import type { Kafka } from '../kafka.ts';
import type { ScheduleOptions } from '../record.ts';
import { describeCleanup } from './topic-cleanup.ts';

interface Expired {
  /** A sentence that names the retention. */
  readonly problem: string;
  readonly remedy: string;
}

/** Returns undefined if the topic keeps the record. */
export type ExpiryCheck = (
  record: ScheduleOptions & { readonly timestamp?: number | undefined },
) => Expired | undefined;

/** Kafka's default. It is assumed if the client may not describe the topic's configs. */
const DEFAULT_RETENTION_MS = days(7);
const UNITS = Object.entries({ d: days(1), h: hours(1), m: minutes(1), s: seconds(1), ms: 1 });

/**
 * Reads the retention of a topic that exists.
 *
 * @throws KafkaError
 */
export async function openExpiryCheck(
  kafka: Kafka,
  topic: string,
  signal: AbortSignal,
): Promise<ExpiryCheck> {
  const cleanup = (await describeCleanup(kafka, [topic], signal)).get(topic);
  const maxAgeMs = cleanup?.maxTimestampAgeMs ?? DEFAULT_RETENTION_MS;
  return ({ timestamp = -1, deliverAt = 0, delay = 0 }) => {
    const storedAtMs = Math.max(kafka.cluster.clock.now() + delay, Number(deliverAt));
    if (timestamp < 0 || storedAtMs - timestamp <= maxAgeMs) return undefined;
    const [unit, unitMs] = UNITS.find(([, ms]) => maxAgeMs % ms === 0)!;
    const retention = `retention.ms=${maxAgeMs / unitMs}${unit}`;
    const time = `The timestamp ${new Date(timestamp).toJSON()}`;
    if (cleanup === undefined)
      return {
        problem: `${time} is beyond the default ${retention}, and the retention of ${topic} cannot be read.`,
        remedy: `Grant describe-configs on the topic ${topic}.`,
      };
    return {
      problem: `${time} is beyond the ${retention} of ${topic}, so the broker would delete the record.`,
      remedy: `Raise the retention, as in "moldau topics alter ${topic} -c retention.ms=-1".`,
    };
  };
}
