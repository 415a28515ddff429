// Runs the examples of the guides as they are written, and the orders of the shop example.
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { connect, queue } from '@moldau/client';
import { freePort, ProgramProcess } from '@moldau/runtime/test-support';
import { guideBlocks } from '../../harness/guides/guide-blocks.ts';
import { root } from '../../harness/install-cache.ts';
import { runCommand } from '../../harness/run-command.ts';
import { CLI } from '../../harness/serve-command.ts';
import { brief, type CaseTable, type Fixture, toEvent } from './fixture.ts';

export const CASES: CaseTable = {
  async "the guides' grants, source and replica copy the tables"(f) {
    const guide = localizeGuide(f, 'postgres-source.md');
    await f.sql(`create table orders (id int primary key, total numeric);
      create table customers (id int primary key); insert into orders values (1)`);
    const [settings, grants, addTable] = guide('sql');
    for (const statements of [...settings!.trim().split('\n'), grants!]) await f.sql(statements);
    for (const statement of localizeGuide(f, 'cdc-in-production.md')('sql')[0]!.trim().split('\n'))
      await f.sql(statement);
    const copy = `${f.name}_copy`;
    await f.postgres.createDatabase(copy);
    await f.sql(`create role copier login; alter database ${copy} owner to copier`);
    const replica = localizeGuide(f, 'replicas.md')('yaml')[0]!.replace('connectors:\n', '');
    const apply = await startConnector(f, guide('yaml')[0]! + replica);
    await f.sql('insert into orders values (7, 12.50)');
    const events = await f.events('orders', 2);
    assert.deepEqual(events.map(brief), ['r1', 'c7']);
    assert.partialDeepStrictEqual(events[1]!.value, JSON.parse(guide('json')[0]!));

    const readCopy = () => f.postgres.sql('select id from orders', copy).catch(() => []);
    await f.until(async () => (await readCopy()).length === 2);

    let output = '';
    const consumer = new ProgramProcess({
      name: 'the consumer',
      command: [process.execPath, '--input-type=module-typescript', '-e', guide('ts skip')[0]!],
      cwd: root,
      onOutput: (text) => (output += text),
    });
    f.cleanup.defer(() => consumer.kill());
    await f.until(() => output.includes(guide('text')[0]!));

    const types = guide('sh').find((line) => line.includes('cdc types'))!;
    const stdout = await runCommand(process.execPath, [CLI, ...types.trim().split(' ').slice(1)]);
    assert.match(stdout, /OrdersRow/);

    await f.sql(`create table products (id int primary key); insert into products values (3); ${addTable}`);
    const plan = await apply(guide('yaml')[0]!.replace('public.customers', '$&,public.products'));
    assert.match(plan, /publishes public\.orders: id, total\n +publishes public\.products: id\n/);
    assert.deepEqual((await f.events('products', 1)).map(brief), ['r3']);
  },

  async "the guides' commands capture a table, copy it again and drop the slot"(f) {
    await f.sql(`create table orders (id int primary key); create table customers (id int primary key);
      insert into orders values (7); insert into customers values (1)`);
    const [capture, consume, drop] = localizeGuide(f, 'postgres-source.md')('sh');
    const [copy] = localizeGuide(f, 'cdc-in-production.md')('sh');
    for (const [index, line] of [capture!, copy!].entries()) {
      const cdc = await startCommand(f, line, /^Copied 1 row of public\.customers/);
      await f.events('orders', 1);
      await f.events('customers', index + 1);
      await cdc.terminate();
    }
    await startCommand(f, consume!, /"after":\{"id":7\}/);
    await runCommand(process.execPath, [...toArgs(f, drop!), '--yes']);
    assert.equal(await f.readSlot('slot_name'), undefined);
  },

  async "the outbox guide's programs and router publish their events"(f) {
    const guide = localizeGuide(f, 'outbox.md');
    const [grant, ownTable] = guide('sql');
    await f.sql(`${ownTable}
      create table outbox_events (id text primary key, aggregatetype text, aggregateid text, payload text)`);
    const publish = async (line: string, programs: readonly string[]): Promise<ProgramProcess> => {
      const cdc = await startCommand(f, line, /^Following the changes/);
      for (const program of programs)
        await runCommand(process.execPath, ['--input-type=module-typescript', '-e', program], {
          cwd: root,
          awaitsData: true,
        });
      return cdc;
    };
    const forOrders = await publish(guide('sh')[0]!, guide('ts skip').slice(0, 2));
    await f.sql(`create role ${f.name}_app; ${grant!.replace('TO app', `TO ${f.name}_app`)}`);
    const orders = f.follow('orders');
    await f.until(() => orders.length === 2);
    await forOrders.terminate();
    await publish(guide('sh')[1]!, guide('ts skip').slice(2));
    await f.until(async () => (await queue(f.kafka, 'mails').get('review-ada'))?.state === 'delayed');
    await startConnector(f, localizeGuide(f, 'migrating-from-kafka-connect.md')('yaml')[0]!);
    await f.sql("insert into outbox_events values ('e', 'guide', '1', '{}')");
    const routed = f.follow('outbox.event.guide');
    await f.until(() => routed.length === 1);
    assert.deepEqual(
      orders.map(toEvent).map(({ value }) => value),
      [JSON.parse(guide('json')[0]!), { id: 2, total: '7.00' }],
    );
  },

  async 'the shop publishes each of its orders'(f) {
    const shop = new ProgramProcess({
      name: 'the shop',
      readyPattern: /^Brokers: +(\S+)/,
      command: [
        process.execPath,
        join(root, 'examples/shop/main.ts'),
        '--port',
        '0',
        '--visitors',
        '15',
        '--data',
        f.options.scratch(),
        '--postgres',
        f.postgres.url(f.name),
      ],
    });
    f.cleanup.defer(() => shop.kill());
    await using kafka = connect({ brokers: [await shop.ready()] });
    void shop.exited.then(() => kafka.close());
    let count = 0;
    for await (const record of kafka.consumer({
      assign: [{ topic: 'orders', partition: 0 }],
      from: 'earliest',
    })) {
      const order = JSON.parse(Buffer.from(record.value!).toString());
      assert.deepEqual(await f.sql(`select id, product, amount::int from orders where id = '${order.id}'`), [
        order,
      ]);
      if (++count === 5) break;
    }
    assert.equal(count, 5, shop.log);
    await shop.kill();
  },
};

