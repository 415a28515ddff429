// Tier: ci, because it needs Chromium.
// Runs the collector's script in a browser whose clock is wrong, against a broker with the starter's project.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtempDisposableSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, test, type TestContext } from 'node:test';
import { connect, hours } from '@moldau/client';
import { freePort, shortOrLong, waitUntil } from '@moldau/runtime/test-support';
import type { Browser, Page, Request } from 'playwright-core';
import type { Click } from '../../examples/starter/moldau-types/schemas/clicks-value.ts';
import { BrokerProcess } from '../harness/broker-process.ts';
import { guideBlock } from '../harness/guides/guide-blocks.ts';
import { root } from '../harness/install-cache.ts';
import { runCommand } from '../harness/run-command.ts';
import { stimulusDelay } from '../harness/stimulus-delay.ts';
import { launchBrowser } from './console/browser.ts';

/** This only ends a step that hangs. */
const WAIT = { timeoutMs: 240_000, intervalMs: 100 };
const WRONG_TIME = Date.UTC(1999, 0, 1);
const GUIDE_URL = 'http://127.0.0.1:9070/collect';

const cleanup = new AsyncDisposableStack();
const stored: (Click & { readonly timestamp: number })[] = [];
let broker: BrokerProcess;
let browser: Browser;
let collector: string;
let shop: string;
let advertiser: string;

before(async () => {
  const scratch = cleanup.use(mkdtempDisposableSync(join(tmpdir(), 'moldau script ')));
  const http = `127.0.0.1:${await freePort()}`;
  const address = `127.0.0.1:${await freePort()}`;
  collector = `http://${address}/collect`;
  broker = new BrokerProcess(scratch.path, await freePort(), ['--http', http, '--collector', address]);
  cleanup.use(broker);
  await broker.start();
  const apply = ['apply', '-f', join(root, 'examples/starter/moldau.yaml'), '--wait', '3m'];
  const target = ['-b', broker.bootstrap, '--worker', `http://${http}/connect`];
  const cli = join(root, 'packages/apps/cli/src/main.ts');
  await runCommand(process.execPath, [cli, ...apply, ...target], { deadlineMs: WAIT.timeoutMs });

  const kafka = cleanup.use(connect({ brokers: [broker.bootstrap] }));
  const assign = [0, 1, 2].map((partition) => ({ topic: 'clicks', partition }));
  void (async () => {
    for await (const { value, timestamp } of kafka.consumer({ assign, from: 'earliest' }))
      stored.push({ ...JSON.parse(Buffer.from(value!).toString()), timestamp });
  })();

  const pages = createServer(({ url }, response) =>
    response.setHeader('content-type', 'text/html').end(renderPage(url!)),
  );
  cleanup.defer(() => void pages.close());
  await once(pages.listen(0, '127.0.0.1'), 'listening');
  const { port } = pages.address() as AddressInfo;
  shop = `http://127.0.0.1:${port}`;
  advertiser = `http://localhost:${port}`;
  browser = cleanup.use(await launchBrowser());
});
after(() => cleanup.disposeAsync());

test('records each page view once, through links, a router and the Back button, with the campaign', async (t) => {
  const startedAt = Date.now();
  const { page, settle, finish } = await openTab(t);
  await page.goto(`${advertiser}/ad`);
  for (const path of ['/pens', '/item']) {
    await page.getByRole('link').click();
    await page.waitForURL(({ pathname }) => pathname === path);
    await settle();
  }
  await page.goBack();
  for (const step of [
    "history.pushState(null, '', '/cart')",
    "history.replaceState(null, '', '/cart?email=ada#top')",
    "history.replaceState(null, '', '/address')",
    'new Promise((resolve) => { onpopstate = () => resolve(); history.back(); })',
    "location.hash = '#/help?q=1'",
    // The headless shell has no back/forward cache. These are its events.
    "for (const name of ['pagehide', 'pageshow']) dispatchEvent(new PageTransitionEvent(name, { persisted: true }))",
  ]) {
    await settle();
    await page.evaluate(step);
  }
  await page.addScriptTag({ url: collector });
  await settle();
  // A payment provider sends the visitor back.
  await page.goto(`${shop}/thanks`, { referer: 'http://pay.example/' });
  await page.evaluate(guideBlock('clicks.md', 'js', 'purchase'));

  const clicks = await finish();
  const views = ['/pens', '/item', '/pens', '/cart', '/address', '/pens', '/help', '/help', '/thanks'];
  assert.deepEqual(
    clicks.map(({ type, page, revenue }) => [type, page, revenue]),
    [...views.map((path) => ['pageview', path, undefined]), ['purchase', '/thanks', 99.95]],
  );
  assert.equal(new Set(clicks.map(({ id }) => id)).size, clicks.length);
  for (const { referrer, source, campaign, time, timestamp } of clicks) {
    assert.deepEqual([referrer, source, campaign, time], [`${advertiser}/`, 'mail', '봄', timestamp]);
    assert.ok(timestamp >= startedAt - hours(1) && timestamp <= Date.now());
  }
});

