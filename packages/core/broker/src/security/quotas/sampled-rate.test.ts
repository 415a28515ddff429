import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { check, double, integer, property, tuple, array } from 'fast-check';
import { SampledRate } from './sampled-rate.ts';

describe('SampledRate', () => {
  it('uses all but one of its windows from the start', () => {
    const rate = new SampledRate(11, 1000);
    rate.record(1000, 0);
    assert.equal(rate.spanMs(0), 10_000);
    assert.equal(rate.rate(0), 100);
    assert.equal(rate.rate(500), 1000 / 10.5);
    // During the first ten seconds, each real window replaces an assumed one.
    assert.equal(rate.spanMs(1000), 10_000);
  });

  it('returns the throttle time that brings the rate down to the limit', () => {
    const rate = new SampledRate(11, 1000);
    rate.record(1000, 0);
    assert.equal(rate.throttleMs(100, 0), 0);
    assert.equal(rate.throttleMs(50, 0), 10_000);
    assert.equal(rate.throttleMs(80, 0), 2500);
  });

  it('drops expired windows', () => {
    const rate = new SampledRate(3, 1000);
    rate.record(300, 0);
    rate.record(300, 1000);
    rate.record(300, 2000);
    assert.equal(rate.rate(2000), 450);
    assert.equal(rate.rate(3000), (600 * 1000) / 2000);
    assert.equal(rate.rate(10_000), 0);
  });

  it('undoes a recorded value', () => {
    const rate = new SampledRate(11, 1000);
    rate.record(500, 100);
    rate.record(4000, 200);
    rate.record(-4000, 200);
    assert.equal(rate.rate(200), 500 / 10.1);
  });

  it('holds a client that respects the throttle time to its limit', () => {
    check(
      property(
        integer({ min: 1, max: 20 }),
        double({ min: 10, max: 1e6, noNaN: true }),
        array(tuple(integer({ min: 1, max: 100_000 }), integer({ min: 0, max: 300 })), {
          minLength: 300,
          maxLength: 300,
        }),
        (windows, limit, calls) => {
          const rate = new SampledRate(windows, 1000);
          let nowMs = 0;
          let sum = 0;
          for (const [value, pauseMs] of calls) {
            sum += value;
            rate.record(value, nowMs);
            nowMs += pauseMs + rate.throttleMs(limit, nowMs);
          }
          // Allow for the initial burst, and for the last call, which has not been paid for yet.
          const allowed = limit * (nowMs / 1000 + windows) + 100_000;
          assert.ok(sum <= allowed, `${sum} of ${allowed} in ${nowMs} ms`);
        },
      ),
      { numRuns: 50 },
    );
  });
});
