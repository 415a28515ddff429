// Tier: ci, because it is slow.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { connect } from '@moldau/client';
import { openCluster } from '@moldau/client/cluster';
import { describeMirrors } from '@moldau/mirror/admin';
import { ProgramProcess, READY_LINE } from '@moldau/runtime/test-support';
import { createTempDirectory } from '../../test-support/serve-process.ts';

/** Returns a flag for Node.js that appends the URL of each loaded module to `file`. */
function traceModules(file: string): string {
  const source = `
    import { appendFileSync } from 'node:fs';
    import { registerHooks } from 'node:module';
    const file = ${JSON.stringify(file)};
    registerHooks({ load: (url, context, next) => (appendFileSync(file, url + ' '), next(url, context)) });`;
  return `--import=data:text/javascript,${encodeURIComponent(source)}`;
}

test('a broker loads the scheduler, the mirror, the client and PostgreSQL only when it needs them', async (t) => {
  const directory = createTempDirectory(t);
  const trace = join(directory, 'modules');
  const findLoaded = (): string[] =>
    readFileSync(trace, 'utf8')
      .split(' ')
      .filter((url) => /\/packages\/\w+\/(?:scheduler|mirror|client|postgres)\//.test(url));
  const main = join(import.meta.dirname, '../main.ts');
  const flags = ['--data', join(directory, 'data'), '--listen', '127.0.0.1:0', '--http', '127.0.0.1:0'];
  const command = [process.execPath, traceModules(trace), main, 'serve', ...flags];
  const broker = new ProgramProcess({ name: 'moldau serve', command, readyPattern: READY_LINE });
  try {
    const brokers = [await broker.ready()];
    await using kafka = connect({ brokers });
    await using cluster = openCluster({ brokers });
    assert.deepEqual(await describeMirrors(cluster), []);
    await kafka.admin.topics.create({ topic: 'mails', partitions: 1 });
    const producer = kafka.producer();
    const consumer = kafka.consumer({ assign: [{ topic: 'mails', partition: 0, offset: 0 }] });
    const records = consumer[Symbol.asyncIterator]();
    await producer.send('mails', { value: 'direct' });
    await records.next();
    assert.deepEqual(findLoaded(), []);

    await producer.send('mails', { value: 'scheduled', delay: 1 });
    await records.next();
    assert.ok(findLoaded().some((url) => url.endsWith('/scheduler/src/scheduler.ts')));
    assert.ok(!findLoaded().some((url) => url.includes('/packages/services/mirror/')));
  } finally {
    await broker.terminate();
  }
});
