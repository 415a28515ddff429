// `npm run example:shop`: a small shop whose clicks are stored in a topic, shown on a dashboard and archived
// in files.
//
//     shop page ──┐                                         ┌──> dashboard (streams, or --search)
//                 ├──> collector (http source) ──> clicks ──┤
//     visitors ───┘                                         └──> archive (files, or --hdfs)

import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { connect, formatLogEvent, json, type Kafka, type LogFields, string, topic } from '@moldau/client';
import { startConnectors, type RunningConnectors } from '@moldau/connect';
import { streams } from '@moldau/streams';
import { runCartReminders } from './cart-reminders.ts';
import { startBroker } from './local-broker.ts';
import { storeOrders } from './orders.ts';
import { PageServer } from './page-server.ts';
import { querySearchEngine } from './search-stats.ts';
import { PRICES, type ShopEvent } from './shop-event.ts';
import { defineShopStats } from './shop-stats.ts';
import { type DashboardUpdate, MINUTES } from './shop-view.ts';
import { visit, visitorsAt } from './traffic.ts';

const { values } = parseArgs({
  options: {
    port: { type: 'string', default: '8080' },
    data: { type: 'string', default: join(import.meta.dirname, '.data') },
    brokers: { type: 'string' },
    search: { type: 'string' },
    postgres: { type: 'string' },
    hdfs: { type: 'string' },
    'hdfs-user': { type: 'string', default: 'root' },
    visitors: { type: 'string', default: '90' },
    'remind-after': { type: 'string', default: '120' },
  },
});
const PARTITIONS = 3;
const MINUTE_MS = 60_000;
/** Interval between dashboard updates. */
const UPDATE_INTERVAL_MS = 250;
const print = (line: string): void => void process.stdout.write(`${line}\n`);
const clicks = topic('clicks', { key: string(), value: json<ShopEvent>() });

const localBroker = values.brokers === undefined ? await startBroker(join(values.data, 'broker')) : undefined;
const kafka = connect({ brokers: values.brokers?.split(',') ?? [localBroker!.address] });
const topicExists = (await kafka.admin.topics.list()).some(({ name }) => name === 'clicks');
if (!topicExists) {
  await kafka.admin.topics.create({ topic: 'clicks', partitions: PARTITIONS });
  await produceHistory(kafka);
}
const hasSlot = Promise.withResolvers<void>();
const log = (fields: LogFields, message: string): void => {
  if (fields.event === 'postgres.streaming') hasSlot.resolve();
  print(formatLogEvent(fields, message));
};
const connectors = await startConnectors({
  kafka,
  connectors: connectorConfigs(),
  logger: { info: log, warn: log, error: log },
});
const collector = connectors.status.connectors.find(({ name }) => name === 'collect')!.address!;
const pages = new PageServer({ collector, prices: PRICES });
pages.server.listen(Number(values.port), '127.0.0.1');
await once(pages.server, 'listening');
const site = `http://localhost:${(pages.server.address() as AddressInfo).port}`;
print(`\nDashboard:  ${site}\nShop:       ${site}/shop`);
print(`Archive:    ${values.hdfs ?? join(values.data, 'archive')}\n\nPress Ctrl-C to stop.`);

const stats = streams(kafka, { id: 'shop-stats', stateDirectory: join(values.data, 'state') });
const queryStats = defineShopStats(stats);
if (values.search === undefined)
  stats
    .start()
    .then(() => stats.stopped)
    .catch((error: Error) => {
      if (stats.status.state === 'failed') print(`The dashboard has stopped: ${error.message}`);
    });
/** The latest view sent to the dashboard. */
let latestView: DashboardUpdate['view'] | undefined;
const visitors = setInterval(sendVisitors, 1000);
void publishUpdates();
runCartReminders(kafka, {
  delayMs: Number(values['remind-after']) * 1000,
  // Anyone can post to the collector, so the text is quoted.
  remind: ({ visitor, product }) =>
    print(`Reminder for ${JSON.stringify(visitor)}: ${JSON.stringify(product)} is still in your cart.`),
}).catch((error: Error) => print(`Cart reminders have stopped: ${error.message}`));
hasSlot.promise
  .then(() => storeOrders(kafka, values.postgres!))
  .catch((error: Error) => print(`Orders have stopped: ${error.message}`));

process.once('SIGINT', () => void shutDown());
process.once('SIGTERM', () => void shutDown());

