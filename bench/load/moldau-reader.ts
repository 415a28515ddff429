// Follows a topic with the consumer of a checkout. Arguments: CHECKOUT BROKER TOPIC PARTITIONS. readers.ts
// describes its input and output.
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type * as Client from '@moldau/client';

const [checkout = '', broker = '', topic = '', partitions] = process.argv.slice(2);
const { connect } = (await import(join(checkout, 'packages/core/client/src/index.ts'))) as typeof Client;
const assign = Array.from({ length: Number(partitions) }, (_, partition) => ({ topic, partition }));
const consumer = connect({ brokers: [broker] }).consumer({ assign, from: 'earliest' });
const lines = createInterface(process.stdin)[Symbol.asyncIterator]();
const since = BigInt((await lines.next()).value as string);
const records = consumer[Symbol.asyncIterator]();
for await (const count of lines) {
  const latencies: number[] = [];
  while (latencies.length < Number(count)) {
    const next = await records.next();
    if (next.done === true) throw new Error('the consumer was closed');
    const sent = Buffer.from(next.value.value!).readBigUInt64BE();
    if (sent >= since) latencies.push(Number(process.hrtime.bigint() - sent) / 1e6);
  }
  process.stdout.write(`${JSON.stringify(latencies)}\n`);
}
