// Computes the dashboard's figures with @moldau/streams, for use without a search engine.
//
//            ┌──> by step ─────────────────────────> clicks-per-minute ────┐
//   clicks ──┼──> payments by product ─────────────> sales-per-minute ─────┼──> the last half hour
//            └──> a session for each visitor and ──> visitors-per-minute ──┘
//                 step, and visitor and source
//
// Invariant: the stores keep about half an hour of event time.

import { bytes, minutes, nullable, topic } from '@moldau/client';
import type { TopologyBuilder } from '@moldau/streams';
import { isShopEvent, parseEvent, type ShopEvent, SOURCES, type Step, STEPS } from './shop-event.ts';
import { MINUTES, type ShopView } from './shop-view.ts';

const PERIOD_MS = minutes(MINUTES);
/** A minute accepts events for as long as the dashboard shows it. */
const PER_MINUTE = { size: minutes(1), grace: PERIOD_MS, retention: PERIOD_MS + minutes(1) };

interface Totals {
  readonly count: number;
  readonly money: number;
}

const NONE: Totals = { count: 0, money: 0 };
const TOTALS = {
  initial: () => NONE,
  add: (totals: Totals, { amount }: ShopEvent) => plus(totals, { count: 1, money: amount }),
};

/** Anyone can post to the collector, so the key can be anything, and an invalid value is read as null. */
export const untrustedClicks = topic('clicks', {
  key: nullable(bytes()),
  value: {
    name: 'shop event',
    serialize: (event: ShopEvent | null) => Buffer.from(JSON.stringify(event)),
    deserialize(value: Uint8Array | null) {
      const event = parseEvent(value);
      return isShopEvent(event) && Date.parse(event.at) >= 0 ? event : null;
    },
  },
});

/** Defines the topology. Returns a function that queries the half hour that ends at `now`. */
export function defineShopStats(app: TopologyBuilder): (now: number) => Promise<ShopView> {
  const events = app
    .stream(untrustedClicks, {
      // A browser's clock can be wrong, and a time in the future would close the current windows.
      timestamp: (event, _key, storedAt) => Math.min(event ? Date.parse(event.at) : storedAt, storedAt),
    })
    .filter((event) => event !== null);

  const clicks = events
    .groupBy(({ step }) => step)
    .window(PER_MINUTE)
    .aggregate({ name: 'clicks-per-minute', ...TOTALS });

  const sales = events
    .filter(({ step }) => step === 'pay')
    .groupBy(({ product }) => product)
    .window(PER_MINUTE)
    .aggregate({ name: 'sales-per-minute', ...TOTALS });

  // A visitor counts only in the minute of their latest click, so the minutes can be added up. When
  // a session grows, it is deleted at its old end and emitted at its new end.
  const visitors = events
    .flatMap(({ visitor, step, source }) =>
      [step, source].map((category) => ({ key: { visitor, category }, value: 1 })),
    )
    .groupByKey()
    .session({ gap: PERIOD_MS, grace: 0, retention: PERIOD_MS })
    .count({ name: 'visits' })
    .toStream()
    // A second click in a session's only millisecond updates the session without deleting it.
    .filter((count, { start, end }) => count === null || count === 1 || start < end)
    .groupBy((_count, { key }) => key.category)
    .window(PER_MINUTE)
    .aggregate({
      name: 'visitors-per-minute',
      initial: () => 0,
      add: (sum, count) => sum + (count === null ? -1 : 1),
    });

  return async (now) => {
    const from = (Math.floor(now / minutes(1)) - MINUTES + 1) * minutes(1);
    const period = { from, to: now };
    const byMinute = new Map<number, Totals>();
    for await (const { start, value } of clicks.range(period))
      byMinute.set(start, plus(byMinute.get(start), value));
    const byProduct = new Map<string, Totals>();
    for await (const { key, value } of sales.range(period))
      byProduct.set(key, plus(byProduct.get(key), value));
    const byCategory = new Map<string, number>();
    for await (const { key, value } of visitors.range(period))
      byCategory.set(key, (byCategory.get(key) ?? 0) + value);
    const countVisitors = (category: string): number => byCategory.get(category) ?? 0;
    return {
      minutes: Array.from({ length: MINUTES }, (_, index) => {
        const at = from + minutes(index);
        const { count, money } = byMinute.get(at) ?? NONE;
        return { at, clicks: count, money };
      }),
      funnel: Object.fromEntries(STEPS.map((step) => [step, countVisitors(step)])) as Record<Step, number>,
      sellers: [...byProduct]
        .map(([product, { count, money }]) => ({ product, sold: count, money }))
        .sort((a, b) => b.sold - a.sold || b.money - a.money),
      sources: SOURCES.map((source) => ({ source, visitors: countVisitors(source) })).sort(
        (a, b) => b.visitors - a.visitors,
      ),
      orders: [...byProduct.values()].reduce(plus, NONE).count,
    };
  };
}

function plus(totals: Totals | undefined, { count, money }: Totals): Totals {
  return { count: (totals?.count ?? 0) + count, money: (totals?.money ?? 0) + money };
}
