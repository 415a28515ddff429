// Computes the dashboard view with one aggregation query to a search engine.

import { SOURCES, type Source, type Step, STEPS } from './shop-event.ts';
import { MINUTES, type ShopView } from './shop-view.ts';

const MINUTE_MS = 60_000;

interface Bucket {
  readonly key: unknown;
  readonly doc_count: number;
  readonly visitors?: { readonly value: number };
  readonly money?: { readonly value: number };
}

interface SearchResponse {
  readonly aggregations?: Readonly<
    Record<'minutes' | 'steps' | 'sources', { readonly buckets: readonly Bucket[] }>
  > & {
    readonly paid: { readonly doc_count: number; readonly sellers: { readonly buckets: readonly Bucket[] } };
  };
}

/** @throws if the search engine is unreachable or returns an error */
export async function querySearchEngine(url: string, now: number): Promise<ShopView> {
  const first = (Math.floor(now / MINUTE_MS) - MINUTES + 1) * MINUTE_MS;
  const visitors = { cardinality: { field: 'visitor.keyword' } };
  const money = { sum: { field: 'amount' } };
  const query = {
    size: 0,
    query: { range: { at: { gte: new Date(first).toISOString() } } },
    aggs: {
      minutes: { date_histogram: { field: 'at', fixed_interval: '1m' }, aggs: { money } },
      steps: { terms: { field: 'step.keyword' }, aggs: { visitors } },
      sources: { terms: { field: 'source.keyword' }, aggs: { visitors } },
      paid: {
        filter: { term: { 'step.keyword': 'pay' } },
        aggs: { sellers: { terms: { field: 'product.keyword', size: 10 }, aggs: { money } } },
      },
    },
  };
  const response = await fetch(`${url}/clicks/_search?ignore_unavailable=true`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify(query),
    signal: AbortSignal.timeout(3000),
  });
  if (!response.ok) throw new Error(`the search engine responded with HTTP status ${response.status}`);
  return toView((await response.json()) as SearchResponse, first);
}

function toView({ aggregations }: SearchResponse, first: number): ShopView {
  const byKey = (buckets: readonly Bucket[] = []): Map<unknown, Bucket> =>
    new Map(buckets.map((bucket) => [bucket.key, bucket]));
  const minutes = byKey(aggregations?.minutes.buckets);
  const steps = byKey(aggregations?.steps.buckets);
  const sources = byKey(aggregations?.sources.buckets);
  return {
    minutes: Array.from({ length: MINUTES }, (_, index) => {
      const at = first + index * MINUTE_MS;
      const bucket = minutes.get(at);
      return { at, clicks: bucket?.doc_count ?? 0, money: bucket?.money?.value ?? 0 };
    }),
    funnel: Object.fromEntries(STEPS.map((step) => [step, steps.get(step)?.visitors?.value ?? 0])) as Record<
      Step,
      number
    >,
    sellers: (aggregations?.paid.sellers.buckets ?? []).map(({ key, doc_count: sold, money }) => ({
      product: String(key),
      sold,
      money: money?.value ?? 0,
    })),
    sources: SOURCES.map((source: Source) => ({
      source,
      visitors: sources.get(source)?.visitors?.value ?? 0,
    })).sort((a, b) => b.visitors - a.visitors),
    orders: aggregations?.paid.doc_count ?? 0,
  };
}
