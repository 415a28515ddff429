// An application that the libraries of earlier releases can run too, its inputs, and a batch computation of
// its results. It imports no code, because each release brings its own client.
//
// Invariant: the recordings beside this file depend on the topology and the inputs, so neither ever changes.

import type * as Client from '@moldau/client';
import type { TopologyBuilder } from '@moldau/streams';

type Serdes = Pick<typeof Client, 'json' | 'string' | 'topic'>;

interface Click {
  readonly id: number;
  readonly user: string;
  readonly page: string;
  readonly time: number;
}

export interface Input {
  readonly topic: string;
  readonly key: string;
  readonly value: string;
  readonly timestamp: number;
}

export const STEPS = 90;
const USERS = ['ada', 'bo', 'cy', 'di', 'ed'];
const PAGES = ['/', '/cart', '/pay'];
const START_MS = 1_000_000_000;
const [WINDOW_MS, GAP_MS, JOIN_MS] = [10_000, 3000, 700];

const CLICKS = Array.from({ length: STEPS }, (_, id): Click => {
  const user = USERS[(id + Math.floor((id * id) / 7)) % USERS.length]!;
  return { id, user, page: PAGES[Math.floor(id * 1.7) % PAGES.length]!, time: START_MS + id * 1000 };
});

/** Counts by array keys. `isExtended` adds stores that the oldest library lacks. */
export function defineVisits(app: TopologyBuilder, { json, string, topic }: Serdes, isExtended: boolean) {
  const results = topic('results', { key: string(), value: string() });
  const clicks = app.stream(topic('clicks', { key: string(), value: json<Click>() }));
  const visits = clicks.selectKey(({ page, user }) => [page, user]);
  const counts = visits.groupByKey().count({ name: 'visits', ...(isExtended && { retention: 1e9 }) });
  counts
    .toStream()
    .map((count, key) => ({ key: '', value: `visits ${key.join(' ')} ${count}` }))
    .to(results);
  clicks
    .groupBy(({ page }) => [page, 2n ** 70n] as const)
    .window({ size: 10 * WINDOW_MS, grace: 10 * WINDOW_MS })
    .count({ name: 'hits' })
    .toStream()
    .map((count, { key }) => ({ key: '', value: `hits ${key[0]} ${count}` }))
    .to(results);
  if (isExtended) visits.leftJoin(counts, () => 0, { name: 'revisits' });
  return { results, clicks };
}

/** @param onStep called after each repartition, to slow an instance down or to kill it */
export function defineShop(
  app: TopologyBuilder,
  serdes: Serdes,
  onStep: (name: string) => void = () => {},
): void {
  const { string, topic } = serdes;
  const { results, clicks } = defineVisits(app, serdes, true);
  const final = { grace: 0, emit: 'final' } as const;
  clicks
    .groupByKey()
    .count({ name: 'counts' })
    .toStream()
    .mapAsync((count, user) => Promise.resolve(`count ${user} ${count}`), { name: 'lookups' })
    .to(results);
  const perPage = clicks
    .selectKey(({ page }) => page)
    .repartition({ name: 'by-page' })
    .peek(() => onStep('page'))
    .groupByKey()
    .window({ size: WINDOW_MS, ...final })
    .count({ name: 'per-page' })
    .toStream();
  perPage.map((count, { key, start }) => ({ key, value: `window ${key} ${start} ${count}` })).to(results);
  perPage
    .groupBy(() => 'all')
    .window({ size: 3 * WINDOW_MS, ...final })
    .reduce((a, b) => a + b, { name: 'totals' })
    .toStream()
    .map((count, { key, start }) => ({ key, value: `total ${start} ${count}` }))
    .to(results);
  clicks
    .groupByKey()
    .session({ gap: GAP_MS, ...final })
    .count({ name: 'sessions' })
    .toStream()
    .map((count, { key, start, end }) => ({ key, value: `session ${key} ${start} ${end} ${count}` }))
    .to(results);
  const payments = app.stream(topic('payments', { key: string(), value: string() }));
  const within = { name: 'paid', within: JOIN_MS, grace: 0 };
  clicks.leftJoinStream(payments, ({ id }, payment) => `paid ${id} ${payment}`, within).to(results);
  const plans = app.table(topic('plans', { key: string(), value: string() }));
  clicks.leftJoin(plans, ({ id }, plan) => `plan ${id} ${plan}`, { name: 'planned' }).to(results);
  app
    .cdcTable('db.documents', { key: (row: { id: number; revision: number; body: string }) => row.id })
    .toStream()
    .peek(() => onStep('document'))
    .map((row) => ({ key: '', value: `document ${row!.revision} ${row!.body}` }))
    .to(results);
}

