// Simulates realistic visitors. Most view a few products and leave, some buy, and traffic comes in waves.

import { PRICES, type ShopEvent, SOURCES, type Source, type Step } from './shop-event.ts';

/** The relative popularity of each product, in the order of `PRICES`. */
const LIKED = [6, 9, 16, 11, 8, 7, 3, 5];
/** The relative traffic from each source, in the order of `SOURCES`. */
const ARRIVALS = [38, 27, 17, 11, 7];
const TEMPTED: Readonly<Record<Source, number>> = {
  search: 6,
  social: 3,
  direct: 8,
  newsletter: 12,
  ads: 4,
};
const GO_ON = 0.6;
const PAY = 0.86;

export type Chance = () => number;

/** Returns all events of one visitor, starting at time `begin`. */
export function visit(begin: number, chance: Chance): readonly ShopEvent[] {
  const visitor = `v-${Math.floor(chance() * 2 ** 40).toString(36)}`;
  const source = SOURCES[pick(ARRIVALS, chance)]!;
  const events: ShopEvent[] = [];
  let at = begin;
  const does = (step: Step, product: string): void => {
    const amount = step === 'pay' ? PRICES[product]! : 0;
    events.push({ step, visitor, product, amount, source, at: new Date(at).toISOString() });
    at += 2000 + chance() ** 2 * 40_000;
  };
  const looks = 1 + Math.floor(chance() ** 2 * 6);
  for (let look = 0; look < looks; look++) {
    const product = Object.keys(PRICES)[pick(LIKED, chance)]!;
    does('view', product);
    if (chance() * 100 >= TEMPTED[source]) continue;
    does('cart', product);
    if (chance() >= GO_ON) continue;
    does('checkout', product);
    if (chance() < PAY) does('pay', product);
    break;
  }
  return events;
}

/** Returns the number of visitors per minute at `time`: waves plus some noise. */
export function visitorsAt(time: number, perMinute: number, chance: Chance): number {
  const minutes = time / 60_000;
  const wave = 1 + 0.28 * Math.sin(minutes / 4.7) + 0.14 * Math.sin(minutes / 1.9);
  return Math.max(0, perMinute * wave * (0.9 + 0.2 * chance()));
}

/** Picks an index at random, with a probability proportional to its weight. */
function pick(weights: readonly number[], chance: Chance): number {
  let left = chance() * weights.reduce((sum, each) => sum + each, 0);
  return Math.max(
    0,
    weights.findIndex((each) => (left -= each) < 0),
  );
}