test('stores and sends nothing without consent, and forgets the visitor who withdraws it', async (t) => {
  const { page, requests, settle, finish } = await openTab(t);
  const countStored = () => page.evaluate('localStorage.length + sessionStorage.length');
  await page.goto(`${shop}/consent?utm_source=mail`);
  assert.equal(await page.evaluate("history.pushState(null, '', '/pens'); track('early')"), false);
  assert.deepEqual([await countStored(), requests.length], [0, 0]);

  await page.getByRole('button').click();
  assert.deepEqual(
    (await finish()).map(({ type, page, source }) => [type, page, source]),
    [['pageview', '/pens', 'mail']],
  );
  await settle();
  const sent = requests.length;
  await page.evaluate("track('queued'); track.consent(false); history.pushState(null, '', '/consent')");
  await page.reload();
  assert.deepEqual([await countStored(), requests.length], [0, sent]);
});

test('stores an event once after a lost response, and repeats no rejected or oversized event', async (t) => {
  const { page, settle, finish } = await openTab(t);
  await page.goto(shop);
  await settle();
  await page.route(/sentAt/, (route) => route.fetch().then(() => route.abort()), { times: 1 });
  await page.evaluate("track('lost')");
  await settle();
  await Promise.all([
    page.waitForEvent('console', (message) => /"reason":"schema".*coupon/.test(message.text())),
    page.evaluate("track('invalid', { coupon: 1 })"),
  ]);
  await page.evaluate("track('a'); track('large', { page: 'x'.repeat(70_000) }); track('b')");
  await assert.rejects(page.evaluate("track({ page: '/' })"), /needs a name/);
  const clicks = await finish();
  assert.deepEqual(
    clicks.map(({ type }) => type),
    ['pageview', 'lost', 'a', 'b'],
  );
});

test('stores a purchase once if the page is left before the response, and names the referring site', async (t) => {
  const { page, settle, finish } = await openTab(t);
  await page.goto(`${shop}/상품`, { referer: 'http://www.search.example/' });
  for (const [orderId, awayMs] of [
    ['A-1', 0],
    ['A-2', hours(2)],
  ] as const) {
    await settle();
    await page.route(/sentAt/, (route) => void route.fetch(), { times: 1 });
    await page.evaluate(`track('purchase', { orderId: '${orderId}' })`);
    await waitUntil(() => stored.some((click) => click.orderId === orderId), WAIT);
    await page.goto(`${advertiser}/ad`);
    await page.clock.fastForward(awayMs);
    const [resent] = await Promise.all([page.waitForRequest(/sentAt/), page.goto(`${shop}/thanks`)]);
    assert.equal(resent.postData()!.includes(orderId), awayMs === 0);
  }
  const clicks = await finish();
  assert.deepEqual(
    clicks.map(({ page, orderId }) => orderId ?? page),
    ['/상품', 'A-1', '/thanks', 'A-2', '/thanks'],
  );
  assert.ok(clicks.every(({ source }) => source === 'search.example'));
});

test('keeps at most 1,000 events during an outage, and the next page sends them', async (t) => {
  const { page, finish } = await openTab(t);
  await page.route(/sentAt/, (route) => route.fulfill({ status: 503 }));
  await Promise.all([page.waitForResponse(/sentAt/), page.goto(shop)]);
  assert.equal(await page.evaluate("Array(1100).fill('a').filter((name) => track(name)).length"), 999);
  await page.goto(`${advertiser}/ad`);
  await page.unrouteAll();
  await page.goto(`${shop}/item`);
  assert.equal(new Set((await finish()).map(({ id }) => id)).size, 1000);
});

test('shortens a long path after decoding it, and keeps the id where the guide says', async (t) => {
  const { page, finish } = await openTab(t);
  await page.goto(shop);
  await page.evaluate("history.pushState(null, '', '/' + '펜'.repeat(2500))");
  const visitor = await page.evaluate(guideBlock('forget.md', 'js', 'localStorage'));
  assert.partialDeepStrictEqual((await finish()).at(-1), { visitor, page: `/${'펜'.repeat(1999)}` });
});

