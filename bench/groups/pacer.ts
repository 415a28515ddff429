// `pacer.ts BROKERS TOPIC PARTITIONS RECORDS PER_SECOND`: produces to a topic's partitions round-robin.
//
// With RECORDS 0 it runs until it is killed. With PER_SECOND 0 it produces as fast as possible. Each record's
// timestamp is its send time.
import { setTimeout as pause } from 'node:timers/promises';
import { connect } from '@moldau/client';

const [brokers = '', topic = '', ...numbers] = process.argv.slice(2);
const [partitions = 1, records = 0, perSecond = 0] = numbers.map(Number);
const TICK_MS = 10;
/** Records per call when the rate is unlimited. */
const RECORDS_PER_CALL = 1000;

const kafka = connect({ brokers: [brokers], clientId: 'bench-pacer' });
const producer = kafka.producer();
const value = Buffer.alloc(100, 'x');
let sent = 0;

function nextRecords(count: number): { value: Uint8Array; partition: number; timestamp: number }[] {
  const timestamp = Date.now();
  return Array.from({ length: count }, () => ({ value, partition: sent++ % partitions, timestamp }));
}

const total = records === 0 ? Infinity : records;
if (perSecond === 0) {
  while (sent < total) await producer.sendMany(topic, nextRecords(Math.min(RECORDS_PER_CALL, total - sent)));
} else {
  const begin = Date.now();
  while (sent < total) {
    const due = Math.min(total, Math.floor(((Date.now() - begin) * perSecond) / 1000));
    if (due > sent) for (const record of nextRecords(due - sent)) void producer.send(topic, record);
    await pause(TICK_MS);
  }
}
await kafka.close();
