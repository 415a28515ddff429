// Merges all client metrics subscriptions (KIP-714) that match a client into one: the union of their metrics,
// at the shortest interval.
//
// Invariants: the subscription ID is a hash of the client instance ID, the metrics and the interval. A push
// with a different ID is based on an outdated subscription.
import { crc32c } from '@moldau/protocol/records';

/** The client attributes that a subscription can match on. */
export const CLIENT_SELECTORS = [
  'client_instance_id',
  'client_id',
  'client_software_name',
  'client_software_version',
  'client_source_address',
  'client_source_port',
] as const;
export type ClientSelector = (typeof CLIENT_SELECTORS)[number];

/** Subscribes to all metrics. */
const ALL_METRICS = '*';

/** A pattern that must match the whole string. */
export interface TextPattern {
  matches(text: string): boolean;
}

/** One config resource of type client-metrics. */
export interface ClientMetricsSubscription {
  /** Metric name prefixes, or `*`. */
  readonly metrics: readonly string[];
  readonly intervalMs: number;
  /**
   * The patterns that select clients. A client must match all of them. If there are none, every client
   * matches.
   */
  readonly match: ReadonlyMap<ClientSelector, TextPattern>;
}

/** A client's value for each selector. Undefined if the client has not reported it. */
export type ClientIdentity = Readonly<Record<ClientSelector, string | undefined>>;

/** The merged subscription of one client. */
export interface ResolvedSubscription {
  readonly subscriptionId: number;
  /** The prefixes of the metrics to push. Empty if the client should push nothing. */
  readonly metrics: readonly string[];
  readonly pushIntervalMs: number;
}

/**
 * Merges the subscriptions that match the client.
 * @param defaultIntervalMs the push interval if no subscription matches. It is also the upper bound on the
 *   result's interval.
 */
export function resolveSubscription(
  client: ClientIdentity,
  subscriptions: Iterable<ClientMetricsSubscription>,
  defaultIntervalMs: number,
): ResolvedSubscription {
  const names = new Set<string>();
  let pushIntervalMs = defaultIntervalMs;
  for (const { metrics, intervalMs, match } of subscriptions) {
    if (!matches(client, match)) continue;
    for (const name of metrics) names.add(name);
    pushIntervalMs = Math.min(pushIntervalMs, intervalMs);
  }
  const metrics = names.has(ALL_METRICS) ? [ALL_METRICS] : [...names].sort();
  const hashInput = `${client.client_instance_id}/${pushIntervalMs}/${metrics.join(',')}`;
  // The protocol field is a signed 32-bit integer.
  return { subscriptionId: crc32c(Buffer.from(hashInput)) | 0, metrics, pushIntervalMs };
}

/**
 * A client attribute that is longer than this matches no pattern. The limit bounds the cost of trying every
 * subscription's patterns.
 */
const MAX_MATCHED_LENGTH = 512;

function matches(client: ClientIdentity, match: ReadonlyMap<ClientSelector, TextPattern>): boolean {
  for (const [selector, pattern] of match) {
    const value = client[selector];
    if (value === undefined || value.length > MAX_MATCHED_LENGTH || !pattern.matches(value)) return false;
  }
  return true;
}
