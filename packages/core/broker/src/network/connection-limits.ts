// Enforces connection limits:
// - per broker: `max.connections`, and the limit on open files
// - per listener: `listener.name.NAME.max.connections`
// - per address: `max.connections.per.ip` and its overrides
// - per principal: `moldau.max.connections.per.user`
// - per second: `max.connection.creation.rate`, per broker or listener. Connections above the rate are
//   delayed.
//
// As in Kafka, the inter-broker listener is exempt from `max.connections` and the broker-wide creation rate
// if there are several listeners. This keeps a flood of clients from preventing connections between brokers.
import { BROKER_PRINCIPAL } from '../security/acls/access-control.ts';
import { TokenBucket } from '../security/quotas/token-bucket.ts';
import { ANONYMOUS } from '../security/sasl/authenticator.ts';
import type { BrokerConfig } from '../config/broker-config.ts';

/** A connection's remote address and the listener that accepted it. */
export interface ConnectionOrigin {
  readonly address: string;
  readonly listener: string;
}

/** Kafka's default for `max.connection.creation.rate`, which means unlimited. */
const UNLIMITED_RATE = 2_147_483_647;
/** The lowest rate that is applied, in connections per second. A rate of 0 would cause an infinite delay. */
const MIN_RATE = 0.1;

export class ConnectionLimits {
  readonly #config: () => BrokerConfig;
  readonly #maxSockets: number;
  readonly #byAddress = new Map<string, number>();
  readonly #byListener = new Map<string, number>();
  readonly #byUser = new Map<string, number>();
  #total = 0;
  /**
   * The token buckets for the connection creation rate, keyed by listener name. The empty key is the
   * broker-wide bucket.
   */
  readonly #permits = new Map<string, TokenBucket>();

  /**
   * @param config returns the current broker config
   * @param maxSockets the number of connections that the limit on open files allows
   */
  constructor(config: () => BrokerConfig, maxSockets: number) {
    this.#config = config;
    this.#maxSockets = maxSockets;
  }

  /** True if inter-broker connections have pushed the total above `max.connections`. */
  get isOverMaxConnections(): boolean {
    return this.#total > this.#config().maxConnections;
  }

  /**
   * Returns a description of the limit that one more connection would exceed, or undefined if no limit would
   * be exceeded.
   */
  findExceededLimit({ address, listener }: ConnectionOrigin): string | undefined {
    const { maxConnections, maxConnectionsPerIp, maxConnectionsPerIpOverrides } = this.#config();
    if (this.#total >= maxConnections && !this.#isInterBrokerListener(listener))
      return `max.connections=${maxConnections}`;
    if (this.#total >= this.#maxSockets)
      return `${this.#maxSockets} connections, derived from the limit on open files (ulimit -n)`;
    const listenerLimit = this.#listenerConfig(listener)?.maxConnections ?? Infinity;
    if ((this.#byListener.get(listener) ?? 0) >= listenerLimit)
      return `listener.name.${listener.toLowerCase()}.max.connections=${listenerLimit}`;
    const addressLimit = maxConnectionsPerIpOverrides.get(address);
    if ((this.#byAddress.get(address) ?? 0) >= (addressLimit ?? maxConnectionsPerIp))
      return addressLimit === undefined
        ? `max.connections.per.ip=${maxConnectionsPerIp}`
        : `max.connections.per.ip.overrides=${address}:${addressLimit}`;
    return undefined;
  }

  /**
   * Counts a new connection against the creation rate limits. Returns how long the connection must wait
   * before it is served, in ms.
   */
  recordCreation(listener: string, nowMs: number): number {
    const brokerLimit = this.#isInterBrokerListener(listener)
      ? UNLIMITED_RATE
      : this.#config().maxConnectionCreationRate;
    const listenerLimit = this.#listenerConfig(listener)?.connectionCreationRate ?? UNLIMITED_RATE;
    return Math.max(this.#takeToken('', brokerLimit, nowMs), this.#takeToken(listener, listenerLimit, nowMs));
  }

  opened({ address, listener }: ConnectionOrigin): void {
    this.#total += 1;
    adjustCount(this.#byAddress, address, 1);
    adjustCount(this.#byListener, listener, 1);
  }

  closed({ address, listener }: ConnectionOrigin): void {
    this.#total -= 1;
    adjustCount(this.#byAddress, address, -1);
    adjustCount(this.#byListener, listener, -1);
  }

  /**
   * Counts a connection against its principal and returns undefined. If that would exceed the limit, counts
   * nothing and returns a description of the limit.
   */
  addUserConnection(user: string): string | undefined {
    const { maxConnectionsPerUser } = this.#config();
    const isAuthenticatedUser = user !== ANONYMOUS && user !== BROKER_PRINCIPAL;
    if (isAuthenticatedUser && (this.#byUser.get(user) ?? 0) >= maxConnectionsPerUser)
      return `moldau.max.connections.per.user=${maxConnectionsPerUser}`;
    adjustCount(this.#byUser, user, 1);
    return undefined;
  }

  removeUserConnection(user: string): void {
    adjustCount(this.#byUser, user, -1);
  }

  #listenerConfig(listener: string): BrokerConfig['listeners'][number] | undefined {
    return this.#config().listeners.find(({ name }) => name === listener);
  }

  #isInterBrokerListener(listener: string): boolean {
    const { listeners, peerListener } = this.#config();
    return listeners.length > 1 && peerListener.name === listener;
  }

  #takeToken(key: string, perSecond: number, nowMs: number): number {
    if (perSecond === UNLIMITED_RATE) return 0;
    const rate = Math.max(perSecond, MIN_RATE);
    const permits = this.#permits.get(key) ?? new TokenBucket(rate, nowMs);
    this.#permits.set(key, permits);
    permits.take(1, rate, rate, nowMs);
    return Math.max(0, (-permits.tokens(rate, rate, nowMs) / rate) * 1000);
  }
}

function adjustCount(counts: Map<string, number>, key: string, change: number): void {
  const next = (counts.get(key) ?? 0) + change;
  if (next > 0) counts.set(key, next);
  else counts.delete(key);
}
