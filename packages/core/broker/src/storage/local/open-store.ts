// Opens the log store of the local engine, after its space reserve and its recovery.
import { LogError } from '../partition-log.ts';
import { DEFAULT_LOCAL_LOG_CONFIG } from './config.ts';
import { LocalLogStore } from './local-log-store.ts';
import { recoverStore } from './recovery.ts';
import { SpaceReserve } from './space-reserve.ts';
import type { LocalLogOptions } from './store-options.ts';

/**
 * Opens the store and recovers the WAL.
 * @throws LogError `CORRUPT` or `IO`
 */
export async function openLocalLogStore(options: LocalLogOptions): Promise<LocalLogStore> {
  const config = { ...DEFAULT_LOCAL_LOG_CONFIG, ...options.config };
  const recover = async () => {
    const reserve =
      options.reserve ?? (await SpaceReserve.open(options.disk, options.directory, config.reserveBytes));
    const recovered = await recoverStore({ ...options, disk: reserve.dataDisk, config }, reserve.controlDisk);
    const store = new LocalLogStore(options, config, recovered, reserve);
    await store.prepareReserve().catch(async (error: unknown) => {
      await store.close().catch(() => {});
      throw error;
    });
    return store;
  };
  return recover().catch((error: unknown) => {
    throw error instanceof LogError
      ? error
      : new LogError('IO', `Cannot recover the log in ${options.directory}: ${(error as Error).message}`, {
          cause: error,
        });
  });
}
