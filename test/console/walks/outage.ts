// The console of an empty broker, and its recovery after the broker has been killed.
import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect } from '@moldau/client';
import { freePort } from '@moldau/runtime/test-support';
import { BrokerProcess } from '../../harness/broker-process.ts';
import type { Walk } from '../walk.ts';

export default {
  targets: ['local'],
  screens: {},
  async run(context) {
    using data = mkdtempDisposableSync(join(tmpdir(), 'moldau-console-'));
    const http = `127.0.0.1:${await freePort()}`;
    const broker = new BrokerProcess(data.path, await freePort(), [
      '--http',
      http,
      '--set',
      'moldau.console.niceness=0',
    ]);
    await using _stop = { [Symbol.asyncDispose]: () => broker.kill() };
    await broker.start();
    await using tab = await context.openTab({ url: `http://${http}` });
    const { page } = tab;
    await page.goto('/');
    await page.getByText('Send your first record').waitFor();
    await tab.check('empty');

    await broker.kill();
    const warning = page.getByText('The cluster is not responding');
    await warning.waitFor();
    await tab.check('outage');
    await broker.start();
    await using kafka = connect({ brokers: [broker.bootstrap] });
    await kafka.admin.topics.create('greetings');
    await kafka.producer().send('greetings', { value: 'hello' });
    await page.getByText('Records in').waitFor();
    await warning.waitFor({ state: 'detached' });
  },
} satisfies Walk;
