import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SOURCES, type ShopEvent, STEPS } from './shop-event.ts';
import { MINUTES, ShopStats } from './shop-stats.ts';
import { visit } from './traffic.ts';

const NOW = Date.UTC(2026, 11, 20, 12, 0, 30);
const event = (minutesAgo: number, step: ShopEvent['step'], visitor: string, amount = 0): ShopEvent => ({
  step,
  visitor,
  product: 'cup',
  amount,
  source: 'search',
  at: new Date(NOW - minutesAgo * 60_000).toISOString(),
});

void test('counts distinct visitors and all clicks, and evicts data older than half an hour', () => {
  const stats = new ShopStats();
  stats.add(event(MINUTES, 'view', 'old'), NOW);
  stats.add(event(5, 'view', 'a'), NOW);
  stats.add(event(0, 'view', 'a'), NOW);
  stats.add(event(0, 'view', 'b'), NOW);
  stats.add(event(0, 'pay', 'b', 18_000), NOW);
  for (const invalid of [null, 'text', {}, { ...event(0, 'view', 'c'), step: 'fly' }])
    stats.add(invalid, NOW);
  const view = stats.view(NOW);
  assert.equal(view.minutes.length, MINUTES);
  assert.deepEqual(
    view.minutes.filter(({ clicks }) => clicks > 0).map(({ clicks, money }) => [clicks, money]),
    [
      [1, 0],
      [3, 18_000],
    ],
  );
  assert.deepEqual(view.funnel, { view: 2, cart: 0, checkout: 0, pay: 1 });
  assert.deepEqual(view.sellers, [{ product: 'cup', sold: 1, money: 18_000 }]);
  assert.deepEqual(view.sources[0], { source: 'search', visitors: 2 });
  assert.equal(view.orders, 1);
  const later = stats.view(NOW + MINUTES * 60_000);
  assert.equal(later.orders, 0);
});

void test('simulated visitors go through the purchase steps in order', () => {
  let seed = 1;
  const random = (): number => (seed = (seed * 16_807) % 2_147_483_647) / 2_147_483_647;
  for (let round = 0; round < 500; round++) {
    const events = visit(NOW, random);
    assert.equal(events[0]!.step, 'view');
    assert.equal(new Set(events.map(({ visitor }) => visitor)).size, 1);
    for (const [at, { step, source }] of events.entries()) {
      assert.ok(SOURCES.includes(source));
      if (step === 'view') continue;
      assert.equal(events[at - 1]!.step, STEPS[STEPS.indexOf(step) - 1]);
    }
  }
});
