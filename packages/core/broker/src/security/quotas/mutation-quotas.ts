// Limits the rate at which a client creates and deletes partitions (KIP-599), using a token bucket with one
// token per partition.
//
// - Strict mode applies to request versions that support THROTTLING_QUOTA_EXCEEDED. A mutation is rejected
//   while the token count is negative.
// - Permissive mode applies to older versions. Every mutation is applied, and the connection is throttled
//   until the token count is back at zero.
//
// In both modes, a mutation of any size is allowed if the token count is not negative beforehand.
//
// All brokers of a process share one instance. This resembles Kafka, where the controller enforces this quota
// for all brokers.
import { ErrorCode } from '@moldau/protocol';
import type { Clock } from '@moldau/runtime';
import { errorOutcome, type Outcome } from '../../config/outcome.ts';
import type { MetadataImage } from '../../metadata-image/image.ts';
import type { QuotaWindows } from './client-quotas.ts';
import { CONTROLLER_MUTATION_RATE, type QuotaClient, QuotaLimits } from './quota-limits.ts';
import { TokenBucket } from './token-bucket.ts';
import { TrackedClients } from './tracked-clients.ts';

export class MutationQuotas {
  readonly #image: () => MetadataImage;
  readonly #windows: QuotaWindows;
  readonly #clock: Clock;
  #quotas: MetadataImage['clientQuotas'] = new Map();
  #limits = new QuotaLimits(this.#quotas);
  readonly #buckets: TrackedClients<TokenBucket>;

  /**
   * @param windows `controller.quota.window.num` and `controller.quota.window.size.seconds`, which determine
   *   the burst size
   * @param maxBytes the memory limit for the buckets
   */
  constructor(image: () => MetadataImage, windows: QuotaWindows, clock: Clock, maxBytes: number) {
    this.#buckets = new TrackedClients(maxBytes);
    this.#image = image;
    this.#windows = windows;
    this.#clock = clock;
  }

  /** The estimated memory used by the token buckets, in bytes. */
  get bytes(): number {
    return this.#buckets.bytes;
  }

  /** Returns the mutation quota to apply to one request, or undefined if the client has no mutation quota. */
  forRequest(client: QuotaClient, strict: boolean): MutationQuota | undefined {
    const { clientQuotas } = this.#image();
    if (clientQuotas !== this.#quotas) {
      this.#quotas = clientQuotas;
      this.#limits = new QuotaLimits(clientQuotas);
    }
    const quota = this.#limits.find(CONTROLLER_MUTATION_RATE, client);
    if (quota === undefined) return undefined;
    const burst = (quota.limit * this.#windows.count * this.#windows.sizeMs) / 1000;
    const nowMs = this.#clock.monotonic();
    const bucket = this.#buckets.get(
      quota.sharingKey,
      nowMs,
      () => new TokenBucket(burst, nowMs),
      client.principal,
    );
    return new MutationQuota(bucket, { rate: quota.limit, burst, strict }, this.#clock);
  }
}

interface QuotaPolicy {
  readonly rate: number;
  readonly burst: number;
  readonly strict: boolean;
}

/** The mutation quota of one request. */
export class MutationQuota {
  readonly #bucket: TokenBucket;
  readonly #policy: QuotaPolicy;
  readonly #clock: Clock;
  #taken = 0;
  #exceeded = false;

  constructor(bucket: TokenBucket, policy: QuotaPolicy, clock: Clock) {
    this.#bucket = bucket;
    this.#policy = policy;
    this.#clock = clock;
  }

  /**
   * Refunds any tokens taken by an earlier attempt to process this request. Call this before each attempt.
   */
  begin(): void {
    if (this.#taken > 0) this.#take(-this.#taken);
    this.#taken = 0;
    this.#exceeded = false;
  }

  /**
   * Takes one token per partition of a mutation. Returns an error if the mutation is rejected, which happens
   * only in strict mode.
   */
  take(partitions: number): Outcome | undefined {
    if (this.#policy.strict && this.#tokens() < 0) {
      this.#exceeded = true;
      return errorOutcome(ErrorCode.THROTTLING_QUOTA_EXCEEDED, null);
    }
    this.#take(partitions);
    this.#taken += partitions;
    if (!this.#policy.strict && this.#tokens() < 0) this.#exceeded = true;
    return undefined;
  }

  /** The throttle time for this request, in ms. It is 0 unless the request exceeded the quota. */
  get throttleMs(): number {
    return this.#exceeded ? Math.max(0, Math.ceil((-this.#tokens() / this.#policy.rate) * 1000)) : 0;
  }

  #tokens(): number {
    return this.#bucket.tokens(this.#policy.rate, this.#policy.burst, this.#clock.monotonic());
  }

  #take(permits: number): void {
    this.#bucket.take(permits, this.#policy.rate, this.#policy.burst, this.#clock.monotonic());
  }
}
