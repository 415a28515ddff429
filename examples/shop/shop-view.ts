// The data that the server sends to the dashboard.

import type { Source, Step } from './shop-event.ts';

/** The dashboard shows this many minutes. */
export const MINUTES = 30;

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
