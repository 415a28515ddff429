// Limits the total size of group configs and client metrics subscriptions. A client can create these under
// any name, and their stored size understates their cost. 50 bytes of group config take 300 bytes in memory,
// and every subscription is matched against each client.
//
// Invariants: a change that adds nothing is never rejected, so configs that already exceed a limit can still
// be changed and removed.
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import type { ConfigResource } from '../image/change.ts';
import type { ConfigOverrides, MetadataImage } from '../image/image.ts';
import { errorOutcome, type Outcome } from './outcome.ts';

interface Limit {
  readonly resource: ConfigResource;
  readonly description: string;
  readonly max: number;
  readonly measure: (configs: ConfigOverrides) => number;
  readonly used: (image: MetadataImage) => number;
}

/**
 * The minimum cost of a pattern with a counted repetition or a Unicode class, which is expensive even if it
 * is short.
 */
const EXPENSIVE_PATTERN_COST = 250;

const patternCost = (pattern: string): number =>
  Math.max(pattern.length, /\{|\\p/i.test(pattern) ? EXPENSIVE_PATTERN_COST : 0);

const getList = (configs: ConfigOverrides, name: string): string[] => configs.get(name)?.split(',') ?? [];
const exists = (configs: ConfigOverrides): number => Math.min(1, configs.size);

const subscriptionLimit = (description: string, max: number, measure: Limit['measure']): Limit => ({
  resource: 'client-metrics',
  description,
  max,
  measure,
  used: (image) => image.clientMetricsConfigs.values().reduce((sum, configs) => sum + measure(configs), 0),
});

const LIMITS: readonly Limit[] = [
  {
    resource: 'group',
    description: 'groups with config overrides',
    max: 100_000,
    measure: exists,
    used: (image) => image.groupConfigs.size,
  },
  subscriptionLimit('client metrics subscriptions', 1_000, exists),
  subscriptionLimit(
    'metric names in all subscriptions',
    1_000,
    (configs) => getList(configs, 'metrics').length,
  ),
  subscriptionLimit(
    'characters of metric names in all subscriptions',
    100_000,
    (configs) => configs.get('metrics')?.length ?? 0,
  ),
  subscriptionLimit('units of pattern cost in all subscriptions', 5_000, (configs) =>
    getList(configs, 'match').reduce((sum, pattern) => sum + patternCost(pattern), 0),
  ),
];

/** Tracks usage across the changes of one request. */
export class ConfigLimits {
  readonly #image: MetadataImage;
  readonly #used = new Map<Limit, number>();

  constructor(image: MetadataImage) {
    this.#image = image;
  }

  /**
   * Reserves what a change adds, or returns an error. Call it before validation, which compiles the patterns.
   */
  reserve(resource: ConfigResource, current: ConfigOverrides, next: ConfigOverrides): Outcome | undefined {
    const reservations: [Limit, number][] = [];
    for (const limit of LIMITS) {
      const added = limit.resource === resource ? limit.measure(next) - limit.measure(current) : 0;
      if (added <= 0) continue;
      const used = this.#used.get(limit) ?? limit.used(this.#image);
      this.#used.set(limit, used);
      if (used + added > limit.max)
        return errorOutcome(
          ErrorCode.POLICY_VIOLATION,
          `The change would result in ${used + added} ${limit.description}, but the limit is ${limit.max}.`,
        );
      reservations.push([limit, used + added]);
    }
    for (const [limit, used] of reservations) this.#used.set(limit, used);
    return undefined;
  }
}
