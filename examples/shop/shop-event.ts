// The events that the shop's pages send, one per visitor action. The topic `clicks` stores them as JSON,
// keyed by visitor.

/** The steps of a purchase, in order. */
export const STEPS = ['view', 'cart', 'checkout', 'pay'] as const;
export type Step = (typeof STEPS)[number];

export interface ShopEvent {
  readonly step: Step;
  readonly visitor: string;
  readonly product: string;
  /** The amount paid in won, or 0 for steps before payment. */
  readonly amount: number;
  /** Where the visitor came from. */
  readonly source: Source;
  /** ISO 8601. */
  readonly at: string;
}

export const SOURCES = ['search', 'social', 'direct', 'newsletter', 'ads'] as const;
export type Source = (typeof SOURCES)[number];

/** The highest plausible payment, in won. It keeps sums finite. */
const MAX_AMOUNT = 1e9;

/** Anyone can post to the collector, so every field is checked. */
export function isShopEvent(value: unknown): value is ShopEvent {
  const { step, visitor, product, amount, source, at } = (value ?? {}) as Partial<ShopEvent>;
  return (
    STEPS.includes(step!) &&
    SOURCES.includes(source!) &&
    [visitor, product, at].every((each) => typeof each === 'string' && each.length <= 100) &&
    typeof amount === 'number' &&
    amount >= 0 &&
    amount <= MAX_AMOUNT
  );
}

/** Returns undefined if the record's value is not JSON. */
export function parseEvent(value: Uint8Array | null): unknown {
  try {
    return JSON.parse(new TextDecoder().decode(value ?? undefined));
  } catch {
    return undefined;
  }
}

/** Prices in won. Product names and pictures are defined in the page. */
export const PRICES: Readonly<Record<string, number>> = {
  moonjar: 128_000,
  teapot: 74_000,
  cup: 18_000,
  bowl: 26_000,
  plate: 22_000,
  vase: 46_000,
  tray: 58_000,
  incense: 32_000,
};
