// Enforces one broker's client quotas: produce and fetch rates, request time and connection rate. This module
// only computes throttle times. The network layer applies them.
//
// For each request, the client's limit is looked up in QuotaLimits. The usage is recorded in one SampledRate,
// which is shared by all clients that share the limit. Callers check `active` first, so nothing is measured
// while no quotas exist.
//
// Invariants:
// - The memory used for rates is bounded (see TrackedClients).
// - A quota change takes effect with the next request. Usage measured before the change counts against the
//   new limit.
import { normalizeAddress } from '@moldau/protocol/acls';
import type { MetadataImage } from '../../metadata-image/image.ts';
import {
  CONSUMER_BYTE_RATE,
  PRODUCER_BYTE_RATE,
  type QuotaClient,
  QuotaLimits,
  REQUEST_PERCENTAGE,
  type ResolvedLimit,
} from './quota-limits.ts';
import { SampledRate } from './sampled-rate.ts';
import { TrackedClients } from './tracked-clients.ts';

/** The measurement period: `quota.window.num` windows of `quota.window.size.seconds`. */
export interface QuotaWindows {
  readonly count: number;
  readonly sizeMs: number;
}

/**
 * The number of quota types that are tracked separately: produce, fetch, request time, connections and
 * partition mutations.
 */
export const QUOTA_TYPE_COUNT = 5;

type Rates = TrackedClients<SampledRate>;

export class ClientQuotas {
  readonly #image: () => MetadataImage;
  readonly #windows: QuotaWindows;
  #quotas: MetadataImage['clientQuotas'] = new Map();
  #limits = new QuotaLimits(this.#quotas);
  readonly #produceRates: Rates;
  readonly #fetchRates: Rates;
  readonly #requestTime: Rates;
  readonly #connections: Rates;

  /**
   * @param image returns the current metadata image
   * @param maxBytesPerType the memory limit for each quota type
   */
  constructor(image: () => MetadataImage, windows: QuotaWindows, maxBytesPerType: number) {
    this.#image = image;
    this.#windows = windows;
    this.#produceRates = new TrackedClients(maxBytesPerType);
    this.#fetchRates = new TrackedClients(maxBytesPerType);
    this.#requestTime = new TrackedClients(maxBytesPerType);
    this.#connections = new TrackedClients(maxBytesPerType);
  }

  /** The estimated memory used by the measured rates, in bytes. */
  get bytes(): number {
    return (
      this.#produceRates.bytes + this.#fetchRates.bytes + this.#requestTime.bytes + this.#connections.bytes
    );
  }

  /**
   * True if any quota is defined. Reading this property also reloads the limits if they have changed, so read
   * it before calling the other methods.
   */
  get active(): boolean {
    const { clientQuotas } = this.#image();
    if (clientQuotas !== this.#quotas) this.#refresh(clientQuotas);
    return clientQuotas.size > 0;
  }

  /** Records a Produce request and returns the throttle time in ms. */
  recordProduce(client: QuotaClient, bytes: number, nowMs: number): number {
    const quota = this.#limits.find(PRODUCER_BYTE_RATE, client);
    return quota === undefined ? 0 : this.#record(this.#produceRates, client, quota, bytes, nowMs);
  }

  /**
   * Returns the largest size, in bytes, that a single fetch response can have without exceeding the quota.
   * Returns Infinity if the client has no fetch quota.
   */
  maxFetchBytes(client: QuotaClient): number {
    const quota = this.#limits.find(CONSUMER_BYTE_RATE, client);
    if (quota === undefined) return Number.POSITIVE_INFINITY;
    return (quota.limit * (this.#windows.count - 1) * this.#windows.sizeMs) / 1000;
  }

  /**
   * Records a fetch response and returns the throttle time in ms. The first fetch after an idle period is
   * never throttled, because the client could otherwise never read a batch larger than `maxFetchBytes`. That
   * fetch still counts towards the quota, so the client's next fetch can be throttled.
   */
  recordFetch(client: QuotaClient, bytes: number, nowMs: number): number {
    const quota = this.#limits.find(CONSUMER_BYTE_RATE, client);
    if (quota === undefined) return 0;
    const wasIdle = this.#rate(this.#fetchRates, quota.sharingKey, client.principal, nowMs).rate(nowMs) === 0;
    const excessMs = this.#record(this.#fetchRates, client, quota, bytes, nowMs);
    return wasIdle ? 0 : excessMs;
  }

  /** Undoes `recordFetch` for a response that was not sent. */
  unrecordFetch(client: QuotaClient, bytes: number, nowMs: number): void {
    const quota = this.#limits.find(CONSUMER_BYTE_RATE, client);
    if (quota !== undefined)
      this.#rate(this.#fetchRates, quota.sharingKey, client.principal, nowMs).record(-bytes, nowMs);
  }

  /** Records request processing time and returns the throttle time in ms, capped at one window. */
  recordRequestTime(client: QuotaClient, processingMs: number, nowMs: number): number {
    const quota = this.#limits.find(REQUEST_PERCENTAGE, client);
    if (quota === undefined) return 0;
    return Math.min(
      this.#windows.sizeMs,
      this.#record(this.#requestTime, client, quota, percentOfSecond(processingMs), nowMs),
    );
  }

  /**
   * Records request processing time without throttling this request. The time still counts towards the quota
   * when the client's next request is checked.
   */
  recordRequestTimeUnthrottled(client: QuotaClient, processingMs: number, nowMs: number): void {
    const quota = this.#limits.find(REQUEST_PERCENTAGE, client);
    if (quota === undefined) return;
    this.#rate(this.#requestTime, quota.sharingKey, client.principal, nowMs).record(
      percentOfSecond(processingMs),
      nowMs,
    );
  }

  /**
   * Records a new connection. Returns 0 if the connection is within the quota. Otherwise returns a delay in
   * ms (at most one window), after which the caller must close the connection. A rejected connection does not
   * count towards the quota.
   */
  recordConnection(address: string, nowMs: number): number {
    const limit = this.#limits.connectionRate(address);
    if (limit === undefined) return 0;
    const rate = this.#rate(this.#connections, normalizeAddress(address), '', nowMs);
    rate.record(1, nowMs);
    const excessMs = rate.throttleMs(limit, nowMs);
    if (excessMs > 0) rate.record(-1, nowMs);
    return Math.min(this.#windows.sizeMs, excessMs);
  }

  #record(
    rates: Rates,
    client: QuotaClient,
    { limit, sharingKey }: ResolvedLimit,
    value: number,
    nowMs: number,
  ): number {
    const rate = this.#rate(rates, sharingKey, client.principal, nowMs);
    rate.record(value, nowMs);
    return rate.throttleMs(limit, nowMs);
  }

  #rate(rates: Rates, sharingKey: string, principal: string, nowMs: number): SampledRate {
    return rates.get(
      sharingKey,
      nowMs,
      () => new SampledRate(this.#windows.count, this.#windows.sizeMs),
      principal,
    );
  }

  #refresh(quotas: MetadataImage['clientQuotas']): void {
    this.#quotas = quotas;
    this.#limits = new QuotaLimits(quotas);
    if (quotas.size > 0) return;
    for (const rates of [this.#produceRates, this.#fetchRates, this.#requestTime, this.#connections])
      rates.clear();
  }
}

/** Converts milliseconds to a percentage of one second, which is the unit of `request_percentage`. */
function percentOfSecond(ms: number): number {
  return ms / 10;
}
