// Enforces connection limits:
//
// - per broker: `max.connections`, and the limit on open files
// - per listener: `listener.name.NAME.max.connections`
// - per address: `max.connections.per.ip` and its overrides
// - per principal: `moldau.max.connections.per.user`
// - per second: `max.connection.creation.rate`, per broker or listener. Connections above the rate are
//   delayed.
//
// As in Kafka, the inter-broker listener is exempt from the broker-wide limits if there are several
// listeners. A flood of clients must not prevent brokers from connecting to each other.
import { BROKER_PRINCIPAL } from '../security/acls/access.ts';
import { TokenBucket } from '../security/quotas/token-bucket.ts';
import { ANONYMOUS } from '../security/sasl/login.ts';
import type { BrokerSettings } from '../settings/broker-settings.ts';

/** A connection's remote address and the listener that accepted it. */
export interface Arrival {
  readonly address: string;
  readonly listener: string;
}

/** Kafka's default, meaning unlimited. */
const NO_RATE = 2_147_483_647;
/** A rate of 0 would cause an infinite delay. */
const LEAST_RATE = 0.1;

export class ConnectionLimits {
  readonly #settings: () => BrokerSettings;
  readonly #files: number;
  readonly #byAddress = new Map<string, number>();
  readonly #byListener = new Map<string, number>();
  readonly #byUser = new Map<string, number>();
  #total = 0;
  /** Keyed by listener name. The empty key is the broker-wide bucket. */
  readonly #permits = new Map<string, TokenBucket>();

  /**
   * @param config returns the current broker config
   * @param maxSockets the number of connections that the limit on open files allows
   */
  constructor(settings: () => BrokerSettings, files: number) {
    this.#settings = settings;
    this.#files = files;
  }

  /** True if inter-broker connections have pushed the total above `max.connections`. */
  get exceeded(): boolean {
    return this.#total > this.#settings().maxConnections;
  }

  /** Returns the limit that one more connection would exceed, or undefined if there is none. */
  refusal({ address, listener }: Arrival): string | undefined {
    const { maxConnections, maxConnectionsPerIp, maxConnectionsPerIpOverrides } = this.#settings();
    if (this.#total >= maxConnections && !this.#isOfBrokers(listener))
      return `max.connections=${maxConnections}`;
    if (this.#total >= this.#files)
      return `${this.#files} connections, derived from the limit on open files (ulimit -n)`;
    const ofListener = this.#limitsOf(listener)?.maxConnections ?? Infinity;
    if ((this.#byListener.get(listener) ?? 0) >= ofListener)
      return `listener.name.${listener.toLowerCase()}.max.connections=${ofListener}`;
    const ofAddress = maxConnectionsPerIpOverrides.get(address);
    if ((this.#byAddress.get(address) ?? 0) >= (ofAddress ?? maxConnectionsPerIp))
      return ofAddress === undefined
        ? `max.connections.per.ip=${maxConnectionsPerIp}`
        : `max.connections.per.ip.overrides=${address}:${ofAddress}`;
    return undefined;
  }

  /** Returns how long a new connection must wait before it is served. */
  delayMs(listener: string, nowMs: number): number {
    const ofAll = this.#isOfBrokers(listener) ? NO_RATE : this.#settings().maxConnectionCreationRate;
    const ofListener = this.#limitsOf(listener)?.connectionCreationRate ?? NO_RATE;
    return Math.max(this.#waitMs('', ofAll, nowMs), this.#waitMs(listener, ofListener, nowMs));
  }

  opened({ address, listener }: Arrival): void {
    this.#total += 1;
    count(this.#byAddress, address, 1);
    count(this.#byListener, listener, 1);
  }

  closed({ address, listener }: Arrival): void {
    this.#total -= 1;
    count(this.#byAddress, address, -1);
    count(this.#byListener, listener, -1);
  }

  /** Counts a connection against its principal. If that would exceed the limit, returns the limit instead. */
  entered(user: string): string | undefined {
    const { maxConnectionsPerUser } = this.#settings();
    const isSomebody = user !== ANONYMOUS && user !== BROKER_PRINCIPAL;
    if (isSomebody && (this.#byUser.get(user) ?? 0) >= maxConnectionsPerUser)
      return `moldau.max.connections.per.user=${maxConnectionsPerUser}`;
    count(this.#byUser, user, 1);
    return undefined;
  }

  left(user: string): void {
    count(this.#byUser, user, -1);
  }

  #limitsOf(listener: string): BrokerSettings['listeners'][number] | undefined {
    return this.#settings().listeners.find(({ name }) => name === listener);
  }

  #isOfBrokers(listener: string): boolean {
    const { listeners, peerListener } = this.#settings();
    return listeners.length > 1 && peerListener.name === listener;
  }

  #waitMs(key: string, perSecond: number, nowMs: number): number {
    if (perSecond === NO_RATE) return 0;
    const rate = Math.max(perSecond, LEAST_RATE);
    const permits = this.#permits.get(key) ?? new TokenBucket(rate, nowMs);
    this.#permits.set(key, permits);
    permits.take(1, rate, rate, nowMs);
    return Math.max(0, (-permits.tokens(rate, rate, nowMs) / rate) * 1000);
  }
}

function count(counts: Map<string, number>, key: string, change: number): void {
  const next = (counts.get(key) ?? 0) + change;
  if (next > 0) counts.set(key, next);
  else counts.delete(key);
}
