// Opens the store of a topic's archive for a command: through the worker whose connector writes it, or by its
// URL, with the credentials of this process. It also finds the keys that a command must not copy.

import type { RowFilter } from '@moldau/archive-format/erase-rows';
import { readThroughWorker } from '@moldau/archive-format/worker-reader';
import { createLogger } from '@moldau/client/logger';
import type { OpenedStore } from '@moldau/connect/store';
import { NodeClock } from '@moldau/runtime/node/clock';
import type { OpenedArchive } from '@moldau/sql';
import type { CommandContext } from '../command/client-command.ts';
import { openWorker, type WorkerOptions } from '../connect/worker-options.ts';

/**
 * Dispose of the result, because an idle connection to a bucket keeps the process alive.
 *
 * @throws CommandFailure, or ConnectorFailure if the URL is invalid
 */
export async function openArchive(
  context: CommandContext,
  options: WorkerOptions,
  topic: string,
  url: string | undefined,
): Promise<OpenedArchive & AsyncDisposable> {
  if (url === undefined) {
    const worker = await openWorker(context, options);
    const store = readThroughWorker(topic, (path) => worker.download('GET', path));
    return { store, [Symbol.asyncDispose]: async () => {} };
  }
  return await openUrl(url);
}

/** Like openArchive(), but the store can be written. */
export async function openUrl(url: string): Promise<OpenedStore & AsyncDisposable> {
  const [{ openStoreFromUrl }, { NodeRandom }] = await Promise.all([
    import('@moldau/connect/store'),
    import('@moldau/runtime/node'),
  ]);
  const opened = openStoreFromUrl(url, {
    // During the backoff of a retry, only a timer is pending.
    clock: new NodeClock({ keepAlive: true }),
    random: new NodeRandom(),
    logger: createLogger(() => {}),
  });
  return { ...opened, [Symbol.asyncDispose]: () => opened.close() };
}

/** An old copy of the archive still has the records of the keys that `moldau forget` has erased since. */
export async function findErasedKeys(context: CommandContext, topic: string): Promise<RowFilter | undefined> {
  const { ErasureLog } = await import('@moldau/connect/erasure');
  const log = new ErasureLog(await context.kafka(), context.signal);
  await log.refresh();
  return log.requests.findKeys(topic);
}
