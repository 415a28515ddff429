import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { FailureDetector } from './failure-detector.ts';
import type { ProbeResult } from './sessions.ts';

const LEASE_MS = 600;
const PROBE_MS = 100;
const SUSPECT = { id: 'a', host: 'host', brokerIds: [1], renewals: 1, reconnectMs: 300 };

function createDetector() {
  let nowMs = 5000;
  const detector = new FailureDetector({ monotonic: () => nowMs }, LEASE_MS, PROBE_MS);
  const renewAfter = (ms: number): boolean => {
    nowMs += ms;
    return detector.recordRenewal();
  };
  /** Probes `count` times, and returns the number of reported sessions for each probe. */
  const probe = (count: number, result: Partial<ProbeResult> = {}, gapMs = PROBE_MS): string =>
    Array.from({ length: count }, () => {
      nowMs += gapMs;
      const usual = { holdsLock: true, sessionCount: 2, expiredCount: 0, disconnected: [SUSPECT] };
      return detector.recordProbe({ ...usual, ...result }).length;
    }).join('');
  return { detector, renewAfter, probe };
}

describe('FailureDetector', () => {
  it('trusts expired leases only after a whole lease of its own renewals without a gap', () => {
    const { renewAfter } = createDetector();
    assert.deepEqual([0, 300, 299, 1, 301, 300, 300].map(renewAfter), [
      false,
      false,
      false,
      true,
      false,
      false,
      true,
    ]);
  });

  it('trusts expired leases after half a lease in which most leases were valid', () => {
    const { renewAfter, probe } = createDetector();
    const beat = (expiredCount: number): number => {
      probe(1, { sessionCount: 4, expiredCount });
      return Number(renewAfter(0));
    };
    assert.equal([2, 1, 1, 1, 1, 2].map(beat).join(''), '000010');
    assert.equal([1, 1, 1, 1].map(beat).join(''), '1111');
    assert.equal(renewAfter(LEASE_MS / 2 + 1), false);
  });

  it('reports a disconnected session when its reconnect period has passed', () => {
    const { detector, probe } = createDetector();
    probe(10, { disconnected: [] });
    assert.equal(probe(3), '000');
    assert.equal(detector.nextDeadline, 6400);
    assert.equal(probe(2), '11');
    assert.equal(detector.nextDeadline, Infinity);
  });

  it('starts the reconnect period again if the session has reconnected in between', () => {
    const { probe } = createDetector();
    probe(10);
    assert.equal(probe(4, { disconnected: [{ ...SUSPECT, renewals: 2 }] }), '0001');
  });

  it('reports nothing for a whole lease after it has lost its own connection or was paused', () => {
    const { probe } = createDetector();
    assert.equal(probe(7), '0000001');
    assert.equal(probe(1, { holdsLock: false }) + probe(6), '0000001');
    assert.equal(probe(1, {}, PROBE_MS + 1) + probe(6), '0000001');
  });

  it('reports nothing while most sessions are disconnected', () => {
    const { probe } = createDetector();
    const disconnected = [SUSPECT, { ...SUSPECT, id: 'b' }];
    assert.equal(probe(10, { disconnected, sessionCount: 3 }), '0000000000');
    assert.equal(probe(1, { disconnected, sessionCount: 4 }), '2');
  });
});