function connectorConfigs(): Record<string, Record<string, unknown>> {
  const archive = {
    topics: 'clicks',
    'partitioner.class': 'hourly',
    'rotate.interval.ms': 20_000,
    'errors.tolerance': 'all',
  };
  return {
    collect: {
      'connector.class': 'http',
      topic: 'clicks',
      port: 0,
      'key.field': 'visitor',
      'max.rate': 10_000,
    },
    archive:
      values.hdfs === undefined
        ? { ...archive, 'connector.class': 'files', directory: join(values.data, 'archive') }
        : {
            ...archive,
            'connector.class': 'hdfs',
            'hdfs.url': values.hdfs,
            'hadoop.user': values['hdfs-user'],
          },
    ...(values.postgres !== undefined && {
      outbox: {
        'connector.class': 'postgres-source',
        'connection.url': values.postgres,
        'topic.prefix': 'example',
        'table.exclude.list': '.*',
        'outbox.topics': 'orders',
      },
    }),
    ...(values.search === undefined
      ? {}
      : {
          index: {
            'connector.class': 'search',
            topics: 'clicks',
            'connection.url': values.search,
            'key.ignore': true,
            'template.file': join(import.meta.dirname, 'search-template.json'),
            'batch.size': 500,
            // Anyone can post to the collector, so skip invalid records.
            'errors.tolerance': 'all',
            'errors.retry.delay.max.ms': 2000,
            // A search engine that is starting accepts connections before it can respond.
            'read.timeout.ms': 5000,
          },
        }),
  };
}

/** Sends updates sequentially, so that queries do not pile up on a slow search engine. */
async function publishUpdates(): Promise<void> {
  for (;;) {
    await publishUpdate(connectors);
    await delay(UPDATE_INTERVAL_MS, undefined, { ref: false });
  }
}

async function publishUpdate({ status }: RunningConnectors): Promise<void> {
  const { search } = values;
  let hasFailed = false;
  await (search === undefined ? queryStats(Date.now()) : querySearchEngine(search, Date.now())).then(
    (view) => (latestView = view),
    () => (hasFailed = true),
  );
  if (latestView === undefined) return;
  const destinations = status.connectors.flatMap(({ name, lag, state }) =>
    name === 'index' || name === 'archive' ? [{ name, lag, retrying: state !== 'running' } as const] : [],
  );
  const inputTasks = stats.status.tasks.filter(({ id }) => id.startsWith('clicks-'));
  const lag = inputTasks.reduce((sum, task) => sum + task.lag, 0);
  const page = { name: 'page', lag, retrying: hasFailed } as const;
  const stored = status.connectors.find(({ name }) => name === 'collect')!.records;
  const update: DashboardUpdate = {
    view: latestView,
    stored,
    destinations: search === undefined ? [page, ...destinations] : destinations,
    stale: hasFailed && search !== undefined,
  };
  pages.broadcast(update);
}

/** Produces half an hour of history, so that the dashboard has data immediately. */
async function produceHistory(client: Kafka): Promise<void> {
  const now = Date.now();
  const events: ShopEvent[] = [];
  for (let minute = now - MINUTES * MINUTE_MS; minute < now; minute += MINUTE_MS) {
    const arrivals = visitorsAt(minute, Number(values.visitors), Math.random);
    for (let each = 0; each < arrivals; each++)
      events.push(...visit(minute + Math.random() * MINUTE_MS, Math.random));
  }
  const past = events.filter(({ at }) => Date.parse(at) < now).sort((a, b) => (a.at < b.at ? -1 : 1));
  await client.producer().sendMany(
    clicks,
    past.map((value) => ({ key: value.visitor, value, timestamp: Date.parse(value.at) })),
  );
}

/** Simulates this second's visitors. Each click is posted at its own time, as a browser would post it. */
function sendVisitors(): void {
  const now = Date.now();
  const arrivals = visitorsAt(now, Number(values.visitors), Math.random) / 60;
  const visitorCount = Math.floor(arrivals) + (Math.random() < arrivals % 1 ? 1 : 0);
  for (let each = 0; each < visitorCount; each++)
    for (const event of visit(now + Math.random() * 1000, Math.random))
      setTimeout(() => void post(event), Date.parse(event.at) - now).unref();
}

async function post(event: ShopEvent): Promise<void> {
  // Ignore failures, as a browser beacon does.
  await fetch(collector, { method: 'POST', body: JSON.stringify(event) }).catch(() => {});
}

async function shutDown(): Promise<void> {
  clearInterval(visitors);
  pages.close();
  await Promise.all([stats.close(), connectors.close()]);
  await kafka.close();
  await localBroker?.close();
  process.exit();
}
