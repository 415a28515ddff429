// Runs a sink across two rewinds of its log. A new broker that receives the same first records stands in for
// a restored one, because it has the same cluster id, and stores the same batches with the same leader epoch.

import assert from 'node:assert/strict';
import { cdcConnectors } from '@moldau/cdc';
import { connect } from '@moldau/client';
import { createLogger } from '@moldau/client/logger';
import { waitUntil } from '@moldau/runtime/test-support';
import { startBroker } from '@moldau/testing';
import type { RawConfig } from '../src/config/parse-config.ts';
import { startConnectors } from '../src/process/start-connectors.ts';
import { takeOver } from './takeover.ts';

/** The field `n` of the records in each log. A new log can be longer or shorter than the previous one. */
const LOGS = [
  [1, 2, 3, 4],
  [1, 2, 5, 6, 7],
  [1, 2, 5, 6, 7],
  [8, 9],
];
const REWINDS = [undefined, [4, 2], undefined, [5, 0]];

/** What the destination must have afterwards: each `n`, and its id. */
export const DELIVERED_ACROSS_REWINDS = [
  [1, '0'],
  [2, '1'],
  [3, '2'],
  [4, '3'],
  [5, '1000000000000002'],
  [6, '1000000000000003'],
  [7, '1000000000000004'],
  [8, '2000000000000000'],
  [9, '2000000000000001'],
] as const;

/**
 * Delivers each log of the topic `clicks`. Checks that the sink waits for each later broker to take over, and
 * that it reports exactly the two rewinds.
 */
export async function deliverAcrossRewinds(config: RawConfig): Promise<void> {
  for (const [index, numbers] of LOGS.entries()) {
    await using broker = await startBroker({
      topics: { clicks: { partitions: 1, configs: { 'retention.ms': -1 } } },
      config: { 'moldau.cluster.id': 'restored' },
    });
    await using kafka = connect({ brokers: broker.brokers });
    const producer = kafka.producer();
    for (const n of numbers) await producer.send('clicks', { value: JSON.stringify({ n }), timestamp: 1 });
    const events: string[] = [];
    const start = () =>
      startConnectors({
        kafka,
        connectors: { sink: { topics: 'clicks', ...config } },
        plugins: cdcConnectors,
        logger: createLogger((_, { event }) => events.push(event)),
      });
    if (index > 0) {
      await using waiting = await start();
      const getStatus = () => waiting.status.connectors[0]!;
      await waitUntil(() => getStatus().records > 0 || /moldau takeover/.test(getStatus().reason ?? ''));
      assert.match(getStatus().reason!, index === 1 ? /can be an older copy/ : /has taken over/);
      await waiting.close();
      await takeOver(kafka);
    }
    const running = await start();
    const isDone = (): boolean =>
      running.status.connectors[0]!.records >= numbers.length ||
      running.status.connectors[0]!.state === 'failed';
    await Promise.race([waitUntil(isDone), running.stopped]);
    await running.close();
    const { reason, warning } = running.status.connectors[0]!;
    assert.equal(reason, undefined);
    assert.equal(warning !== undefined, index > 0);
    const reported = warning
      ?.match(/reached offset (\d+), and continued at (\d+)/)
      ?.slice(1)
      .map(Number);
    assert.deepEqual(reported, REWINDS[index]);
    assert.equal(events.filter((event) => event === 'sink.log_rewound').length, reported ? 1 : 0);
  }
}