test('works in a browser that blocks the storage', async (t) => {
  const { page, finish } = await openTab(t);
  await page.addInitScript(`for (const name of ['localStorage', 'sessionStorage'])
    Object.defineProperty(window, name, { get() { throw new Error('blocked'); } })`);
  await page.goto(`${shop}/pens?utm_source=mail`);
  assert.deepEqual(
    (await finish()).map(({ page, source }) => [page, source]),
    [['/pens', 'mail']],
  );
});

test('1,000 of 1,000 clicks arrive through a restart, a kill and a minute without a network', async (t) => {
  const { page, requests, settle, finish } = await openTab(t);
  /** The nightly tier waits in real time. */
  const pass = (ms: number) => (shortOrLong(0, 1) === 0 ? page.clock.runFor(ms) : stimulusDelay(ms));
  const click = async (count: number): Promise<void> => {
    for (let each = 0; each < count; each++) await page.mouse.click(20, 20);
  };
  await page.goto(`${shop}/buttons`);
  await click(100);
  for (const end of [() => broker.stop(), () => broker.kill()]) {
    await Promise.all([click(100), end()]);
    await click(100);
    await Promise.all([click(100), broker.start()]);
    await settle();
  }
  await page.context().setOffline(true);
  for (let second = 0; second < 60; second++) {
    await click(5);
    await pass(1000);
  }
  await page.context().setOffline(false);

  const clicks = (await finish()).filter(({ type }) => type === 'click');
  const numberById = new Map(clicks.map(({ id, orderId }) => [id, Number(orderId)]));
  assert.deepEqual([...numberById.values()], [...Array(1000).keys()]);
  const acknowledged = new Set<string | undefined>();
  for (const request of requests) {
    const ids = (request.postDataJSON() as Click[]).map(({ id }) => id);
    assert.ok(!ids.some((id) => acknowledged.has(id)), 'a click is not sent again after its response');
    if ((await request.response())?.ok()) for (const id of ids) acknowledged.add(id);
  }
  const offline = clicks.filter(({ orderId }) => Number(orderId) >= 700);
  assert.equal(offline.length, 300);
  assert.ok(offline.at(-1)!.timestamp - offline[0]!.timestamp > 30_000, 'the clicks keep their times');
  t.diagnostic(`${clicks.length - 1000} repeated clicks, ${requests.length} requests`);
});

function renderPage(url: string): string {
  if (url === '/ad') return `<a href="${shop}/pens?utm_source=mail&utm_campaign=%EB%B4%84">Pens</a>`;
  const tag = url.startsWith('/consent')
    ? guideBlock('clicks.md', 'html', 'consent')
    : guideBlock('clicks.md', 'html', '/collect"></script>');
  const body =
    url === '/buttons'
      ? `<button style="padding: 50px" onclick="track('click', { orderId: String(this.value++) })" value="0">`
      : '<a href="/item">Item</a>';
  return `<!doctype html>${tag.replace(GUIDE_URL, collector)}${body}`;
}

/** Opens a tab as a new visitor. */
async function openTab(t: TestContext) {
  const page: Page = await browser.newPage();
  const errors: Error[] = [];
  const requests: Request[] = [];
  t.after(() => page.close());
  page.setDefaultTimeout(WAIT.timeoutMs);
  page.on('pageerror', (error) => errors.push(error));
  page.on('request', (request) => request.method() === 'POST' && requests.push(request));
  await page.clock.install({ time: WRONG_TIME });
  /** Counts the requests of the page whose response the script has not seen yet. */
  await page.addInitScript(`window.pending = 0;
    const send = fetch;
    window.fetch = (...args) => (pending++, send(...args)
      .then((response) => ((window.isFailing = response.status >= 500), response))
      .catch((error) => { window.isFailing = true; throw error; })
      .finally(() => pending--));`);
  /** Waits until the queue is empty, and skips the backoff. */
  const settle = () =>
    waitUntil(async () => {
      const [isPending, isFailing] = await page.evaluate<boolean[]>('[pending > 0, window.isFailing]');
      if (!isPending && isFailing) await page.clock.runFor(5000);
      return !isPending && !isFailing;
    }, WAIT);
  /** Returns the visitor's stored events. They are in one partition, so a last event proves the end. */
  const finish = async () => {
    await settle();
    const orderId = `end-${stored.length}`;
    await page.evaluate(`track('end', { orderId: '${orderId}' })`);
    await waitUntil(() => stored.some((click) => click.orderId === orderId), WAIT);
    const end = stored.find((click) => click.orderId === orderId)!;
    assert.deepEqual(errors, []);
    return stored.filter(({ visitor, type }) => visitor === end.visitor && type !== 'end');
  };
  return { page, requests, settle, finish };
}
