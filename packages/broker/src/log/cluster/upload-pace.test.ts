import assert from 'node:assert/strict';
import { it } from 'node:test';
import { SimulatedClock } from '@moldau/runtime/simulated/simulated-clock.ts';

import { UploadPace } from './upload-pace.ts';

const SETTINGS = { objectBytes: 4000, uploadLookMs: 10, uploadWaitMs: 100, uploadStalledMs: 2000 };

it('uploads immediately after an idle period or when enough bytes are pending', () => {
  const pace = new UploadPace(new SimulatedClock(), SETTINGS);
  assert.equal(pace.waitFor(1), 0);
  pace.begun();
  assert.equal(pace.waitFor(4000), 0);
});

it('lingers while batches keep arriving, up to the limit', () => {
  const clock = new SimulatedClock();
  const pace = new UploadPace(clock, SETTINGS);
  pace.begun();
  pace.ended(1);
  for (let ms = 0; ms < 100; ms += 10) {
    assert.equal(pace.waitFor(ms + 1), 10, `after ${ms} ms`);
    clock.advance(10);
  }
  assert.equal(pace.waitFor(1000), 0);
});

it('stops lingering when no more batches arrive', () => {
  const clock = new SimulatedClock();
  const pace = new UploadPace(clock, SETTINGS);
  pace.begun();
  pace.ended(1);
  clock.advance(4);
  assert.equal(pace.waitFor(500), 6);
  clock.advance(6);
  assert.equal(pace.waitFor(500), 10);
  clock.advance(10);
  assert.equal(pace.waitFor(500), 0);
});

it('lingers while uploads are in flight, until they stall', () => {
  const clock = new SimulatedClock();
  const pace = new UploadPace(clock, SETTINGS);
  pace.begun();
  clock.advance(500);
  pace.begun();
  assert.equal(pace.waitFor(500), 1500);
  pace.ended(1);
  assert.equal(pace.waitFor(500), 2000);
  clock.advance(2000);
  assert.equal(pace.waitFor(500), 0);
});
