// Limits the total size of group configs and client metrics subscriptions. A client can create these under
// any name, and their stored size understates their cost. 50 bytes of group config take 300 bytes in memory,
// and every subscription is matched against each client.
//
// Invariants: a change that adds nothing is never rejected, so configs that already exceed a limit can still
// be changed and removed.
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import type { ConfigResource } from '../image/change.ts';
import type { ConfigOverrides, MetadataImage } from '../image/image.ts';
import { refusal, type Outcome } from './outcome.ts';

interface Limit {
  readonly resource: ConfigResource;
  readonly what: string;
  readonly most: number;
  readonly of: (configs: ConfigOverrides) => number;
  readonly used: (image: MetadataImage) => number;
}

/**
 * The minimum cost of a pattern with a counted repetition or a Unicode class, which is expensive even if it
 * is short.
 */
const LARGE_PATTERN = 250;

const patternSteps = (pattern: string): number =>
  Math.max(pattern.length, /\{|\\p/i.test(pattern) ? LARGE_PATTERN : 0);

const listOf = (configs: ConfigOverrides, name: string): string[] => configs.get(name)?.split(',') ?? [];
const exists = (configs: ConfigOverrides): number => Math.min(1, configs.size);

const ofSubscriptions = (what: string, most: number, of: Limit['of']): Limit => ({
  resource: 'client-metrics',
  what,
  most,
  of,
  used: (image) => image.clientMetricsConfigs.values().reduce((sum, configs) => sum + of(configs), 0),
});

const LIMITS: readonly Limit[] = [
  {
    resource: 'group',
    what: 'groups with config overrides',
    most: 100_000,
    of: exists,
    used: (image) => image.groupConfigs.size,
  },
  ofSubscriptions('client metrics subscriptions', 1_000, exists),
  ofSubscriptions(
    'metric names in all subscriptions',
    1_000,
    (configs) => listOf(configs, 'metrics').length,
  ),
  ofSubscriptions(
    'characters of metric names in all subscriptions',
    100_000,
    (configs) => configs.get('metrics')?.length ?? 0,
  ),
  ofSubscriptions('units of pattern cost in all subscriptions', 5_000, (configs) =>
    listOf(configs, 'match').reduce((sum, pattern) => sum + patternSteps(pattern), 0),
  ),
];

/** Tracks usage across the changes of one request. */
export class ConfigRoom {
  readonly #image: MetadataImage;
  readonly #used = new Map<Limit, number>();

  constructor(image: MetadataImage) {
    this.#image = image;
  }

  /**
   * Reserves what a change adds, or returns an error. Call it before validation, which compiles the patterns.
   */
  take(resource: ConfigResource, current: ConfigOverrides, next: ConfigOverrides): Outcome | undefined {
    const taken: [Limit, number][] = [];
    for (const limit of LIMITS) {
      const more = limit.resource === resource ? limit.of(next) - limit.of(current) : 0;
      if (more <= 0) continue;
      const used = this.#used.get(limit) ?? limit.used(this.#image);
      this.#used.set(limit, used);
      if (used + more > limit.most)
        return refusal(
          ErrorCode.POLICY_VIOLATION,
          `The change would result in ${used + more} ${limit.what}, but the limit is ${limit.most}.`,
        );
      taken.push([limit, used + more]);
    }
    for (const [limit, used] of taken) this.#used.set(limit, used);
    return undefined;
  }
}
