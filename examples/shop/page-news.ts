import type { ShopView } from './shop-numbers.ts';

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
