import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { errorName } from '@moldau/protocol';
import { ClientInstance, type PushInfo } from './client-telemetry.ts';

const SUBSCRIPTION = { subscriptionId: 7, metrics: ['*'], pushIntervalMs: 1000 };
const limits = { maxBytes: 100, supportsCompression: (type: number) => type <= 4 };

/** One request: its time, 'get' or the fields of a push, and the expected error. */
type ScenarioStep = readonly [at: number, request: 'get' | Partial<PushInfo>, expected: string];

const scenarios: Readonly<Record<string, readonly ScenarioStep[]>> = {
  'allows the first push immediately, then one per interval': [
    [0, 'get', 'NONE'],
    [1, {}, 'NONE'],
    [500, {}, 'THROTTLING_QUOTA_EXCEEDED'],
    [1000, {}, 'THROTTLING_QUOTA_EXCEEDED'],
    [1001, {}, 'NONE'],
    [2001, {}, 'NONE'],
  ],
  'throttles an early subscription request': [
    [0, 'get', 'NONE'],
    [999, 'get', 'THROTTLING_QUOTA_EXCEEDED'],
    [1000, 'get', 'NONE'],
    [1500, {}, 'NONE'],
    [2000, 'get', 'THROTTLING_QUOTA_EXCEEDED'],
    [2500, 'get', 'NONE'],
  ],
  'allows an immediate subscription request after a stale subscription ID': [
    [0, { subscriptionId: 6 }, 'UNKNOWN_SUBSCRIPTION_ID'],
    [1, 'get', 'NONE'],
    [2, {}, 'NONE'],
    [3, 'get', 'THROTTLING_QUOTA_EXCEEDED'],
  ],
  'rejects an unsupported compression type': [
    [0, 'get', 'NONE'],
    [1, { compressionType: 5 }, 'UNSUPPORTED_COMPRESSION_TYPE'],
    [2, 'get', 'NONE'],
    [3, { compressionType: 4 }, 'NONE'],
  ],
  'rejects an oversized push': [
    [0, 'get', 'NONE'],
    [1, { bytes: 101 }, 'TELEMETRY_TOO_LARGE'],
    [1001, { bytes: 100 }, 'NONE'],
  ],
  'allows an early terminating push and rejects the next one': [
    [0, 'get', 'NONE'],
    [1, {}, 'NONE'],
    [2, { terminating: true }, 'NONE'],
    [5000, { terminating: true }, 'INVALID_REQUEST'],
  ],
};

describe('ClientInstance', () => {
  for (const [name, steps] of Object.entries(scenarios)) {
    it(name, () => {
      const instance = new ClientInstance(SUBSCRIPTION);
      for (const [at, request, expected] of steps) {
        const push = { subscriptionId: 7, terminating: false, compressionType: 0, bytes: 10 };
        const code =
          request === 'get'
            ? instance.onGetSubscriptions(at)
            : instance.onPush({ ...push, ...request }, at, limits);
        assert.equal(errorName(code), expected, `at ${at}`);
      }
    });
  }
});
