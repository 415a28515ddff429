// Tier: ci, because it starts the CLI many times.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { test } from 'node:test';
import { connect, string, topic } from '@moldau/client';
import { eventually } from '@moldau/runtime/test-support';
import { streams } from '@moldau/streams';
import { startBroker } from '@moldau/testing';
import { CLI } from '../../test-support/cli-file.ts';
import { EXIT } from '../command/exit-code.ts';

const clicks = topic('clicks', { key: string(), value: string() });

/** A broker, and an application that counts the values of `clicks`. */
async function setUp() {
  const resources = new AsyncDisposableStack();
  const { path: stateDirectory } = resources.use(mkdtempDisposableSync(join(tmpdir(), 'moldau-streams-')));
  const broker = resources.use(await startBroker({ topics: { clicks: { partitions: 2 } } }));
  const kafka = resources.use(connect(broker.connection));
  const producer = kafka.producer();

  async function moldau(line: string) {
    const command = spawn(process.execPath, [CLI, ...line.split(' '), '-b', broker.brokers.join()]);
    const [[status], out, err] = await Promise.all([
      once(command, 'close'),
      text(command.stdout),
      text(command.stderr),
    ]);
    return { status, out, err };
  }

  function createApp() {
    const app = resources.use(streams(kafka, { id: 'stats', stateDirectory }));
    const counts = app
      .stream(clicks)
      .groupBy((page) => page)
      .count({ name: 'counts' });
    return { app, counts };
  }

  return {
    kafka,
    moldau,
    createApp,
    send: (partition: number, ...pages: string[]) =>
      Promise.all(pages.map((value) => producer.send(clicks, { partition, key: 'ada', value }))),
    /** Runs the application until it has these counts. */
    async expectCounts(expected: Readonly<Record<string, number>>) {
      const { app, counts } = createApp();
      await app.start();
      await eventually(async () => {
        const actual: Record<string, number> = {};
        for await (const { key, value } of counts.range()) actual[key] = value;
        assert.deepEqual(actual, expected);
      });
      await app.close();
    },
    /** Runs the application until it fails, and then the first command that its error suggests. */
    async followAdvice(problem: RegExp, flags = '', command = /"moldau (?!topics undelete)([^"]+)"/) {
      const { app } = createApp();
      const error = await app
        .start()
        .then(() => app.stopped)
        .catch((failure: unknown) => failure);
      assert.match(String(error), problem);
      const { status, err } = await moldau(command.exec(String(error))![1] + flags);
      assert.equal(status, EXIT.ok, err);
    },
    [Symbol.asyncDispose]: () => resources.disposeAsync(),
  };
}

test('describes an application, and does not reset it while it runs', async () => {
  await using f = await setUp();
  const { app } = f.createApp();
  await app.start();
  const [json, mermaid, reset, missing] = await Promise.all([
    f.moldau('streams describe stats -o json'),
    f.moldau('streams describe stats --mermaid'),
    f.moldau('streams reset stats --yes'),
    f.moldau('streams describe other'),
  ]);
  const { inputs, stores, internalTopics, instances } = JSON.parse(json.out);
  assert.deepEqual(
    [inputs, stores[0].name, instances.length, instances[0].assignment.length],
    [['clicks'], 'counts', 1, 4],
  );
  assert.deepEqual(internalTopics, [
    '_streams.stats.counts-changelog',
    '_streams.stats.counts-repartition',
    '_streams.stats.metadata',
  ]);
  assert.equal(mermaid.out, app.toMermaid());
  assert.equal(reset.status, EXIT.failed);
  assert.match(reset.err, /has 1 running instance/);
  assert.equal(missing.status, EXIT.notFound);
});

test('describes the watermark of each task', async () => {
  await using f = await setUp();
  await f.send(0, 'a');
  await f.expectCounts({ a: 1 });
  assert.match((await f.moldau('streams describe stats')).out, /^clicks-0 +\d{4}-\d\d-\d\dT\S+ +-$/m);
});

test('a running application suggests a reset if an internal topic is deleted', async () => {
  await using f = await setUp();
  const { app } = f.createApp();
  await app.start();
  const { groups, topics } = f.kafka.admin;
  await topics.delete('_streams.stats.counts-changelog');
  const { memberId } = (await groups.describe('stats')).members[0]!;
  await Promise.all([
    assert.rejects(app.stopped, /was deleted.*"moldau streams reset stats"/),
    groups.removeMembers('stats', [{ memberId }]),
  ]);
});

test('an application processes all input again after a reset, with its old state directory', async () => {
  await using f = await setUp();
  await f.send(0, 'deleted', 'a', 'a');
  await f.expectCounts({ deleted: 1, a: 2 });
  const listTopics = async () =>
    (await f.kafka.admin.topics.list()).flatMap(({ name }) => (/^_(?!streams)/.test(name) ? [] : name));
  const [unconfirmed, dryRun] = await Promise.all([
    f.moldau('streams reset stats'),
    f.moldau('streams reset stats --dry-run'),
  ]);
  assert.equal(unconfirmed.status, EXIT.usage);
  assert.match(dryRun.out, /^_streams.stats.counts-changelog would be deleted$/m);
  assert.equal((await listTopics()).length, 4);

  await f.kafka.admin.topics.deleteRecords({ topic: 'clicks', partition: 0, before: 1 });
  const refused = await f.moldau('streams reset stats --yes');
  assert.equal(refused.status, EXIT.failed);
  assert.match(refused.err, /first records of clicks were deleted.*--force/s);
  assert.equal((await listTopics()).length, 4);
  assert.equal((await f.moldau('streams reset stats --yes --force')).status, EXIT.ok);
  assert.deepEqual(await listTopics(), ['clicks']);
  await f.expectCounts({ a: 2 });
});

test('the commands that errors suggest make the application run again', async () => {
  await using f = await setUp();
  await Promise.all([f.send(0, 'a'), f.send(1, 'b')]);
  await f.expectCounts({ a: 1, b: 1 });
  const { topics } = f.kafka.admin;

  await f.send(0, 'lost', 'a');
  await topics.deleteRecords({ topic: 'clicks', partition: 0, before: 2 });
  await f.followAdvice(/deleted before they were processed/, ' --yes');
  await f.send(1, 'c');
  await f.expectCounts({ a: 2, b: 1, c: 1 });

  for (const topic of ['clicks', '_streams.stats.counts-changelog']) {
    await topics.delete(topic);
    await f.followAdvice(/by mistake/, '', /"moldau (topics undelete [^"]+)"/);
  }
  await f.expectCounts({ a: 2, b: 1, c: 1 });

  await topics.delete('clicks');
  await f.followAdvice(/does not exist/, ' --partitions 2');
  await f.followAdvice(/deleted and created again/, ' --yes');
  await f.send(0, 'd');
  await f.expectCounts({ a: 2, b: 1, c: 1, d: 1 });

  await topics.delete('_streams.stats.counts-changelog');
  await f.followAdvice(/_streams.stats.counts-changelog was deleted/, ' --yes');
  await f.expectCounts({ d: 1 });
});
