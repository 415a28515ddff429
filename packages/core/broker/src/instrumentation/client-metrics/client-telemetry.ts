// Client telemetry (KIP-714): assigns subscriptions to clients and accepts their pushed metrics. All brokers
// of a process share one ClientTelemetry, so a client can push to any of them.
//
// Invariants:
// - The number of client instances is bounded. At the limit, one instance is evicted from the source address
//   that has the most instances.
// - Invalid data in a push fails only that request.
// - A throttled request does not restart the push interval.
import { CODEC_NAMES, codecName, CompressionError } from '@moldau/protocol/compression';
import { ErrorCode } from '@moldau/protocol';
import type { Clock } from '@moldau/runtime';
import type { Decompressor } from '../../resources/decompressor.ts';
import { FairPool } from '../../resources/fair-pool.ts';
import type { Logger } from '../logger.ts';
import { RecentClientMetrics } from './client-metrics.ts';
import type { DecodedMetrics, ProtobufError } from './otlp-metrics.ts';
import {
  type ClientIdentity,
  type ClientMetricsSubscription,
  type ResolvedSubscription,
  resolveSubscription,
} from './subscription.ts';

/** After these errors, the client may request its subscription again immediately. */
const RESUBSCRIBE_ERRORS: ReadonlySet<ErrorCode> = new Set([
  ErrorCode.UNKNOWN_SUBSCRIPTION_ID,
  ErrorCode.UNSUPPORTED_COMPRESSION_TYPE,
]);

/** Estimated memory used to track one client instance, in bytes. */
export const INSTANCE_BYTES = 600;
export const MAX_DECOMPRESSED_PUSH_BYTES = 16 * 1024 * 1024;
/** The maximum number of data points read from one push. Further points are skipped. */
const MAX_POINTS_PER_PUSH = 10_000;
/** Values become stale this many push intervals after the last push. */
const STALE_AFTER_INTERVALS = 3;

export interface ClientTelemetryOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  /** Returns the current subscriptions. The same array is returned until one changes. */
  readonly subscriptions: () => readonly ClientMetricsSubscription[];
  /**
   * The push interval for clients that match no subscription. A subscription can shorten the interval but not
   * lengthen it.
   */
  readonly defaultIntervalMs: number;
  readonly decompression: Decompressor;
  /** The memory limit, in bytes. An eighth is for client instances, and the rest for their metrics. */
  readonly maxBytes: number;
}

export interface PushedMetrics {
  readonly subscriptionId: number;
  readonly terminating: boolean;
  readonly compressionType: number;
  readonly metrics: Uint8Array;
}

/** A client instance, with the list of subscriptions that was current when the instance was created. */
interface InstanceEntry {
  readonly instance: ClientInstance;
  readonly subscriptions: readonly ClientMetricsSubscription[];
}

export class ClientTelemetry {
  readonly #options: ClientTelemetryOptions;
  readonly #maxInstances: number;
  /** The client instances, keyed by client instance ID. */
  readonly #instances = new Map<string, InstanceEntry>();
  readonly #pool = new FairPool<string>();
  /** The client instance ID that each connection used last. */
  readonly #instanceIdByConnection = new WeakMap<object, string>();
  readonly metrics: RecentClientMetrics;

  constructor(options: ClientTelemetryOptions) {
    this.#options = options;
    this.#maxInstances = Math.floor(options.maxBytes / 8 / INSTANCE_BYTES);
    this.metrics = new RecentClientMetrics({ maxBytes: (options.maxBytes * 7) / 8 });
  }

  /** The estimated memory used by client instances and their metrics, in bytes. */
  get bytes(): number {
    return this.#instances.size * INSTANCE_BYTES + this.metrics.bytes;
  }

