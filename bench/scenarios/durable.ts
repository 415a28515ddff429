// Durable produce at full speed: librdkafka, acks=all, 1 KB records, one partition. This load saturates the
// server.
import { onNewServer, peakMegabytes, rowOf, type Scenario, throughput } from './scenario.ts';

const RECORD_BYTES = 1_024;
const RECORDS = 2_000_000;
const WARMUP_RECORDS = 1_000_000;
const ROW = 'librdkafka, 1 KB, 1 partition';

export const durableScenario: Scenario = {
  name: 'librdkafka 1 KB',
  groups: ['durable'],
  run: onNewServer(async (server, bench) => {
    const load = bench.librdkafka();
    const { address } = server;
    const records = Math.ceil(RECORDS * bench.scale);
    const warmup = Math.ceil(WARMUP_RECORDS * bench.scale);
    for (const topic of ['warmup', 'durable']) await bench.java.createTopic(address, topic, 1);
    await load.produce(address, 'warmup', RECORD_BYTES, warmup);
    const producing = peakMegabytes(server);
    await load.consume(address, 'warmup', warmup);
    const amount = { recordSize: RECORD_BYTES, records };
    const produced = await throughput(server, amount, () =>
      load.produce(address, 'durable', RECORD_BYTES, records),
    );
    const consumed = await throughput(server, amount, () => load.consume(address, 'durable', records));
    return [
      ...rowOf('durable', `${ROW}: before any consumer reads`, { peakMegabytes: producing }),
      ...rowOf('durable', `${ROW}: produce`, produced),
      ...rowOf('durable', `${ROW}: consume`, consumed),
      ...rowOf('durable', ROW, { peakMegabytes: peakMegabytes(server) }),
    ];
  }),
};
