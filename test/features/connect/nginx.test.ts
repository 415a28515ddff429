// Tier: wide, because it needs nginx.
//
// Runs the nginx config of docs/guides/clicks.md in front of a collector. It replaces only the ports, the
// paths and the rate, which an overloaded machine could not reach.

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, mkdtempDisposableSync, writeFileSync } from 'node:fs';
import { Agent, request, type RequestOptions } from 'node:https';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { connect } from '@moldau/client';
import { startConnectors } from '@moldau/connect';
import { createTestCa, eventually, freePort } from '@moldau/runtime/test-support';
import { startBroker } from '@moldau/testing';
import { guideBlock } from '../../harness/guides/guide-blocks.ts';
import { debianCommand, isSkippable } from '../../harness/missing-tool.ts';

const ORIGIN = 'https://shop.example';
const MAX_BODY_BYTES = 65_536;

test("the guide's nginx config passes clicks with their real address, and limits each visitor", async (t) => {
  try {
    await debianCommand('nginx');
  } catch (error) {
    if (!isSkippable(error)) throw error;
    return t.skip((error as Error).message);
  }
  await using stack = new AsyncDisposableStack();
  const broker = stack.use(await startBroker());
  const kafka = stack.use(connect({ brokers: broker.brokers }));
  await kafka.admin.topics.create({ topic: 'clicks', partitions: 1 });
  const running = stack.use(
    await startConnectors({
      kafka,
      connectors: { collect: { 'connector.class': 'http', topic: 'clicks', enrich: 'ipAddress' } },
      collector: { host: '127.0.0.1', port: 0 },
      collectorTrustedProxies: ['127.0.0.1'],
    }),
  );
  const status = () => running.status.connectors[0]!;
  const port = await startNginx(stack, new URL(status().address!).host);
  const agent = new Agent({ keepAlive: true, rejectUnauthorized: false });
  stack.defer(() => agent.destroy());
  const send = (options: RequestOptions, body = '') =>
    new Promise<string>((resolve, reject) => {
      const defaults = { host: '127.0.0.1', port, agent, method: 'POST', path: '/collect' };
      request({ ...defaults, ...options }, (response) => {
        response.resume();
        resolve(`${response.statusCode} ${response.headers['access-control-allow-origin'] ?? ''}`.trim());
      })
        .on('error', reject)
        .end(body);
    });

  await eventually(async () => assert.equal(await send({ method: 'OPTIONS' }), '204'));
  const headers = { origin: ORIGIN, 'x-forwarded-for': '203.0.113.9' };
  const ada = { localAddress: '127.0.0.2', headers };
  assert.equal(await send(ada, '{}'.padEnd(MAX_BODY_BYTES)), `204 ${ORIGIN}`);
  const consumer = stack.use(
    kafka.consumer({ assign: [{ topic: 'clicks', partition: 0 }], from: 'earliest' }),
  );
  for await (const record of consumer) {
    assert.equal(record.headers.text('ipAddress'), ada.localAddress);
    break;
  }
  assert.doesNotMatch(status().warning ?? '', /proxy/);
  assert.equal(await send({ path: '/other' }), '404');

  const flood = new Set<string>();
  for (let count = 0; count < 250; count++) flood.add(await send({ localAddress: '127.0.0.3' }, '[]'));
  assert.deepEqual([...flood], ['204', '429']);
  assert.equal(await send(ada, '{}'), `204 ${ORIGIN}`);
});

/** Returns the port. */
async function startNginx(stack: AsyncDisposableStack, collector: string): Promise<number> {
  const { path } = stack.use(mkdtempDisposableSync(join(tmpdir(), 'moldau-nginx-')));
  // The workers of nginx run as another user.
  chmodSync(path, 0o755);
  const port = await freePort();
  const { cert, key } = createTestCa()!.sign('/CN=clicks.shop.example');
  writeFileSync(join(path, 'fullchain.pem'), cert);
  writeFileSync(join(path, 'privkey.pem'), key);
  const site = guideBlock('clicks.md', 'nginx')
    .replace('127.0.0.1:9070', collector)
    .replace('listen 443', `listen 127.0.0.1:${port}`)
    .replace('20r/s', '1r/m')
    .replaceAll(/\/etc\/ssl\/clicks\/|\/var\/log\/nginx\//g, '');
  const temporary = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map(
    (name) => `${name}_temp_path tmp;`,
  );
  const config = join(path, 'nginx.conf');
  writeFileSync(
    config,
    `daemon off; pid pid; events {} http { access_log off; ${temporary.join(' ')} ${site} }`,
  );
  const nginx = spawn('nginx', ['-p', path, '-c', config, '-e', 'stderr'], {
    stdio: ['ignore', 'ignore', 'inherit'],
  });
  const closed = once(nginx, 'close');
  stack.defer(async () => {
    nginx.kill();
    await closed;
  });
  return port;
}
