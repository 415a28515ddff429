// Measures the console with 5,000 topics, 50,000 partitions and 15,000 groups, and its effect on the latency
// of produce requests.
//
//   populate --> open each list in Chromium --> produce: without | with | with | without ...
//
// In a phase "with", ten consoles poll the endpoints that their pages would, and one searches a 5 GB topic.
// They are HTTP clients, because ten browsers would starve the load generator.
import { setTimeout as sleep } from 'node:timers/promises';
import type { Page } from 'playwright-core';
import { launchBrowser } from '../../test/features/console/browser.ts';
import { WireClient } from '../../test/harness/wire-client.ts';
import type { Server } from '../systems/system.ts';
import { percentiles, produceFor, residentMemory, runOnOneBroker, summarize } from './one-broker.ts';
import { createTopics, populate, produce } from './populate.ts';

const POPULATION = { topics: 5000, partitionsPerTopic: 10, groups: 15_000 };
const LARGE_TOPIC_BATCHES = 5000;
const PHASE_MS = 15_000;
const POLL_INTERVAL_MS = 5000;
const CONSOLES = 10;
const POLLED = [['/overview', '/overview/history'], ['/topics'], ['/groups?sort=lag&order=desc']];
/** The navigation links, and a text that shows that the list has loaded. */
const LISTS = { Topics: 'topic-1000', Groups: 'group-1000', Cluster: 'Controller' };

/** Runs the benchmark and returns the path of its report. */
export function consoleBench(args: readonly string[], dataDir: string): Promise<string> {
  const title = 'The console with 5,000 topics, 50,000 partitions and 15,000 groups';
  return runOnOneBroker(args, dataDir, {
    name: 'console',
    roundsHelp: 'the produce phases with consoles, and without; a round takes 30 seconds',
    title,
    measure,
  });
}

async function measure(server: Server, url: string, rounds: number): Promise<(readonly string[])[]> {
  await populate(server.port, POPULATION);
  using client = await WireClient.open(server.port);
  await createTopics(client, ['latency', 'large'], 1);
  const megabyte = Array.from({ length: 1000 }, (_, id) =>
    Buffer.from(JSON.stringify({ id, text: 'x'.repeat(980) })),
  );
  for (let i = 0; i < LARGE_TOPIC_BATCHES; i++) await produce(client, 'large', [0], megabyte);
  await produceFor(client, PHASE_MS / 3);
  const memoryBefore = residentMemory(server);
  const beforeFirstUse = await produceFor(client, PHASE_MS);
  const lists = await measureLists(url);
  const latencies = { without: [] as number[][], with: [] as number[][] };
  for (let round = 0; round < rounds; round++)
    for (const phase of round % 2 === 0 ? (['without', 'with'] as const) : (['with', 'without'] as const)) {
      const consoles = phase === 'with' && runConsoles(`${url}/api/v1`, AbortSignal.timeout(PHASE_MS));
      latencies[phase].push((await Promise.all([produceFor(client, PHASE_MS), consoles]))[0]);
    }
  return [
    ...lists,
    ["Produce p50, p99 and p99.9 before the console's first use", percentiles(beforeFirstUse)],
    ...Object.entries(latencies).map(([phase, runs]) => [
      `Produce p50, p99 and p99.9 ${phase} ten consoles, by round`,
      runs.map(percentiles).join('; '),
    ]),
    ['Resident memory before the first use, and at the end', `${memoryBefore}, ${residentMemory(server)}`],
  ];
}

/** Returns the time from a click until the list's rows are in the page. The page itself measures it. */
async function measureLists(url: string): Promise<(readonly string[])[]> {
  await using browser = await launchBrowser();
  const durations = new Map(Object.keys(LISTS).map((name) => [name, [] as number[]]));
  const firstPage: number[] = [];
  for (let visit = 0; visit < 5; visit++) {
    // A new page has an empty cache.
    const page = await browser.newPage({ locale: 'en' });
    const startMs = performance.now();
    await page.goto(url);
    await page.getByText('Groups that lag most').waitFor();
    firstPage.push(performance.now() - startMs);
    for (const [name, text] of Object.entries(LISTS))
      durations.get(name)!.push(await openList(page, name, text));
    await page.close();
  }
  return [
    ["First page, including the console's startup", `${Math.round(firstPage[0]!)} ms`],
    ['First page in a new browser: median (maximum)', summarize(firstPage.slice(1))],
    ...Array.from(durations, ([name, values]) => [
      `${name}, from the click until the rows appear`,
      summarize(values),
    ]),
  ];
}

async function openList(page: Page, name: string, text: string): Promise<number> {
  await sleep(1000);
  return page.evaluate<number>(`new Promise((resolve) => {
    const start = performance.now();
    const main = document.querySelector('main');
    const isLoaded = () => main.querySelector('h1')?.textContent === '${name}' && main.textContent.includes('${text}');
    new MutationObserver(() => isLoaded() && resolve(performance.now() - start))
      .observe(main, { childList: true, subtree: true });
    [...document.querySelectorAll('nav a')].find((link) => link.textContent === '${name}').click();
  })`);
}

/** Polls and searches until `signal` is aborted. */
async function runConsoles(api: string, signal: AbortSignal): Promise<void> {
  const read = async (path: string): Promise<void> => {
    const response = await fetch(`${api}${path}`, { signal });
    const body = await response.text();
    if (!response.ok || body.includes('event: error')) throw new Error(`${path} failed: ${body}`);
  };
  const poll = async (index: number): Promise<void> => {
    await sleep((index * POLL_INTERVAL_MS) / CONSOLES, undefined, { signal });
    for (;;)
      await Promise.all([
        ...POLLED[index % POLLED.length]!.map(read),
        sleep(POLL_INTERVAL_MS, undefined, { signal }),
      ]);
  };
  const search = async (): Promise<void> => {
    for (;;) await read('/topics/large/records/search?from=earliest&filter=json.id%3E1000');
  };
  await Promise.all([search(), ...Array.from({ length: CONSOLES }, (_, index) => poll(index))]).catch(
    (error: unknown) => {
      if (!signal.aborted) throw error;
    },
  );
}
