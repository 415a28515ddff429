import assert from 'node:assert/strict';
import { it } from 'node:test';
import { SimulatedClock } from '@moldau/runtime/simulated';

import { UploadPacer } from './group-commit.ts';

const CONFIG = { objectBytes: 4000, uploadIdleMs: 10, uploadWaitMs: 100, uploadStalledMs: 2000 };

it('uploads immediately after an idle period or when enough bytes are pending', () => {
  const pacer = new UploadPacer(new SimulatedClock(), CONFIG);
  assert.equal(pacer.lingerMs(1), 0);
  pacer.onUploadStarted();
  assert.equal(pacer.lingerMs(4000), 0);
});

it('lingers while batches keep arriving, up to the limit', () => {
  const clock = new SimulatedClock();
  const pacer = new UploadPacer(clock, CONFIG);
  pacer.onUploadStarted();
  pacer.onUploadsFinished(1);
  for (let ms = 0; ms < 100; ms += 10) {
    assert.equal(pacer.lingerMs(ms + 1), 10, `after ${ms} ms`);
    clock.advance(10);
  }
  assert.equal(pacer.lingerMs(1000), 0);
});

it('stops lingering when no more batches arrive', () => {
  const clock = new SimulatedClock();
  const pacer = new UploadPacer(clock, CONFIG);
  pacer.onUploadStarted();
  pacer.onUploadsFinished(1);
  clock.advance(4);
  assert.equal(pacer.lingerMs(500), 6);
  clock.advance(6);
  assert.equal(pacer.lingerMs(500), 10);
  clock.advance(10);
  assert.equal(pacer.lingerMs(500), 0);
});

it('lingers while uploads are in flight, until they stall', () => {
  const clock = new SimulatedClock();
  const pacer = new UploadPacer(clock, CONFIG);
  pacer.onUploadStarted();
  clock.advance(500);
  pacer.onUploadStarted();
  assert.equal(pacer.lingerMs(500), 1500);
  pacer.onUploadsFinished(1);
  assert.equal(pacer.lingerMs(500), 2000);
  clock.advance(2000);
  assert.equal(pacer.lingerMs(500), 0);
});
