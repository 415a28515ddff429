// Produces 10,000 keyed records with headers and consumes them in a group. Each must arrive once, unchanged
// and in key order. There is one scenario per codec.
import { CODECS, type Codec } from '../client.ts';
import { UnsupportedError, type Scenario } from '../scenario.ts';
import { verifyDeliveryOrder, verifyRecords } from '../verify.ts';
import { newTopic } from './create-topic.ts';
import { readAll } from './read-all.ts';

function roundTrip(codec: Codec): Scenario {
  return {
    name: `10,000 records, ${codec}`,
    async run(context) {
      const { client, rows, uniqueName } = context;
      const support = client.codecs[codec];
      if (support !== true) throw new UnsupportedError(support);
      const topic = await newTopic(context, codec);
      await client.produce(topic, codec, { from: 0, to: rows.length });
      const records = await readAll(
        context,
        { topic, group: uniqueName(`${codec}-group`), commits: false },
        rows.length,
      );
      verifyDeliveryOrder(records);
      verifyRecords(client, records, rows);
    },
  };
}

export const roundTrips: readonly Scenario[] = CODECS.map(roundTrip);
