import assert from 'node:assert/strict';
import { test } from 'node:test';
import { testDriver } from '@moldau/streams';
import { SOURCES, type ShopEvent, STEPS } from './shop-event.ts';
import { defineShopStats, untrustedClicks } from './shop-stats.ts';
import { MINUTES } from './shop-view.ts';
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

async function computeStats(values: readonly unknown[]) {
  const driver = testDriver({ now: NOW });
  const query = defineShopStats(driver);
  await driver.send(untrustedClicks, ...values.map((value) => ({ key: null, value: value as ShopEvent })));
  return query;
}

void test('counts distinct visitors and all clicks of the last half hour', async () => {
  const query = await computeStats([
    event(MINUTES, 'view', 'old'),
    event(5, 'view', 'a'),
    event(0, 'view', 'a'),
    event(0, 'view', 'b'),
    event(0, 'pay', 'b', 18_000),
    null,
    'text',
    {},
    { ...event(0, 'view', 'c'), step: 'fly' },
    { ...event(0, 'view', 'c'), at: 'never' },
  ]);
  const view = await query(NOW);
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
  const later = await query(NOW + MINUTES * 60_000);
  assert.equal(later.orders, 0);
});

void test('counts a visitor once after long visits, and repeated, late and future clicks', async () => {
  const view = (visitor: string, ...minutesAgo: number[]) =>
    minutesAgo.map((ago) => event(ago, 'view', visitor));
  const query = await computeStats([
    ...view('long', 60, 40, 20),
    ...view('repeated', 10, 10, 10, 9),
    ...view('future', -600),
    ...view('late', 1, 25, 12),
    ...view('too late', 45),
  ]);
  assert.equal((await query(NOW)).funnel.view, 4);
  assert.equal((await query(NOW + 15 * 60_000)).funnel.view, 3);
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
