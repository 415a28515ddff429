// Stores the latest value of each metric that a client instance has pushed (KIP-714), for a metrics endpoint
// to read. Sums that are reported as deltas are accumulated into totals.
//
// Invariant: memory is bounded regardless of what clients push. When a limit is reached, the store finds the
// source address that uses the most memory and evicts that address's least recently updated client.
import { FairPool } from '../../resources/fair-pool.ts';
import type { MetricPoint } from './otlp-metrics.ts';
import type { ClientIdentity } from './subscription.ts';

interface ClientMetricValue {
  readonly name: string;
  /** The metric's attributes, sorted by name. */
  readonly attributes: readonly (readonly [name: string, value: string])[];
  /** A `gauge` is a current value. A `total` only increases, until the client restarts. */
  readonly kind: 'gauge' | 'total';
  readonly value: number;
}

export interface ClientMetricsSnapshot {
  readonly client: ClientIdentity;
  /** The time of the last push, in ms since the Unix epoch. */
  readonly pushedAtMs: number;
  readonly values: readonly ClientMetricValue[];
}

/** Read-only access to the stored metrics. */
export interface ClientMetrics {
  /**
   * Returns all clients whose values are not stale.
   *
   * @param nowMs ms since the Unix epoch
   */
  read(nowMs: number): ClientMetricsSnapshot[];
  /** The number of values dropped because of limits since startup. */
  readonly dropped: number;
}

export interface ClientMetricsLimits {
  /** The maximum number of client instances. Default 10,000. */
  readonly maxClients?: number;
  /** The maximum number of values per client. Default 1,000. A Java client has a few hundred. */
  readonly maxValuesPerClient?: number;
  /** The maximum number of values in total. Default 50,000. */
  readonly maxValues?: number;
  /** The maximum estimated memory use. Default 16 MB. */
  readonly maxBytes?: number;
  /**
   * The maximum combined length of a metric's name and attributes. Longer metrics are dropped. Default 512.
   */
  readonly maxNameLength?: number;
}

/**
 * A push is dropped entirely if any field of the client's identity, such as the client ID, is longer than
 * this.
 */
const MAX_IDENTITY_LENGTH = 512;
const CLIENT_BYTES = 600;
const VALUE_BYTES = 300;
/** The estimated bytes per character of a name. Each name is stored twice: as received and in the map key. */
const CHARACTER_BYTES = 2;

interface ClientEntry {
  bytes: number;
  client: ClientIdentity;
  pushedAtMs: number;
  expiresAtMs: number;
  readonly values: Map<string, ClientMetricValue>;
}

export class RecentClientMetrics implements ClientMetrics {
  readonly #limits: Required<ClientMetricsLimits>;
  /** The clients, keyed by client instance ID, with the least recently updated first. */
  readonly #clients = new Map<string, ClientEntry>();
  readonly #pool = new FairPool<string>();
  #values = 0;
  #bytes = 0;
  #dropped = 0;

  constructor(limits: ClientMetricsLimits = {}) {
    this.#limits = {
      maxClients: 10_000,
      maxValuesPerClient: 1_000,
      maxValues: 50_000,
      maxBytes: 16 * 1024 * 1024,
      maxNameLength: 512,
      ...limits,
    };
  }

  /** The estimated memory used by the stored values, in bytes. */
  get bytes(): number {
    return this.#bytes;
  }

  get dropped(): number {
    return this.#dropped;
  }

  /**
   * Stores the data points of one push.
   *
   * @param staleAfterMs how long `read` keeps returning the client's values after this push
   */
  record(
    client: ClientIdentity,
    points: readonly MetricPoint[],
    { nowMs, staleAfterMs }: { readonly nowMs: number; readonly staleAfterMs: number },
  ): void {
    if (Object.values(client).some((text) => text !== undefined && text.length > MAX_IDENTITY_LENGTH)) {
      this.#dropped += points.length;
      return;
    }
    const id = client.client_instance_id ?? '';
    const previous = this.#clients.get(id);
    const entry: ClientEntry = previous ?? {
      bytes: 0,
      client,
      pushedAtMs: 0,
      expiresAtMs: 0,
      values: new Map(),
    };
    if (previous === undefined) this.#grow(entry, CLIENT_BYTES);
    this.#grow(entry, identityBytes(client) - identityBytes(previous?.client));
    entry.client = client;
    entry.pushedAtMs = nowMs;
    entry.expiresAtMs = nowMs + staleAfterMs;
    this.#clients.delete(id);
    this.#clients.set(id, entry);
    for (const point of points) this.#storePoint(entry, point);
    this.#pool.set(id, [client.client_source_address], entry.bytes);
    this.#enforceLimits(nowMs, entry);
  }

  read(nowMs: number): ClientMetricsSnapshot[] {
    return [...this.#clients.values()]
      .filter(({ expiresAtMs }) => expiresAtMs > nowMs)
      .map(({ client, pushedAtMs, values }) => ({ client, pushedAtMs, values: [...values.values()] }));
  }

  #storePoint(entry: ClientEntry, { name, attributes, kind, value }: MetricPoint): void {
    const key = JSON.stringify([name, attributes]);
    const previous = entry.values.get(key);
    const full = previous === undefined && entry.values.size >= this.#limits.maxValuesPerClient;
    if (full || key.length > this.#limits.maxNameLength) {
      this.#dropped += 1;
      return;
    }
    if (previous === undefined) {
      this.#values += 1;
      this.#grow(entry, VALUE_BYTES + key.length * CHARACTER_BYTES);
    }
    entry.values.set(key, {
      name,
      attributes,
      kind: kind === 'gauge' ? 'gauge' : 'total',
      value: kind === 'delta' ? (previous?.value ?? 0) + value : value,
    });
  }

  /** Removes stale clients, then evicts clients until all limits hold or only one client remains. */
  #enforceLimits(nowMs: number, newest: ClientEntry): void {
    const { maxClients, maxValues, maxBytes } = this.#limits;
    for (const [id, entry] of this.#clients) {
      if (entry === newest || entry.expiresAtMs > nowMs) break;
      this.#remove(id);
    }
    const isFull = () =>
      this.#clients.size > maxClients || this.#values > maxValues || this.#bytes > maxBytes;
    while (this.#clients.size > 1 && isFull()) this.#remove(this.#pool.cacheVictim as string);
  }

  #remove(id: string): void {
    const entry = this.#clients.get(id) as ClientEntry;
    this.#clients.delete(id);
    this.#pool.delete(id);
    this.#values -= entry.values.size;
    this.#bytes -= entry.bytes;
  }

  #grow(entry: ClientEntry, bytes: number): void {
    entry.bytes += bytes;
    this.#bytes += bytes;
  }
}

function identityBytes(client: ClientIdentity | undefined): number {
  let characters = 0;
  for (const text of Object.values(client ?? {})) characters += text?.length ?? 0;
  return characters * CHARACTER_BYTES;
}
