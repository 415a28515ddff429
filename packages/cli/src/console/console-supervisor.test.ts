import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Logger } from '@moldau/broker/logger';
import { HttpListener } from '@moldau/http';
import { SimulatedClock } from '@moldau/runtime/simulated';
import { waitUntil } from '@moldau/runtime/test-support';
import {
  ConsoleSupervisor,
  HANG_TIMEOUT_MS,
  IDLE_TIMEOUT_MS,
  RESTART_DELAY_MS,
} from './console-supervisor.ts';

function isRunning(pid: number): boolean {
  try {
    return process.kill(pid, 0);
  } catch {
    return false;
  }
}

test(
  'stops an idle child, and replaces one that hangs',
  { skip: process.platform === 'win32' },
  async (t) => {
    const clock = new SimulatedClock();
    const pids: number[] = [];
    const errors: string[] = [];
    const logger = {
      info: ({ consolePid }: { consolePid: number }) => pids.push(consolePid),
      error: ({ event }: { event: string }) => errors.push(event),
    } as unknown as Logger;
    const address = { host: '127.0.0.1', port: 0 };
    const localBrokers = [{ bound: { ...address, port: 1 }, advertised: address }];
    const access = { localBrokers, tls: undefined, login: undefined, superUsers: [] };
    const supervisor = new ConsoleSupervisor({
      setup: () => Promise.resolve({ access, options: {} }),
      hostRestrictedUsers: () => [],
      tls: false,
      heapMegabytes: 96,
      niceness: 0,
      clock,
      logger,
    });
    const listener = await HttpListener.listen({
      address,
      allowedHosts: [],
      allowHostFlag: '',
      notReadyReason: () => undefined,
      clock,
      onError: assert.ifError,
    });
    listener.mount('/', () => Promise.resolve(supervisor.forward.bind(supervisor)));
    t.after(() => {
      supervisor.close();
      return listener.close();
    });
    const status = async (): Promise<number> => {
      const response = await fetch(`${listener.url}/api/v1/session`);
      await response.text();
      return response.status;
    };

    assert.equal(await status(), 200);
    process.kill(pids[0]!, 'SIGSTOP');
    const pending = status();
    clock.advance(2 * HANG_TIMEOUT_MS);
    assert.equal(await pending, 503);
    await waitUntil(() => errors.length > 0);
    assert.equal(await status(), 503);
    clock.advance(RESTART_DELAY_MS);
    assert.equal(await status(), 200);

    clock.advance(IDLE_TIMEOUT_MS);
    await waitUntil(() => !isRunning(pids[1]!));
    assert.deepEqual(errors, ['console.exited']);
  },
);
