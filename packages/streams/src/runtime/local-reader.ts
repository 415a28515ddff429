// Finds the stores that a query needs, and waits while they are being assigned or restored.
//
// Invariant: a query reads a store only while this instance's task for it is running.

import { sleep } from '@moldau/primitives';
import type { KeyLocation, ScanOptions } from '../api/queries.ts';
import { checkInteger, invalidArgument } from '../arguments.ts';
import type { StateReader } from '../dsl/queries.ts';
import type { Store } from '../state/store.ts';
import { StreamsError } from '../streams-error.ts';
import type { Instance } from './instance.ts';

const DEFAULT_TIMEOUT_MS = 10_000;
const POLL_MS = 20;

/** `store` is undefined unless the partition is local and restored. */
type Placement = KeyLocation & { readonly store: Store | undefined };

export class LocalReader implements StateReader {
  /** Undefined unless the application is running. */
  instance: Instance | undefined;

  locate(name: string, key: unknown, options: ScanOptions): Promise<KeyLocation> {
    return this.#when(name, [key], options, ([placement]) => {
      const { store: _, ...location } = placement!;
      return [location];
    });
  }

  readKey<T>(name: string, key: unknown, options: ScanOptions, read: (store: Store) => T): Promise<T> {
    return this.#when(name, [key], options, (placements) =>
      readLocal(name, placements, ([store]) => read(store!)),
    );
  }

  readAll<T>(name: string, options: ScanOptions, read: (stores: readonly Store[]) => T): Promise<T> {
    return this.#when(name, [], options, (all) =>
      readLocal(name, options.local === true ? all.filter(({ isLocal }) => isLocal) : all, read),
    );
  }

  /**
   * Repeats `attempt` until it has a result.
   *
   * @param keys one key, or none for all partitions
   */
  async #when<T>(
    name: string,
    keys: readonly unknown[],
    { timeout = DEFAULT_TIMEOUT_MS }: ScanOptions,
    attempt: (placements: readonly Placement[]) => [T] | undefined,
  ): Promise<T> {
    checkInteger('timeout', timeout, 0);
    for (let waitedMs = 0; ; waitedMs += POLL_MS) {
      const { instance } = this;
      if (instance === undefined)
        throw new StreamsError(
          'INVALID_STATE',
          `cannot query ${name}, because the application is not running.`,
        );
      let result: [T] | undefined;
      try {
        const placements = findPlacements(instance, name, keys);
        result = placements && attempt(placements);
      } catch (error) {
        if ((error as Error).name !== 'SerdeNotReadyError') throw error;
        await (error as { load(): Promise<unknown> }).load();
        continue;
      }
      if (result !== undefined) return result[0];
      if (waitedMs >= timeout) {
        const { state, reason = `the application is ${state}` } = instance.status;
        throw new StreamsError(
          'TIMED_OUT',
          `the store ${name} was not available within ${timeout} ms: ${reason}.`,
        );
      }
      await sleep(instance.env.clock, POLL_MS);
    }
  }
}

/** Returns undefined during a rebalance. */
function findPlacements(
  { env, tasks, globals }: Instance,
  name: string,
  keys: readonly unknown[],
): Placement[] | undefined {
  const { topology, config } = env;
  const global = topology.globals.find(({ stores }) => stores![0]!.name === name);
  if (global !== undefined) {
    const store = globals?.isReady === true ? globals.stores.get(global.source!.topic) : undefined;
    return [{ partition: 0, isLocal: true, endpoint: config.endpoint, hasStandby: false, store }];
  }
  if (!topology.stores.some((store) => store.name === name))
    throw invalidArgument(`no processor uses the store ${name}.`);
  const partitioning = tasks?.isStopped === false ? tasks.partitioning : undefined;
  if (partitioning === undefined) return undefined;
  const { topic } = topology.sourcesOfStore(name)[0]!;
  const { owners, endpoints } = tasks!.generation;
  const members = owners.find(([each]) => each === topic)?.[1];
  if (members === undefined) return undefined;
  const partitions = keys.length === 0 ? [...members.keys()] : [partitioning.partitionOf(topic, keys[0])];
  return partitions.map((partition) => {
    const assigned = tasks!.findTask({ topic, partition });
    return {
      partition,
      isLocal: assigned !== undefined,
      endpoint: endpoints[members[partition]!] ?? undefined,
      hasStandby: tasks!.hasStandby(name, partition),
      store: assigned?.task?.stores.get(name),
    };
  });
}

function readLocal<T>(
  name: string,
  placements: readonly Placement[],
  read: (stores: Store[]) => T,
): [T] | undefined {
  const remote = placements.find(({ isLocal }) => !isLocal);
  if (remote !== undefined)
    throw new StreamsError(
      'NOT_LOCAL',
      `partition ${remote.partition} of ${name} is on ${remote.endpoint ?? 'another instance'}. Use locate() ` +
        'to find the instance of a key, or pass `local: true` to range().',
    );
  const stores = placements.flatMap(({ store }) => store ?? []);
  return stores.length === placements.length ? [read(stores)] : undefined;
}
