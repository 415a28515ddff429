// The rate limits for one telemetry client instance (KIP-714):
//
// - It may request its subscription once per interval, or immediately after a push failed because of a
//   changed subscription or unsupported compression.
// - It may push at any time after receiving its subscription, and then once per interval.
// - After a terminating push, the next push is rejected.
//
// Invariants: a throttled request does not restart the interval.
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import type { ResolvedSubscription } from './subscription.ts';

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

/** After these errors, the client may request its subscription again immediately. */
const RESUBSCRIBE_ERRORS: ReadonlySet<ErrorCode> = new Set([
  ErrorCode.UNKNOWN_SUBSCRIPTION_ID,
  ErrorCode.UNSUPPORTED_COMPRESSION_TYPE,
]);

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
   * Validates a GetTelemetrySubscriptions request.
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

  /** Validates a PushTelemetry request. */
  onPush(onPush: PushInfo, nowMs: number, limits: PushLimits): ErrorCode {
    this.#lastError = this.#pushError(onPush, nowMs, limits);
    this.#terminating = onPush.terminating;
    return this.#lastError;
  }

  #pushError(onPush: PushInfo, nowMs: number, { maxBytes, supportsCompression }: PushLimits): ErrorCode {
    if (this.#terminating) return ErrorCode.INVALID_REQUEST;
    // The first push may come at any time, because clients add jitter to it.
    const due = this.#lastGetMs > this.#lastPushMs || nowMs - this.#lastPushMs >= this.subscription.pushIntervalMs;
    if (due) this.#lastPushMs = nowMs;
    else if (!onPush.terminating) return ErrorCode.THROTTLING_QUOTA_EXCEEDED;
    if (onPush.subscriptionId !== this.subscription.subscriptionId) return ErrorCode.UNKNOWN_SUBSCRIPTION_ID;
    if (!supportsCompression(onPush.compressionType)) return ErrorCode.UNSUPPORTED_COMPRESSION_TYPE;
    return onPush.bytes > maxBytes ? ErrorCode.TELEMETRY_TOO_LARGE : ErrorCode.NONE;
  }
}
