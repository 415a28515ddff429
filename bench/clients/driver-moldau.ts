// Driver for @moldau/client with its defaults: acks=all and idempotence.
import { connect } from '@moldau/client';
import { sendingLoads, type Driver, type Load } from './driver.ts';

function* repeat(record: { value: Uint8Array }, count: number): Generator<{ value: Uint8Array }> {
  for (let index = 0; index < count; index++) yield record;
}

export const driver: Driver = {
  title: '@moldau/client',
  ...sendingLoads(async (load: Load) => {
    const kafka = connect({ brokers: [load.brokers], clientId: 'bench-moldau' });
    const producer = kafka.producer();
    return {
      send: (count) => {
        const record = { value: load.value };
        return count === 1
          ? producer.send(load.topic, record)
          : producer.sendMany(load.topic, repeat(record, count));
      },
      close: () => kafka.close(),
    };
  }),
  async consume(load, start) {
    await using kafka = connect({ brokers: [load.brokers], clientId: 'bench-moldau' });
    const consumer = kafka.consumer({
      group: `bench-moldau-${process.pid}`,
      topics: [load.topic],
      from: 'earliest',
    });
    let seen = 0;
    let bytes = 0;
    for await (const record of consumer) {
      if (seen === 0) start();
      seen += 1;
      bytes += record.value?.length ?? 0;
      if (seen === load.records) break;
    }
    if (bytes === 0) throw new Error('no bytes were read');
  },
};
