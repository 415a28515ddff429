// Tier: wide, because it needs OpenSearch.
//
// Runs the restore and the recipe for a search index of docs/guides/connect/archive.md. It replaces only the
// year and an address.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, request } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { test } from 'node:test';
import { eventually, ProgramProcess } from '@moldau/runtime/test-support';
import { guideBlock } from '../../harness/guides/guide-blocks.ts';
import { KillableService } from '../../harness/killable-service.ts';
import { CLI } from '../../harness/serve-command.ts';
import {
  type Click,
  createClicks,
  DAY_MS,
  openArchive,
  PARTITIONS,
  type Shop,
  sortByPartition,
  START_MS,
  startShop,
  WAIT,
  waitForRows,
} from './shop.ts';

const GUIDE = 'connect/archive.md';
const CLICKS_PER_DAY = 100;

test('with the index deleted and the topic expired, the guide brings back a month exactly', async () => {
  await using stack = new AsyncDisposableStack();
  const engine = stack.adopt(await KillableService.start('opensearch'), (each) => each.stop());
  const engineUrl = `http://127.0.0.1:${engine.port}`;
  const shop = await startShop(stack);
  const archive = join(shop.directory, 'connect/archive');
  const describeProject = (retention: string): string => `
topics:
  clicks: { partitions: ${PARTITIONS}, schema: ./click.schema.json, configs: { retention.ms: ${retention} } }
connectors:
  backup: { connector.class: archive, topics.regex: .*, commit.interval.ms: 50 }
  index: { connector.class: search, topics: clicks, connection.url: "${engineUrl}" }
`;
  const expectIndex = (index: string, clicks: readonly Click[]): Promise<void> =>
    eventually(async () => {
      const response = await fetch(
        `${engineUrl}/${index}/_search?size=10000&sort=id&_source_excludes=@record_*`,
      );
      const { hits } = (await response.json()) as { hits: { hits: { _source: Record<string, unknown> }[] } };
      assert.deepEqual(
        hits.hits.map(({ _source: { '@timestamp': time, ...value } }) => [new Date(time as string), value]),
        clicks.map(({ timestamp, value }) => [new Date(timestamp), value]),
      );
    }, WAIT);

  await shop.apply(describeProject('-1'));
  const clicks = createClicks(0, 35 * CLICKS_PER_DAY, DAY_MS / CLICKS_PER_DAY);
  for (let start = 0; start < clicks.length; start += 7 * CLICKS_PER_DAY) {
    const week = clicks.slice(start, start + 7 * CLICKS_PER_DAY);
    await shop.send('clicks', week);
    await waitForRows(archive, 'clicks', start + week.length);
  }
  await expectIndex('clicks', clicks);
  assert.equal((await fetch(`${engineUrl}/clicks`, { method: 'DELETE' })).status, 200);
  await shop.apply(describeProject('7d'));
  await eventually(async () => {
    const places = Array.from({ length: PARTITIONS }, (_, partition) => ({ topic: 'clicks', partition }));
    const starts = await shop.kafka.admin.offsets.list(
      places.map((each) => ({ ...each, at: 'earliest' as const })),
    );
    assert.equal(
      starts.orThrow().reduce((sum, { offset }) => sum + offset, 0),
      clicks.length,
    );
  }, WAIT);

  const command = guideBlock(GUIDE, 'sh', 'archive restore').trim().replaceAll('2027', '2025');
  const month = clicks.filter(({ timestamp }) => timestamp >= START_MS && timestamp < START_MS + 31 * DAY_MS);
  await killRestore(shop, command, '2025-01-20');
  const { length: written } = await shop.readTopic('restored.clicks');
  assert.ok(written > 0 && written < month.length, `the first run has written ${written} records`);
  await assert.rejects(shop.run(command.replace('01-01', '01-02')), /has other records/);
  assert.match(await shop.run(command), new RegExp(`restored.clicks \\(${written} by an earlier run\\)`));
  assert.deepEqual(await shop.readClicks('restored.clicks'), sortByPartition(month));

  const recipe = guideBlock(GUIDE, 'yaml', 'rebuild').replace('http://localhost:9200', engineUrl);
  await shop.apply(describeProject('7d') + recipe.replace('connectors:\n', ''));
  await expectIndex('clicks-history', month);

  // Once the sink has found a newer topic, it has also seen the restored one.
  await shop.kafka.admin.topics.create({ topic: 'newer', partitions: 1 });
  await shop.kafka.producer().send('newer', { value: '{}' });
  await shop.run('moldau connect restart backup');
  await waitForRows(archive, 'newer', 1);
  assert.deepEqual(await openArchive(archive).store.list('restored.clicks/metadata'), []);
});

/** Kills the command when it asks the worker for a file of that day again, after its check of the files. */
async function killRestore(shop: Shop, command: string, day: string): Promise<void> {
  const reached = Promise.withResolvers<void>();
  const seen = new Set<string>();
  await using proxy = createServer(({ url = '' }, response) => {
    if (url.includes(day) && seen.has(url)) return reached.resolve();
    seen.add(url);
    request(`http://${shop.http}${url}`, (result) =>
      result.pipe(response.writeHead(result.statusCode!, result.headers)),
    ).end();
  });
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  const worker = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}/connect`;
  const program = new ProgramProcess({
    name: 'the restore',
    command: [
      process.execPath,
      CLI,
      ...command.split(' ').slice(1),
      '-b',
      shop.broker.bootstrap,
      '-w',
      worker,
    ],
    onFailure: reached.reject,
  });
  await reached.promise;
  await program.kill();
}
