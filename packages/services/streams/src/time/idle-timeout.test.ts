import assert from 'node:assert/strict';
import { test } from 'node:test';
import { NO_TIME } from '../topology/times.ts';
import { IdleTimeout } from './idle-timeout.ts';

const WATERMARK = 1000;
const REACHED = 5000;

/** Returns a timeout of 30 ms whose watermark has last moved at the time 0. */
function createHeldTimeout(): IdleTimeout {
  const timeout = new IdleTimeout(30, 0);
  assert.equal(timeout.advance(WATERMARK, REACHED, 0, 0), NO_TIME);
  return timeout;
}

test('releases the time of the other partitions once the watermark has been held for the timeout', () => {
  const timeout = createHeldTimeout();
  timeout.noteRecord(20);
  assert.equal(timeout.advance(WATERMARK, REACHED, 29, 29), NO_TIME);
  assert.equal(timeout.advance(WATERMARK, REACHED, 30, 30), REACHED);
});

test('follows the wall clock once no record has arrived for the timeout', () => {
  assert.equal(createHeldTimeout().advance(WATERMARK, REACHED, 45, 45), REACHED + 45);
});

test('does not count the time in which the quiet partitions were not confirmed as empty', () => {
  assert.equal(createHeldTimeout().advance(WATERMARK, REACHED, 1000, 29), NO_TIME);
});

test('starts again when the watermark moves', () => {
  const timeout = createHeldTimeout();
  assert.equal(timeout.advance(WATERMARK + 1, REACHED, 40, 40), NO_TIME);
  assert.equal(timeout.advance(WATERMARK + 1, REACHED, 69, 69), NO_TIME);
});
