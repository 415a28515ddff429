// Runs a measurement on a server, and always stops the server afterwards.
import { mkdirSync, rmSync } from 'node:fs';
import type { Server, System } from './system.ts';

/**
 * Starts a server, runs `body` and stops the server. If the server died, that is reported instead of the
 * load's error.
 */
export async function withServer<T>(
  system: System,
  dir: string,
  body: (server: Server) => Promise<T>,
): Promise<T> {
  const server = await system.start(dir);
  try {
    const result = await body(server);
    server.check();
    return result;
  } catch (cause) {
    server.check();
    throw new Error(`${(cause as Error).message}\nThe end of the server's output:\n${server.tail()}`, {
      cause,
    });
  } finally {
    await server.stop();
  }
}

/** Like `withServer`, on a data directory that is empty at the start and is removed at the end. */
export function withNewServer<T>(
  system: System,
  dir: string,
  body: (server: Server) => Promise<T>,
): Promise<T> {
  return withDataDir(dir, () => withServer(system, dir, body));
}

/** Runs `body` with an empty data directory and always removes the directory afterwards. */
export async function withDataDir<T>(dir: string, body: () => Promise<T>): Promise<T> {
  rmSync(dir, { recursive: true, force: true });
  mkdirSync(dir, { recursive: true });
  try {
    return await body();
  } finally {
    rmSync(dir, { recursive: true, force: true });
  }
}
