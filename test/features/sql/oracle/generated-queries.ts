// The queries that are compared. `$T` and `$U` are two topics with different formats and records.
import type { SeededRandom } from '@moldau/runtime/simulated';
import { PARTITIONS, pick } from './generated-orders.ts';

/** The position of a stored record. A bound on exactly such a value reveals an error by one. */
export interface Position {
  readonly _offset: number;
  readonly _time: string;
}

const COLUMNS = `_partition, _offset, _time, _key, _headers['source'], id, customer, status, quantity, large, price,
  ratio, is_gift, ordered_at, due, note, tags, (address).city, (address).floor, legacy, coupon`;

/** JSON has no times, so a query casts them. */
export const QUERIES = {
  'all values': `select ${COLUMNS} from $T`,
  'all latest values': `select ${COLUMNS} from latest($T)`,
  'count without columns': 'select count(*) from $T',
  'filters on values': `select id from $T where large in (9007199254740993, 9223372036854775807) and not is_gift
    or price between 0.1 and 0.9 or note = '' and coupon is null or note like '김%' and ratio < 1e-20
    or ordered_at::timestamptz = timestamptz '1969-12-31 23:59:59.999999+00'`,
  'exact aggregates': `select status, coupon, count(*), count(legacy), count(distinct large), sum(large), sum(price),
    sum(quantity), min(price), max(ratio), max(note), min(due), bool_or(is_gift) from $T group by rollup (1, 2)`,
  'local days and hours': `select date_trunc('day', _time), extract(hour from _time), ordered_at::timestamptz::date,
    count(*), sum(price * (quantity % 10)) from $T group by 1, 2, 3 having count(*) > 1`,
  'lists and structs': `select tag, (address).city, count(*) from $T, unnest(tags) as u(tag) group by 1, 2`,
  'largest rows': 'select id, large from $T order by large desc nulls last, id limit 20 offset 5',
  'newest rows': 'select id, _time from $T order by _time desc, _partition, _offset limit 20',
  windows: `select id, sum(price) over w, lag(large) over w, rank() over (partition by status order by _time),
    count(*) over (order by _time range interval '10 minutes' preceding)
    from $T window w as (partition by _key order by _offset)`,
  'join of two formats': `select a.id, b.id, a.price - b.price from $T a full join $U b
    on a._key = b._key and a.large = b.large`,
  'join with the latest values': `select b.status, count(*), sum(a.price) from $T a
    left join latest($U) b on a.customer = b._key group by 1`,
  subqueries: `select id from $T a where price = (select max(price) from $T b where b._key = a._key)
    and not exists (select 1 from latest($T) c where c.id = a.id)`,
};

/** Returns queries whose conditions may limit what is fetched, and some where that would lose rows. */
export function generateBoundedQueries(
  random: SeededRandom,
  positions: readonly Position[],
): Record<string, string> {
  const time = (): string =>
    `timestamptz '${pick(random, positions)._time}'${pick(random, ['', '', " + interval '1 microsecond'", " - interval '1 microsecond'"])}`;
  const offset = (): string => `${pick(random, positions)._offset}${pick(random, ['', '', '.5'])}`;
  const partition = (): number => random.integer(PARTITIONS + 1);
  const operator = (): string => pick(random, ['<', '<=', '>', '>=', '>', '>=', '=', '<>']);
  const bound = (depth = 0): string => {
    if (depth < 2 && random.chance(0.4))
      return `(${bound(depth + 1)} ${pick(random, ['and', 'and', 'or', 'and not'])} ${bound(depth + 1)})`;
    return pick(random, [
      `_time ${operator()} ${time()}`,
      `${time()} ${operator()} _time`,
      `_time between ${time()} and ${time()}`,
      `_time::date ${operator()} date '2026-03-29'`,
      `_time ${operator()} '2026-03-29 12:00'`,
      `date_trunc('day', _time) ${operator()} timestamp '2026-03-30'`,
      `_offset ${operator()} ${offset()}`,
      `_offset in (${offset()}, ${offset()})`,
      `_partition ${operator()} ${partition()}`,
      `_partition in (${partition()}, ${partition()})`,
      'is_gift',
    ]);
  };
  const summarize = (table: string, count: number): string =>
    Array.from(
      { length: count },
      (_, at) => `select ${at}, count(*), sum(id) from ${table} where ${bound()}`,
    ).join('\nunion all ');
  return {
    'one bound': `select _partition, _offset, id from $T where ${bound()}`,
    'bounds of several scans': summarize('$T', 12),
    'bounds on the latest values': summarize('latest($T)', 4),
    'bounds on a shared subquery': `with c as (select * from $T) ${summarize('c', 3)}`,
    'bounds after a window': `select id, n from (select *, row_number() over (partition by _key order by _offset) n
      from $T) w where ${bound()}`,
    'bounds in an outer join': `select a.id, b.id from (select * from $T where ${bound()}) a
      left join $T b on a.id = b.id + 1 and a._time > ${time()} and b._offset < ${offset()}`,
  };
}
