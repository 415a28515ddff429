// Starts the Moldau servers of the mirror benchmark, and runs `moldau mirror` against them.
//
//   clients --> PLAINTEXT [ source ] DISTANT <-- proxy, +50 ms <-- [ target ] <-- clients
import { join } from 'node:path';
import { openCluster } from '@moldau/client/cluster';
import { describeMirrors } from '@moldau/mirror/admin';
import { freePort, waitUntil } from '@moldau/runtime/test-support';
import { root } from '../../test/harness/install-cache.ts';
import { pin } from '../../test/harness/process-tree.ts';
import { run } from '../child.ts';
import { delayRoundTrips } from '../systems/latency-proxy.ts';
import { moldau } from '../systems/moldau.ts';
import { LOAD_CORE, type Server } from '../systems/system.ts';

export const ROUND_TRIP_MS = 50;
export const WAIT = { timeoutMs: 180_000, intervalMs: 50 };
const NAME = 'bench';

export interface Source {
  readonly server: Server;
  /** The address whose round trips take `ROUND_TRIP_MS` longer. */
  readonly distantAddress: string;
}

/** Starts a source on the load core. */
export async function startSource(cleanup: AsyncDisposableStack, directory: string): Promise<Source> {
  const distantPort = await freePort();
  const proxy = await delayRoundTrips(distantPort, ROUND_TRIP_MS);
  cleanup.defer(async () => void (await proxy.stop()));
  const server = await moldau(root).start(directory, (port) => [
    `listeners=PLAINTEXT://127.0.0.1:${port},DISTANT://127.0.0.1:${distantPort}`,
    `advertised.listeners=PLAINTEXT://127.0.0.1:${port},DISTANT://127.0.0.1:${proxy.port}`,
    'listener.security.protocol.map=PLAINTEXT:PLAINTEXT,DISTANT:PLAINTEXT',
  ]);
  cleanup.defer(() => server.stop(0));
  pin(server.pids(), LOAD_CORE);
  return { server, distantAddress: `127.0.0.1:${proxy.port}` };
}

/** Starts a target on the server core. */
export async function startTarget(
  cleanup: AsyncDisposableStack,
  directory: string,
  nodeFlags: readonly string[] = [],
): Promise<Server> {
  const server = await moldau(root, nodeFlags).start(directory);
  cleanup.defer(() => server.stop(0));
  return server;
}

/** Creates a mirror, and waits until it has copied all records of the matching topics. */
export async function createMirror(target: Server, from: string, topics = '.*'): Promise<void> {
  await runMirrorCommand(target, 'create', '--from', from, '--topics', topics);
  await using cluster = openCluster({ brokers: [target.address] });
  const isCopied = async (): Promise<boolean> => {
    const copies = (await describeMirrors(cluster))[0]!.topics;
    const partitions = copies.flatMap((topic) => topic.partitions);
    return (
      copies.length > 0 &&
      partitions.every((each) => each.state === 'running' && each.endOffset >= each.sourceEndOffset)
    );
  };
  await waitUntil(isCopied, { ...WAIT, intervalMs: 250 });
}

export function runMirrorCommand(target: Server, command: string, ...flags: string[]): Promise<string> {
  const cli = [process.execPath, join(root, 'tools', 'run.mjs'), 'packages/apps/cli/src/main.ts'];
  const common = ['--brokers', target.address, '--timeout', `${WAIT.timeoutMs}ms`];
  return run([...cli, 'mirror', command, NAME, ...common, ...flags], {
    cwd: root,
    timeoutMs: WAIT.timeoutMs,
  });
}