  /** Returns the client's subscription, or an error. */
  getSubscription(client: ClientIdentity): ResolvedSubscription | ErrorCode {
    const instance = this.#instance(client);
    const error = instance.onGetSubscriptions(this.#options.clock.monotonic());
    return error === ErrorCode.NONE ? instance.subscription : error;
  }

  /**
   * Validates and stores a push.
   *
   * @param maxBytes `telemetry.max.bytes`
   */
  async push(client: ClientIdentity, pushed: PushedMetrics, maxBytes: number): Promise<ErrorCode> {
    const { clock, logger } = this.#options;
    const instance = this.#instance(client);
    const { metrics, compressionType } = pushed;
    const error = instance.onPush({ ...pushed, bytes: metrics.length }, clock.monotonic(), {
      maxBytes,
      supportsCompression: (type) => codecName(type) !== undefined,
    });
    if (error !== ErrorCode.NONE || metrics.length === 0) return error;
    const decoded = await this.#decode(client, metrics, compressionType);
    if (decoded instanceof Error) {
      logger.debug(
        { event: 'telemetry.invalid_metrics', client, err: decoded },
        'failed to decode client metrics',
      );
      return ErrorCode.INVALID_RECORD;
    }
    logger.debug(
      {
        event: 'telemetry.metrics_received',
        client,
        values: decoded.points.length,
        skipped: decoded.skipped,
      },
      'client metrics received',
    );
    this.metrics.record(client, decoded.points, {
      nowMs: clock.now(),
      staleAfterMs: STALE_AFTER_INTERVALS * instance.subscription.pushIntervalMs,
    });
    return ErrorCode.NONE;
  }

  /**
   * Associates the client instance with a connection. When the connection closes, the instance is removed, so
   * that the client is not throttled when it requests its subscription again. The client's metrics remain
   * until they are stale.
   */
  trackConnection(
    connection: object,
    client: ClientIdentity,
    onClosed: (callback: () => void) => void,
  ): void {
    const isTracked = this.#instanceIdByConnection.has(connection);
    this.#instanceIdByConnection.set(connection, client.client_instance_id ?? '');
    if (isTracked) return;
    onClosed(() => this.#remove(this.#instanceIdByConnection.get(connection) ?? ''));
  }

  #remove(id: string): void {
    this.#instances.delete(id);
    this.#pool.delete(id);
  }

  async #decode(
    owner: object,
    bytes: Uint8Array,
    codec: number,
  ): Promise<DecodedMetrics | CompressionError | ProtobufError> {
    const otlp = await import('./otlp-metrics.ts');
    const compressed = { codec, bytes, maxSize: MAX_DECOMPRESSED_PUSH_BYTES };
    try {
      return await this.#options.decompression.withDecompressed(compressed, owner, (decompressed) =>
        otlp.decodeMetrics(decompressed, MAX_POINTS_PER_PUSH),
      );
    } catch (error) {
      if (error instanceof CompressionError || error instanceof otlp.ProtobufError) return error;
      throw error;
    }
  }

  /**
   * Returns the client's instance. Creates a new instance if the client is unknown or the subscriptions have
   * changed.
   */
  #instance(client: ClientIdentity): ClientInstance {
    const id = client.client_instance_id ?? '';
    const subscriptions = this.#options.subscriptions();
    const previous = this.#instances.get(id);
    const entry =
      previous?.subscriptions === subscriptions
        ? previous
        : {
            instance: new ClientInstance(
              resolveSubscription(client, subscriptions, this.#options.defaultIntervalMs),
            ),
            subscriptions,
          };
    this.#instances.set(id, entry);
    this.#pool.set(id, [client.client_source_address]);
    if (this.#instances.size > this.#maxInstances) this.#remove(this.#pool.cacheVictim as string);
    return entry.instance;
  }
}

/** The metadata of a PushTelemetry request. */
export interface PushInfo {
  readonly subscriptionId: number;
  readonly terminating: boolean;
  readonly compressionType: number;
  readonly bytes: number;
}

export interface PushLimits {
  /** `telemetry.max.bytes`, which applies to the compressed size. */
  readonly maxBytes: number;
  readonly supportsCompression: (type: number) => boolean;
}

/**
 * The rate limits for one telemetry client instance (KIP-714):
 *
 * - The client is allowed to request its subscription once per push interval. It need not wait if its last
 *   push failed because of a changed subscription or unsupported compression.
 * - The first push after receiving the subscription is accepted at any time. Later pushes are accepted once
 *   per interval.
 * - After a terminating push, the next push is rejected.
 */
export class ClientInstance {
  readonly subscription: ResolvedSubscription;
  #lastGetMs = -Infinity;
  #lastPushMs = -Infinity;
  #lastError: ErrorCode = ErrorCode.NONE;
  #terminating = false;

  constructor(subscription: ResolvedSubscription) {
    this.subscription = subscription;
  }

  /**
   * Rate-limits a GetTelemetrySubscriptions request. If the request is allowed, records its time and returns
   * NONE.
   *
   * @param nowMs monotonic time
   */
  onGetSubscriptions(nowMs: number): ErrorCode {
    const last = Math.max(this.#lastGetMs, this.#lastPushMs);
    const due = nowMs - last >= this.subscription.pushIntervalMs;
    if (!due && !RESUBSCRIBE_ERRORS.has(this.#lastError)) return ErrorCode.THROTTLING_QUOTA_EXCEEDED;
    this.#lastGetMs = nowMs;
    this.#lastError = ErrorCode.NONE;
    return ErrorCode.NONE;
  }

  /** Validates and rate-limits a PushTelemetry request, and records its outcome for later requests. */
  onPush(push: PushInfo, nowMs: number, limits: PushLimits): ErrorCode {
    this.#lastError = this.#pushError(push, nowMs, limits);
    this.#terminating = push.terminating;
    return this.#lastError;
  }

  #pushError(push: PushInfo, nowMs: number, { maxBytes, supportsCompression }: PushLimits): ErrorCode {
    if (this.#terminating) return ErrorCode.INVALID_REQUEST;
    // The first push after GetTelemetrySubscriptions may come at any time, because clients delay it by a
    // random amount.
    const due =
      this.#lastGetMs > this.#lastPushMs || nowMs - this.#lastPushMs >= this.subscription.pushIntervalMs;
    if (due) this.#lastPushMs = nowMs;
    else if (!push.terminating) return ErrorCode.THROTTLING_QUOTA_EXCEEDED;
    if (push.subscriptionId !== this.subscription.subscriptionId) return ErrorCode.UNKNOWN_SUBSCRIPTION_ID;
    if (!supportsCompression(push.compressionType)) return ErrorCode.UNSUPPORTED_COMPRESSION_TYPE;
    return push.bytes > maxBytes ? ErrorCode.TELEMETRY_TOO_LARGE : ErrorCode.NONE;
  }
}

/**
 * The compression types offered to clients, in Kafka's order of preference. `none` is always accepted and is
 * not listed.
 */
export const ACCEPTED_COMPRESSION_TYPES: readonly number[] = ['zstd', 'lz4', 'gzip', 'snappy'].map((name) =>
  (CODEC_NAMES as readonly string[]).indexOf(name),
);
