// The console of an empty broker, and its recovery after the broker has been killed.
import { execFile } from 'node:child_process';
import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { freePort } from '@moldau/runtime/test-support';
import { BrokerProcess } from '../../../harness/broker-process.ts';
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
    await page.getByText('node_modules/.bin/node hello.mjs').waitFor();
    const snippet = await page.getByRole('tabpanel').locator('pre').innerText();
    await tab.check('empty');

    await broker.kill();
    const warning = page.getByText('The cluster is not responding');
    await warning.waitFor();
    await page.getByText('Healthy').waitFor({ state: 'detached' });
    await tab.check('outage');
    await broker.start();
    await promisify(execFile)(process.execPath, ['--input-type=module', '--eval', snippet], {
      cwd: import.meta.dirname,
    });
    await page.getByText('Records in').waitFor();
    await warning.waitFor({ state: 'detached' });
  },
} satisfies Walk;