/** Returns the input records of the steps from `from` up to, but excluding, `to`. */
export function listInputs(from: number, to: number): Input[] {
  return CLICKS.slice(from, to).flatMap((click) => {
    const { id, user: key, time } = click;
    // An update omits the large column.
    const after = { id: id % 4, revision: id, body: id < 4 ? `text-${id}` : '__debezium_unavailable_value' };
    const event = { op: id < 4 ? 'c' : 'u', before: null, after, source: { ts_ms: time }, ts_ms: time };
    return [
      ...(id % 7 === 0 ? [{ topic: 'plans', key, value: `plan-${id}`, timestamp: time - 1 }] : []),
      { topic: 'clicks', key, value: JSON.stringify(click), timestamp: time },
      ...(id % 3 === 0 ? [{ topic: 'payments', key, value: `payment-${id}`, timestamp: time + 500 }] : []),
      { topic: 'db.documents', key: `{"id":${after.id}}`, value: JSON.stringify(event), timestamp: time },
    ];
  });
}

/** Returns later records that close every window of the steps. Each of their results contains `end`. */
export function listClosingInputs(): Input[] {
  return [100, 200].flatMap((windows) =>
    USERS.flatMap((key) => {
      const timestamp = START_MS + windows * WINDOW_MS;
      const value = JSON.stringify({ id: 'end', user: key, page: 'end', time: timestamp });
      return [
        { topic: 'clicks', key, value, timestamp },
        { topic: 'payments', key, value: 'end', timestamp },
      ];
    }),
  );
}

/** Whether a result belongs to the steps, and not to the closing inputs. */
export function isOfSteps(line: string): boolean {
  const [kind, ...words] = line.split(' ');
  if (kind === 'count') return Number(words[1]) <= CLICKS.filter(({ user }) => user === words[0]).length;
  return words.every((word) => word !== 'end' && !(Number(word) >= START_MS + 50 * WINDOW_MS));
}

export function computeVisits(): string[] {
  return [...countUp(({ page, user }) => `visits ${page} ${user}`), ...countUp(({ page }) => `hits ${page}`)];
}

export function computeShop(): string[] {
  const floor = (time: number, size: number): number => time - (time % size);
  const lastPlan = ({ id, user }: Click) =>
    CLICKS.findLast((each) => each.id <= id && each.id % 7 === 0 && each.user === user);
  // The payment of a user's previous click is 500 ms before this one.
  const paymentsOf = ({ id, user }: Click): string[] =>
    CLICKS.flatMap((each) =>
      each.id % 3 === 0 && each.user === user && [0, 1].includes(id - each.id) ? `payment-${each.id}` : [],
    );
  return [
    ...computeVisits(),
    ...countUp(({ user }) => `count ${user}`),
    ...countAll(({ page, time }) => `window ${page} ${floor(time, WINDOW_MS)}`),
    ...countAll(({ time }) => `total ${floor(time, 3 * WINDOW_MS)}`),
    ...USERS.flatMap(computeSessions),
    ...CLICKS.flatMap((click) => {
      const payments = paymentsOf(click);
      const plan = lastPlan(click);
      return [
        ...(payments.length === 0 ? ['null'] : payments).map((payment) => `paid ${click.id} ${payment}`),
        `plan ${click.id} ${plan === undefined ? null : `plan-${plan.id}`}`,
        `document ${click.id} text-${click.id % 4}`,
      ];
    }),
  ];
}

function countUp(nameOf: (click: Click) => string): string[] {
  return [...Map.groupBy(CLICKS, nameOf)].flatMap(([name, all]) =>
    all.map((_, index) => `${name} ${index + 1}`),
  );
}

function countAll(nameOf: (click: Click) => string): string[] {
  return Array.from(Map.groupBy(CLICKS, nameOf), ([name, all]) => `${name} ${all.length}`);
}

function computeSessions(user: string): string[] {
  const sessions: number[][] = [];
  for (const { time } of CLICKS.filter((click) => click.user === user))
    if (time - (sessions.at(-1)?.at(-1) ?? 0) <= GAP_MS) sessions.at(-1)!.push(time);
    else sessions.push([time]);
  return sessions.map((times) => `session ${user} ${times[0]} ${times.at(-1)} ${times.length}`);
}
