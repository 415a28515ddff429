// The light, continuous traffic of a shop, so that the console has something to show.
//
//   web-shop ──> clicks ──> search-indexer (keeps up), archiver (falls behind)
//   checkout ──> orders ──> billing (KIP-848) ──> payments ──> fraud-report (stopped)
import { setInterval } from 'node:timers/promises';
import { connect, type Kafka } from '@moldau/client';
import { stimulusDelay } from '../../harness/stimulus-delay.ts';

const TICK_MS = 1000;
const PAGES = ['/', '/search', '/cart', '/products/kettle', '/products/lamp', '/checkout'];
const CITIES = ['Prague', 'Seoul', 'Lisbon', 'Oslo'];

/** Starts the traffic. The clients reconnect after a broker restart. */
export async function startShopLoad(brokers: readonly string[]): Promise<AsyncDisposable> {
  const stop = new AbortController();
  const { signal } = stop;
  const clients: Kafka[] = [];
  const client = (clientId: string): Kafka => clients[clients.push(connect({ brokers, clientId })) - 1]!;
  const { admin } = client('setup');
  await admin.topics.apply([
    { topic: 'clicks', partitions: 6, configs: { 'retention.ms': '86400000' } },
    { topic: 'orders', partitions: 3 },
    { topic: 'payments', partitions: 3 },
    { topic: 'customers', partitions: 1, configs: { 'cleanup.policy': 'compact' } },
  ]);
  await admin.groups.alterOffsets(
    'fraud-report',
    [0, 1, 2].map((partition) => ({ topic: 'payments', partition, offset: 0 })),
  );

  const [shop, checkout] = [client('web-shop').producer(), client('checkout').producer()];
  let sequence = 0;
  const sendTick = async (): Promise<void> => {
    const tick = sequence++;
    const clicks = Array.from({ length: Math.round(14 + 6 * Math.sin(tick / 40)) }, (_, i) => {
      const user = `user-${(tick * 7 + i * i) % 97}`;
      return {
        key: user,
        value: JSON.stringify({ user, page: PAGES[(tick + i) % PAGES.length] }),
      };
    });
    const order = {
      id: 10_000 + tick,
      total: ((tick * 37) % 200) + 0.99,
      customer: { city: CITIES[tick % CITIES.length] },
    };
    const headers = { source: tick % 3 === 0 ? 'mobile' : 'web' };
    await Promise.all([
      ...clicks.map((click) => shop.send('clicks', click)),
      checkout.send('orders', { key: `order-${order.id}`, value: JSON.stringify(order), headers }),
    ]);
  };
  await sendTick();

  const consume = (kafka: Kafka, group: string, topic: string, protocol: 'classic' | 'consumer') =>
    kafka.consumer({ group, topics: [topic], from: 'earliest', protocol });
  const billing = client('billing');
  const payments = billing.producer();
  const tasks = [
    (async () => {
      for await (const _ of setInterval(TICK_MS, undefined, { signal })) await sendTick();
    })(),
    ...['indexer-1', 'indexer-2'].map((id) =>
      consume(client(id), 'search-indexer', 'clicks', 'classic').run({ signal, handler: () => {} }),
    ),
    consume(client('archiver'), 'archiver', 'clicks', 'classic').run({
      signal,
      handler: () => stimulusDelay(TICK_MS),
    }),
    consume(billing, 'billing', 'orders', 'consumer').run({
      signal,
      handler: async ({ key, value }) => {
        await payments.send('payments', { key, value });
      },
    }),
  ].map((task) =>
    task.catch((error: unknown) => {
      if (!signal.aborted) throw error;
    }),
  );
  return {
    async [Symbol.asyncDispose]() {
      stop.abort();
      await Promise.allSettled(clients.map((kafka) => kafka.close({ timeout: 2000 })));
      await Promise.all(tasks);
    },
  };
}
