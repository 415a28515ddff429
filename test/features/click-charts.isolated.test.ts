// Tier: ci, because it needs curl, Elasticsearch and OpenSearch.
// Applies the README's file to real search engines, and asks the user's question: the four aggregations at
// the end of docs/guides/clicks.md must equal SQL over the topic. In Elasticsearch, the sink has only the
// role of the guide.
import assert from 'node:assert/strict';
import { cpSync, mkdtempDisposableSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { connect } from '@moldau/client';
import { searchContract } from '@moldau/connect/test-support';
import { agentFetch } from '@moldau/runtime/node/agent-fetch';
import { SeededRandom } from '@moldau/runtime/simulated';
import { eventually, freePort } from '@moldau/runtime/test-support';
import { BrokerProcess } from '../harness/broker-process.ts';
import { guideBlock } from '../harness/guides/guide-blocks.ts';
import { root } from '../harness/install-cache.ts';
import { KillableService } from '../harness/killable-service.ts';
import { runCommands } from './client/docs/commands.ts';

interface Engine {
  readonly url: string;
  /** Present if the engine requires TLS and a password. */
  readonly caFile?: string;
}

interface Buckets {
  readonly buckets: readonly { key: string | number; doc_count: number; revenue?: { value: number } }[];
}

/** This only ends a step that hangs. */
const WAIT = { timeoutMs: 240_000, intervalMs: 250 };
const HOUR_MS = 3_600_000;
const USER = 'admin';
const SINK_USER = 'sink';
const FORGET = 'moldau forget visitor-7 --topic clicks';
const PASSWORD = 'only-for-tests';
const BROWSER = 'Mozilla/5.0 (X11; Linux x86_64; rv:140.0) Gecko/20100101 Firefox/140.0';
/** The last two have 299 characters, and the 2,000 that the schema allows. */
const PAGES = ['/', '/pens', '/Pens', '/cart', encodeURI(`/${'만년필'.repeat(11)}/`), '펜'.repeat(2000)];
const SOURCES = ['newsletter', 'Search Ads', undefined];
const CHARTS_SQL = `
  with humans as (select * from clicks where isBot is not true)
  select 'hour' as chart, epoch_ms(_time) // ${HOUR_MS} || '' as label, count(*)::int as amount
  from humans group by all
  union all select 'page', page, count(*)::int from humans where type = 'pageview' group by all
  union all select 'source', coalesce(source, '(none)'), count(*)::int from humans where type = 'pageview' group by all
  union all select 'cents', epoch_ms(_time) // ${24 * HOUR_MS} || '', round(sum(revenue) * 100)::int
  from humans where revenue > 0 group by all`;

test("the guide's charts equal SQL in Elasticsearch with TLS and a password, also after a refill and an erasure", async () => {
  await using cleanup = new AsyncDisposableStack();
  const service = cleanup.adopt(await KillableService.start('elasticsearch'), (each) => each.stop());
  const engine = { url: `https://127.0.0.1:${service.port}`, caFile: service.path('ca.pem') };
  const send = createSender(engine);
  await searchContract(send);
  const role = JSON.stringify(JSON.parse(guideBlock('connect/destinations.md', 'json', 'privileges')));
  const grant = async (definition: string, searchStatus: number): Promise<void> => {
    writeFileSync(service.path('config/roles.yml'), `${SINK_USER}: ${definition}\n`);
    const search = () => createSender(engine, SINK_USER)('POST', '/clicks-none/_search');
    await eventually(async () => assert.equal((await search()).status, searchStatus), WAIT);
  };
  await grant(role, 404);
  const { run, sendClicks, expectCharts, readStatus } = await startShop(engine, cleanup);
  await sendClicks(1000);
  await expectCharts();
  assert.doesNotMatch(await readStatus(), /disappeared/);

  await send('DELETE', '/clicks');
  await sendClicks(0);
  await eventually(async () => assert.match(await readStatus(), /index clicks has disappeared/), WAIT);
  await run(/moldau connect reset \w+/.exec(await readStatus())![0]);
  await expectCharts();
  await eventually(async () => assert.doesNotMatch(await readStatus(), /disappeared/), WAIT);

  // For a user who may not read an index, a search by a wildcard finds nothing, and reports no error.
  const query = JSON.stringify({ query: { term: { 'visitor.keyword': 'visitor-7' } } });
  const countDocuments = async () =>
    ((await send('POST', '/clicks/_count', query)).body as { count: number }).count;
  const expectOutcome = (outcome: RegExp) =>
    eventually(async () => assert.match(await run(`${FORGET} --status`), outcome), WAIT);
  await grant(role.replace('"read",', ''), 403);
  await run(`${FORGET} --yes`);
  await expectOutcome(/\(clicks\) +- +waiting.*privilege "read" on clicks/s);
  assert.notEqual(await countDocuments(), 0);
  await grant(role, 404);
  await expectOutcome(/\(clicks\) +- +erased/);
  assert.equal(await countDocuments(), 0);
});

test("the guide's charts equal SQL in OpenSearch", async () => {
  await using cleanup = new AsyncDisposableStack();
  const service = cleanup.adopt(await KillableService.start('opensearch'), (each) => each.stop());
  const engine = { url: `http://127.0.0.1:${service.port}` };
  await searchContract(createSender(engine));
  const { sendClicks, expectCharts } = await startShop(engine, cleanup);
  await sendClicks(100);
  await expectCharts();
});

function createSender({ url, caFile }: Engine, user = USER) {
  const send = agentFetch(caFile === undefined ? {} : { ca: readFileSync(caFile) });
  const headers = {
    'content-type': 'application/json',
    authorization: `Basic ${btoa(`${user}:${PASSWORD}`)}`,
  };
  return async (method: string, path: string, body?: string) => {
    const response = await send(`${url}${path}`, { method, headers, body: body ?? null });
    return { status: response.status, body: (await response.json()) as object };
  };
}

/** Writes the README's files, with the engine's address and credentials. */
function writeProject(directory: string, { url, caFile }: Engine): void {
  cpSync(join(root, 'examples/clicks'), directory, { recursive: true });
  if (caFile !== undefined) cpSync(caFile, join(directory, 'http_ca.crt'));
  const file = join(directory, 'moldau.yaml');
  const project = readFileSync(file, 'utf8');
  const secured = guideBlock('connect/destinations.md', 'diff', 'ssl.truststore').replaceAll(/^\+/gm, '');
  const configs =
    caFile === undefined ? `connection.url: ${url}\n` : secured.slice(secured.lastIndexOf('connection.url'));
  const replacement = configs
    .replace('https://localhost:9200', url)
    .replace('username: elastic', `username: ${SINK_USER}`);
  writeFileSync(
    file,
    project.replace('connection.url: http://127.0.0.1:9200\n', () => `${replacement.trimEnd()}\n`),
  );
}

async function startShop(engine: Engine, cleanup: AsyncDisposableStack) {
  const directory = cleanup.use(mkdtempDisposableSync(join(tmpdir(), 'moldau charts '))).path;
  const http = `127.0.0.1:${await freePort()}`;
  const collector = `127.0.0.1:${await freePort()}`;
  const flags = ['--http', http, '--collector', collector, '--set', 'group.initial.rebalance.delay.ms=0'];
  const broker = new BrokerProcess(join(directory, 'data'), 0, flags);
  cleanup.use(broker);
  await broker.start();
  const brokers = [broker.bootstrap];
  const kafka = cleanup.use(connect({ brokers }));
  const run = (script: string) =>
    runCommands(script, { directory, brokers, env: { ELASTIC_PASSWORD: PASSWORD } });
  writeProject(directory, engine);
  if (engine.caFile !== undefined)
    await assert.rejects(run('ELASTIC_PASSWORD=wrong moldau apply'), /rejected the credentials/);
  await run('moldau apply');

  const random = new SeededRandom(1);
  const createClick = () => ({
    visitor: `visitor-${random.integer(20)}`,
    page: PAGES[random.integer(PAGES.length)],
    source: SOURCES[random.integer(SOURCES.length)],
    ...(random.integer(5) === 0
      ? { type: 'purchase', revenue: (1 + random.integer(20_000)) / 100 }
      : { type: 'pageview' }),
  });
  let total = 0;
  return {
    run,
    readStatus: () => run('moldau connect status index'),
    /** Produces the clicks of the last three days, and then posts some as a browser and as a bot. */
    sendClicks: async (earlierCount: number) => {
      const earlier = Array.from({ length: earlierCount }, createClick).map((click) => ({
        key: click.visitor,
        value: JSON.stringify(click),
        timestamp: Date.now() - random.integer(72 * HOUR_MS),
      }));
      await kafka.producer().sendMany('clicks', earlier);
      total += earlierCount;
      for (const agent of [BROWSER, 'curl/8']) {
        const clicks = PAGES.map((page) => ({ ...createClick(), page }));
        const init = { method: 'POST', headers: { 'user-agent': agent }, body: JSON.stringify(clicks) };
        await eventually(
          async () => assert.equal((await fetch(`http://${collector}/collect`, init)).status, 204),
          WAIT,
        );
        total += clicks.length;
      }
    },
    expectCharts: async () => {
      const send = createSender(engine);
      await eventually(
        async () =>
          assert.partialDeepStrictEqual((await send('GET', '/clicks/_count')).body, { count: total }),
        WAIT,
      );
      const login = engine.caFile && ` --cacert http_ca.crt -u ${USER}:${PASSWORD}`;
      const request = guideBlock('clicks.md', 'sh', '"aggs"');
      const charts = toRows(
        await run(request.replace('http://127.0.0.1:9200', `-sS${login ?? ''} ${engine.url}`)),
      );
      writeFileSync(join(directory, 'charts.sql'), CHARTS_SQL);
      await run('moldau sql -f charts.sql -o json >rows.json');
      const lines = readFileSync(join(directory, 'rows.json'), 'utf8').trim().split('\n');
      const expected = lines.map((line) => Object.values(JSON.parse(line) as object).join(' '));
      assert.deepEqual(charts.sort(), expected.sort());
      assert.equal(charts.filter((row) => row.startsWith('page ')).length, PAGES.length);
      assert.ok(charts.filter((row) => row.startsWith('cents ')).length >= 3);
    },
  };
}

/** Returns the buckets that are not empty, in the form of the rows of CHARTS_SQL. */
function toRows(response: string): string[] {
  assert.match(response, /"aggregations"/);
  const { aggregations } = JSON.parse(response) as {
    aggregations: Record<'clicks_per_hour' | 'revenue_per_day', Buckets> & {
      views: Record<'top_pages' | 'traffic_sources', Buckets>;
    };
  };
  const rows = (chart: string, { buckets }: Buckets, unitMs = 1): string[] =>
    buckets.flatMap(({ key, doc_count: count, revenue }) => {
      const amount = revenue === undefined ? count : Math.round(revenue.value * 100);
      return amount === 0 ? [] : `${chart} ${typeof key === 'number' ? key / unitMs : key} ${amount}`;
    });
  return [
    ...rows('hour', aggregations.clicks_per_hour, HOUR_MS),
    ...rows('page', aggregations.views.top_pages),
    ...rows('source', aggregations.views.traffic_sources),
    ...rows('cents', aggregations.revenue_per_day, 24 * HOUR_MS),
  ];
}
