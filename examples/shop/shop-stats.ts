// Aggregates the last half hour of events in memory, for use without a search engine.
//
// Invariant: memory is proportional to the visitors of the last half hour. Older data is evicted.

import { isShopEvent, type Source, SOURCES, type Step, STEPS } from './shop-event.ts';

export const MINUTES = 30;
const MINUTE_MS = 60_000;

/** The data that the dashboard shows. */
export interface ShopView {
  /** The last entry is the current minute. `at` is the start of the minute, as a Unix timestamp in ms. */
  readonly minutes: readonly { readonly at: number; readonly clicks: number; readonly money: number }[];
  /** The number of visitors who reached each step. */
  readonly funnel: Readonly<Record<Step, number>>;
  /** Best sellers first. */
  readonly sellers: readonly { readonly product: string; readonly sold: number; readonly money: number }[];
  /** Visitors per traffic source, largest first. */
  readonly sources: readonly { readonly source: Source; readonly visitors: number }[];
  readonly orders: number;
}

interface Sold {
  readonly sold: number;
  readonly money: number;
}

interface Minute {
  clicks: number;
  money: number;
  readonly visitors: Readonly<Record<Step, Set<string>>>;
  readonly sources: Map<Source, Set<string>>;
  readonly sold: Map<string, Sold>;
}

export class ShopStats {
  readonly #minutes = new Map<number, Minute>();

  /** Ignores invalid events, because anyone can post to the collector. */
  add(event: unknown, now: number): void {
    if (!isShopEvent(event)) return;
    const at = Math.floor(Date.parse(event.at) / MINUTE_MS);
    const current = Math.floor(now / MINUTE_MS);
    if (!(at > current - MINUTES && at <= current + 1)) return;
    for (const old of this.#minutes.keys()) if (old <= current - MINUTES) this.#minutes.delete(old);
    const minute = this.#minutes.get(at) ?? emptyMinute();
    this.#minutes.set(at, minute);
    minute.clicks++;
    minute.money += event.amount;
    minute.visitors[event.step].add(event.visitor);
    addTo(minute.sources, event.source, event.visitor);
    if (event.step === 'pay') addSold(minute.sold, event.product, { sold: 1, money: event.amount });
  }

  view(now: number): ShopView {
    const current = Math.floor(now / MINUTE_MS);
    const minuteIndexes = Array.from({ length: MINUTES }, (_, at) => current - MINUTES + 1 + at);
    const minutes = minuteIndexes.flatMap((number) => this.#minutes.get(number) ?? []);
    const all = new Map<string, Sold>();
    for (const minute of minutes) for (const [product, sold] of minute.sold) addSold(all, product, sold);
    const countVisitors = (step: Step): number =>
      countDistinct(minutes.map(({ visitors }) => visitors[step]));
    return {
      minutes: minuteIndexes.map((number) => {
        const { clicks = 0, money = 0 } = this.#minutes.get(number) ?? {};
        return { at: number * MINUTE_MS, clicks, money };
      }),
      funnel: Object.fromEntries(STEPS.map((step) => [step, countVisitors(step)])) as Record<Step, number>,
      sellers: [...all]
        .map(([product, sold]) => ({ product, ...sold }))
        .sort((a, b) => b.sold - a.sold || b.money - a.money),
      sources: SOURCES.map((source) => ({
        source,
        visitors: countDistinct(minutes.map(({ sources }) => sources.get(source) ?? new Set())),
      })).sort((a, b) => b.visitors - a.visitors),
      orders: [...all.values()].reduce((sum, { sold }) => sum + sold, 0),
    };
  }
}

function emptyMinute(): Minute {
  const visitors = {
    view: new Set<string>(),
    cart: new Set<string>(),
    checkout: new Set<string>(),
    pay: new Set<string>(),
  };
  return { clicks: 0, money: 0, visitors, sources: new Map(), sold: new Map() };
}

function addSold(all: Map<string, Sold>, product: string, { sold, money }: Sold): void {
  const existing = all.get(product) ?? { sold: 0, money: 0 };
  all.set(product, { sold: existing.sold + sold, money: existing.money + money });
}

function addTo<K>(sets: Map<K, Set<string>>, key: K, value: string): void {
  const set = sets.get(key) ?? new Set();
  sets.set(key, set.add(value));
}

function countDistinct(sets: readonly ReadonlySet<string>[]): number {
  const all = new Set<string>();
  for (const set of sets) for (const each of set) all.add(each);
  return all.size;
}

/** An update that the server pushes to the dashboard. */
export interface DashboardUpdate {
  readonly view: ShopView;
  /** Clicks stored since startup. */
  readonly stored: number;
  /**
   * The consumers of the clicks. `lag` is the number of clicks not yet delivered, and `retrying` means that
   * the destination is not responding.
   */
  readonly destinations: readonly {
    readonly name: 'index' | 'page' | 'archive';
    readonly lag: number;
    readonly retrying: boolean;
  }[];
  /** True if the view is out of date because the search engine is not responding. */
  readonly stale: boolean;
}