/** Returns a function that lists the page's code blocks of one language, with the fixture's database. */
function localizeGuide(f: Fixture, page: string): (language: string) => string[] {
  const localize = (block: string): string =>
    block
      .replaceAll('localhost:9092', f.broker.brokers[0]!)
      .replaceAll('//localhost/shop', '//postgres@localhost/shop')
      .replaceAll('localhost/shop', `127.0.0.1:${f.postgres.port}/${f.name}`)
      .replaceAll('localhost/copy', `127.0.0.1:${f.postgres.port}/${f.name}_copy`)
      .replaceAll(/(?<=topic\.prefix: |topics\.regex: |topic\('|moldau_|consume )shop/g, f.name);
  return (language) => guideBlocks(`connect/${page}`, language).map(localize);
}

function toArgs(f: Fixture, line: string): string[] {
  return [CLI, ...line.replaceAll("'", '').trim().split(' ').slice(1), '-b', f.broker.brokers.join()];
}

/** Starts a `moldau` command line, and waits until it prints a line that matches. */
async function startCommand(f: Fixture, line: string, readyPattern: RegExp): Promise<ProgramProcess> {
  const program = new ProgramProcess({
    name: line,
    command: [process.execPath, ...toArgs(f, line)],
    readyPattern,
  });
  f.cleanup.defer(() => program.kill());
  await program.ready();
  return program;
}

/** Starts a worker, and applies the file. Returns a function that applies another, and returns its plan. */
async function startConnector(f: Fixture, yaml: string): Promise<(yaml: string) => Promise<string>> {
  const file = join(f.options.scratch(), 'connectors.yaml');
  writeFileSync(join(dirname(file), '.env'), 'CDC_PASSWORD=secret');
  const address = `127.0.0.1:${await freePort()}`;
  const brokers = ['--brokers', f.broker.brokers.join()];
  const worker = new ProgramProcess({
    name: 'the worker',
    command: [process.execPath, CLI, 'connect', 'serve', '--listen', address, ...brokers],
    readyPattern: /following the changes/,
  });
  f.cleanup.defer(() => worker.kill());
  const apply = async (text: string): Promise<string> => {
    writeFileSync(file, text);
    const flags = ['-f', file, '--worker', address, '--wait', '1m', ...brokers];
    return await runCommand(process.execPath, [CLI, 'apply', ...flags]);
  };
  await apply(yaml);
  await worker.ready();
  return apply;
}
