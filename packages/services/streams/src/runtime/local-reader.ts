// Finds the stores that a query needs, and waits while they are being assigned or restored.
//
// Invariant: a query reads a store only while this instance's task for it is running.

import { SerdeNotReadyError } from '@moldau/client';
import { sleep } from '@moldau/primitives';
import type { KeyLocation, ScanOptions } from '../api/queries.ts';
import { checkInteger, invalidArgument } from '../arguments.ts';
import type { StateReader } from '../dsl/queries.ts';
import { type Page, type PageRequest, readPages } from '../state/pages.ts';
import type { Store } from '../state/store.ts';
import { StreamsError } from '../streams-error.ts';
import type { Environment } from './environment.ts';
import type { Instance } from './instance.ts';
import { askInstance, type Attempt, type RemoteQuery } from './remote-queries.ts';

const DEFAULT_TIMEOUT_MS = 10_000;
const POLL_MS = 20;
const REMOTE_POLL_MS = 250;
/** Even a query that must not wait for a rebalance waits this long for another instance. */
const MIN_CALL_MS = 1000;

/** `store` is undefined unless the partition is local and restored. */
type Placement = KeyLocation & { readonly store: Store | undefined };

/** The partitions that a query reads: that of one key, or all. */
type Scope = { readonly key: unknown } | 'all';

export class LocalReader implements StateReader {
  /** Undefined unless the application is running. */
  instance: Instance | undefined;

  locate(name: string, key: unknown, options: ScanOptions): Promise<KeyLocation> {
    return this.#retry(name, { key }, options, ([placement]) => {
      const { store: _, ...location } = placement!;
      return { ok: true, value: location };
    });
  }

  readKey<T>(name: string, key: unknown, options: ScanOptions, read: (store: Store) => T): Promise<T> {
    return this.#retry(name, { key }, options, (placements) =>
      readLocal(name, placements, ([store]) => read(store!)),
    );
  }

  readPages(name: string, options: ScanOptions, request: PageRequest): Promise<Page[]> {
    return this.#retry(name, 'all', options, async (all, env, timeoutMs) => {
      const placements = options.local === true ? all.filter(({ isLocal }) => isLocal) : all;
      const isAsked = ({ isLocal, endpoint }: Placement): boolean =>
        !isLocal && endpoint !== undefined && env.config.sendQuery !== undefined;
      const local = readLocal(
        name,
        placements.filter((each) => !isAsked(each)),
        (stores) => readPages(stores, request),
      );
      if (!local.ok) return local;
      const byEndpoint = Map.groupBy(placements.filter(isAsked), ({ endpoint }) => endpoint!);
      const calls = Array.from(byEndpoint, ([endpoint, owned]) => {
        const partitions = owned.map(({ partition }) => partition);
        const query = { ...request, application: env.config.id, store: name, partitions };
        return askInstance(env, endpoint, query, Math.max(timeoutMs, MIN_CALL_MS));
      });
      for (const response of await Promise.all(calls)) {
        if (!response.ok) return response;
        local.value.push(...response.value);
      }
      return local;
    });
  }

  /** Reads the pages that another instance has asked for. It does not wait, because that instance retries. */
  respond(query: RemoteQuery): Attempt<Page[]> {
    const { instance } = this;
    if (instance?.env.config.id !== query.application) return { ok: false };
    const placements = findPlacements(instance, query.store, 'all');
    const stores = query.partitions.flatMap((partition) => placements?.[partition]?.store ?? []);
    return stores.length < query.partitions.length
      ? { ok: false }
      : { ok: true, value: readPages(stores, query) };
  }

  /** Repeats `attempt` until it has a result. */
  async #retry<T>(
    name: string,
    scope: Scope,
    { timeout = DEFAULT_TIMEOUT_MS }: ScanOptions,
    attempt: (
      placements: readonly Placement[],
      env: Environment,
      timeoutMs: number,
    ) => Attempt<T> | Promise<Attempt<T>>,
  ): Promise<T> {
    checkInteger('timeout', timeout, 0);
    let deadlineMs: number | undefined;
    for (;;) {
      const { instance } = this;
      if (instance === undefined)
        throw new StreamsError(
          'INVALID_STATE',
          `cannot query ${name}, because the application is not running.`,
        );
      const { env } = instance;
      deadlineMs ??= env.clock.monotonic() + timeout;
      let result: Attempt<T> = { ok: false };
      try {
        const placements = findPlacements(instance, name, scope);
        if (placements !== undefined)
          result = await attempt(placements, env, deadlineMs - env.clock.monotonic());
      } catch (error) {
        if (!(error instanceof SerdeNotReadyError)) throw error;
        await error.load();
        continue;
      }
      if (result.ok) return result.value;
      if (env.clock.monotonic() >= deadlineMs) {
        const { state, reason = `the application is ${state}` } = instance.status;
        throw new StreamsError(
          'TIMED_OUT',
          `the store ${name} was not available within ${timeout} ms: ${result.reason ?? reason}.`,
        );
      }
      await sleep(env.clock, result.reason === undefined ? POLL_MS : REMOTE_POLL_MS);
    }
  }
}

/** Returns undefined during a rebalance. */
function findPlacements(
  { env, tasks, globals }: Instance,
  name: string,
  scope: Scope,
): Placement[] | undefined {
  const { topology, config } = env;
  const global = topology.globals.find(({ stores }) => stores![0]!.name === name);
  if (global !== undefined) {
    const store = globals?.isReady === true ? globals.stores.get(global.source!.topic) : undefined;
    return [{ partition: 0, isLocal: true, endpoint: config.endpoint, hasStandby: false, store }];
  }
  const definition = topology.stores.find((store) => store.name === name);
  if (definition === undefined) throw invalidArgument(`no processor uses the store ${name}.`);
  const partitioning = tasks?.isStopped === false ? tasks.partitioning : undefined;
  if (partitioning === undefined) return undefined;
  const { topic } = topology.sourcesOfStore(name)[0]!;
  const { owners, endpoints } = tasks!.generation;
  const members = owners.find(([each]) => each === topic)?.[1];
  if (members === undefined) return undefined;
  const partitions = scope === 'all' ? [...members.keys()] : [partitioning.partitionOf(topic, scope.key)];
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
): Attempt<T> {
  const remote = placements.find(({ isLocal }) => !isLocal);
  if (remote !== undefined)
    throw new StreamsError(
      'NOT_LOCAL',
      `partition ${remote.partition} of ${name} is on ${remote.endpoint ?? 'another instance'}. Use locate() ` +
        'to find the instance of a key. For range(), set `endpoint` and `sendQuery`, or pass `local: true`.',
    );
  const stores = placements.flatMap(({ store }) => store ?? []);
  return stores.length === placements.length ? { ok: true, value: read(stores) } : { ok: false };
}
