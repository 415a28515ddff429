// Searching, sorting and paging, with the same parameters for every list endpoint.
import { z } from '@hono/zod-openapi';

const MAX_PAGE_SIZE = 500;

/** Describes the query parameters of a list. The first of `sortKeys` is the default. */
export const listQuery = <const Key extends string>(sortKeys: readonly [Key, ...Key[]]) =>
  z.object({
    search: z.string().max(300).default('').describe('Text that the name must contain, in any case.'),
    sort: z.enum(sortKeys).default(sortKeys[0]),
    order: z.enum(['asc', 'desc']).default('asc'),
    page: z.coerce.number().int().min(1).default(1),
    pageSize: z.coerce.number().int().min(1).max(MAX_PAGE_SIZE).default(50),
  });

/** Describes one page of a list. */
export const listPage = <Item extends z.ZodType>(item: Item) =>
  z.object({
    items: z.array(item),
    total: z.number().int().describe('The number of matching items on all pages.'),
  });

export interface ListPage<Item> {
  readonly items: Item[];
  readonly total: number;
}

interface ListQuery<Key> {
  readonly search: string;
  readonly sort: Key;
  readonly order: 'asc' | 'desc';
  readonly page: number;
  readonly pageSize: number;
}

/**
 * Returns the requested page. Items with an unknown (null) sort value come last in both orders. Ties are
 * ordered by name, so that pages do not overlap.
 */
export function selectPage<Key extends string, Item extends Record<Key, string | number | null>>(
  items: readonly Item[],
  { search, sort, order, page, pageSize }: ListQuery<Key>,
  nameOf: (item: Item) => string,
): ListPage<Item> {
  const text = search.toLowerCase();
  const direction = order === 'asc' ? 1 : -1;
  const matching = items
    .filter((item) => nameOf(item).toLowerCase().includes(text))
    .sort((a, b) => {
      const [left, right] = [a[sort], b[sort]];
      if (left === right) return nameOf(a) < nameOf(b) ? -1 : 1;
      if (left === null || right === null) return left === null ? 1 : -1;
      return left < right ? -direction : direction;
    });
  return { items: matching.slice((page - 1) * pageSize, page * pageSize), total: matching.length };
}
