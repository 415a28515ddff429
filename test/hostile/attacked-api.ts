// Helpers that name and order attack cases by API.
import type { ApiCodecs } from '../fuzz/random-request.ts';
import type { RandomBelow } from '../../packages/protocol/gen/random-message.ts';

/** Returns Kafka's name of the API, such as `Fetch`. */
export function apiName({ request }: ApiCodecs): string {
  return request.message.name.replace(/Request$/, '');
}

/** Orders cases round-robin by API, so that even a short run covers every API. */
export function interleaveByApi<T extends { readonly api: ApiCodecs }>(cases: readonly T[]): T[] {
  const counts = new Map<ApiCodecs, number>();
  const ranked = cases.map((item) => {
    const rank = counts.get(item.api) ?? 0;
    counts.set(item.api, rank + 1);
    return { item, rank };
  });
  return ranked.toSorted((a, b) => a.rank - b.rank).map(({ item }) => item);
}

export function shuffled<T>(items: readonly T[], random: RandomBelow): T[] {
  const all = [...items];
  for (let at = all.length - 1; at > 0; at--) {
    const other = random(at + 1);
    [all[at], all[other]] = [all[other] as T, all[at] as T];
  }
  return all;
}
