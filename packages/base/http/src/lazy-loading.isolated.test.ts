// This test needs a process of its own, because other tests load Hono.
import assert from 'node:assert/strict';
import { registerHooks } from 'node:module';
import { test } from 'node:test';
import { NodeClock } from '@moldau/runtime/node';

test('serves the probes without loading Hono', async (t) => {
  const imported: string[] = [];
  const hooks = registerHooks({
    resolve: (specifier, context, next) => (imported.push(specifier), next(specifier, context)),
  });
  t.after(() => hooks.deregister());
  const { HttpListener } = await import('./index.ts');
  const listener = await HttpListener.listen({
    address: { host: '127.0.0.1', port: 0 },
    allowedHosts: [],
    allowHostFlag: '--allow-host',
    notReadyReason: () => undefined,
    clock: new NodeClock(),
    onError: () => {},
  });
  t.after(() => listener.close());
  listener.mount('/', async () => ({ fetch: () => new Response('app') }));
  const loadsHono = async (path: string): Promise<boolean> => {
    await (await fetch(`${listener.url}${path}`)).text();
    return imported.some((specifier) => specifier.includes('hono'));
  };
  assert.deepEqual(
    [await loadsHono('/healthz'), await loadsHono('/readyz'), await loadsHono('/')],
    [false, false, true],
  );
});
