// A program that uses the installed packages. It is type-checked and run in an empty project, and also
// type-checked against the sources.
import { connect, string, topic } from '@moldau/client';
import { startBroker } from '@moldau/testing';

const orders = topic('orders', { key: string(), value: string() });

await using broker = await startBroker({ topics: { orders: 3 } });
await using kafka = connect({ brokers: broker.brokers, clientId: 'installed' });
const stored = await kafka.producer().send(orders, { key: 'o-1', value: 'twelve' });
process.stdout.write(`stored at ${stored.offset}\n`);
for await (const { key, value } of kafka.consumer({ group: 'billing', topics: [orders], from: 'earliest' })) {
  process.stdout.write(`${key} ${value.toUpperCase()}\n`);
  break;
}
