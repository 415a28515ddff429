import assert from 'node:assert/strict';
import { test } from 'node:test';
import { formatProgressLine } from './progress.ts';

const half = { label: 'produce', done: 500_000, elapsed: 10_000 };

test('shows a bar if the total or the completed fraction is known', () => {
  assert.equal(
    formatProgressLine({ ...half, total: 1_000_000 }),
    'produce  [██████████░░░░░░░░░░]  50%  500,000 of 1,000,000  50,000/s  10 s left',
  );
  assert.equal(
    formatProgressLine({ ...half, total: undefined, detail: { text: '1 MB of 10 MB', fraction: 0.1 } }),
    'produce  [██░░░░░░░░░░░░░░░░░░]  10%  500,000  50,000/s  1 min 30 s left  1 MB of 10 MB',
  );
});

test('shows no bar if the total is unknown', () => {
  assert.equal(
    formatProgressLine({ ...half, total: undefined, detail: { text: '1 MB' } }),
    'produce  500,000  50,000/s  1 MB',
  );
});

test('a progress line omits the rate before the remaining time in a narrow terminal', () => {
  const state = { label: 'shop.public.orders', done: 150_000, total: 300_000, elapsed: 40_000, width: 79 };
  assert.match(formatProgressLine(state), /300,000 {2}40 s left$/);
});
