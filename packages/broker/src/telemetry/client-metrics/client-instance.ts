// The rate limits for one telemetry client instance (KIP-714):
//
// - It may request its subscription once per interval, or immediately after a push failed because of a
//   changed subscription or unsupported compression.
// - It may push at any time after receiving its subscription, and then once per interval.
// - After a terminating push, the next push is rejected.
//
// Invariants: a throttled request does not restart the interval.
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import type { ClientTask } from './subscription.ts';

/** The metadata of a PushTelemetry request. */
export interface Push {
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
const ASK_AGAIN: ReadonlySet<ErrorCode> = new Set([
  ErrorCode.UNKNOWN_SUBSCRIPTION_ID,
  ErrorCode.UNSUPPORTED_COMPRESSION_TYPE,
]);

export class ClientInstance {
  readonly task: ClientTask;
  #lastAskMs = -Infinity;
  #lastPushMs = -Infinity;
  #lastError: ErrorCode = ErrorCode.NONE;
  #terminating = false;

  constructor(task: ClientTask) {
    this.task = task;
  }

  /**
   * Validates a GetTelemetrySubscriptions request.
   *
   * @param nowMs monotonic time
   */
  ask(nowMs: number): ErrorCode {
    const last = Math.max(this.#lastAskMs, this.#lastPushMs);
    const due = nowMs - last >= this.task.pushIntervalMs;
    if (!due && !ASK_AGAIN.has(this.#lastError)) return ErrorCode.THROTTLING_QUOTA_EXCEEDED;
    this.#lastAskMs = nowMs;
    this.#lastError = ErrorCode.NONE;
    return ErrorCode.NONE;
  }

  /** Validates a PushTelemetry request. */
  push(push: Push, nowMs: number, limits: PushLimits): ErrorCode {
    this.#lastError = this.#pushError(push, nowMs, limits);
    this.#terminating = push.terminating;
    return this.#lastError;
  }

  #pushError(push: Push, nowMs: number, { maxBytes, supportsCompression }: PushLimits): ErrorCode {
    if (this.#terminating) return ErrorCode.INVALID_REQUEST;
    // The first push may come at any time, because clients add jitter to it.
    const due = this.#lastAskMs > this.#lastPushMs || nowMs - this.#lastPushMs >= this.task.pushIntervalMs;
    if (due) this.#lastPushMs = nowMs;
    else if (!push.terminating) return ErrorCode.THROTTLING_QUOTA_EXCEEDED;
    if (push.subscriptionId !== this.task.subscriptionId) return ErrorCode.UNKNOWN_SUBSCRIPTION_ID;
    if (!supportsCompression(push.compressionType)) return ErrorCode.UNSUPPORTED_COMPRESSION_TYPE;
    return push.bytes > maxBytes ? ErrorCode.TELEMETRY_TOO_LARGE : ErrorCode.NONE;
  }
}
