// Describes a topology for its metadata topic, and has the rules for changing a topology.
//
// Invariant: a description keeps the stores and repartition topics of all earlier topologies, because their
// topics exist until the application is reset.

import {
  APPLICATION_FORMAT,
  type Description,
  type StoreDescription,
} from '@moldau/store-format/description';
import { FIRST_VERSION } from '@moldau/store-format/value-marks';
import { describeNewerVersion } from '../state/value-format.ts';
import { StreamsError } from '../streams-error.ts';
import { listStateInputs } from './dependents.ts';
import { toMermaid } from './mermaid.ts';
import {
  ADDED_PARTITIONS,
  isAmbiguousFormat,
  keyFormat,
  type PartitionCounts,
  type Topology,
} from './topology.ts';

/**
 * Describes `topology` as the successor of `previous`. Returns `previous` if nothing has changed.
 *
 * @throws StreamsError INCOMPATIBLE_CHANGE if the existing state would give wrong results
 */
export function describeTopology(
  {
    topology,
    config,
    clock,
  }: {
    readonly topology: Topology;
    readonly clock: { now(): number };
    readonly config: Partial<Pick<Description, 'from'>>;
  },
  counts: PartitionCounts,
  previous: Description | undefined,
): Description {
  const stores = topology.stores.map(({ name, kind, values: { version }, shape }): StoreDescription => {
    const inputs = topology.sourcesOfStore(name).map(({ topic }) => topic);
    const format = keyFormat(topology.leadingInput(inputs[0]!));
    return {
      name,
      kind,
      inputs,
      partitions: counts.get(inputs[0]!)!,
      keyFormat: format,
      ...(version > FIRST_VERSION && { version }),
      ...(shape && { shape: shape() }),
    };
  });
  const added = previous === undefined ? [] : findBackfills(topology, previous);
  const problems = previous === undefined ? [] : findProblems(topology, stores, previous);
  if (problems.length > 0)
    throw new StreamsError(
      'INCOMPATIBLE_CHANGE',
      `the topology does not fit the existing state of ${topology.id}:\n- ${problems.join('\n- ')}\n` +
        'Or compute all state again, which loses whatever the inputs no longer have: use a new `id`, or stop ' +
        `every instance and run "moldau streams reset ${topology.id}".`,
    );
  const topicsOf = (isInternal: boolean, earlier: readonly string[] = []): string[] => {
    const sources = topology.sources.filter(({ kind }) => (kind === 'repartition') === isInternal);
    return [...new Set([...earlier, ...sources.map(({ topic }) => topic)])];
  };
  const byName = new Map([...(previous?.stores ?? []), ...stores].map((store) => [store.name, store]));
  const backfills = [...new Set([...(previous?.backfills ?? []), ...added])];
  const addedInputs = [
    ...(previous?.addedInputs ?? []),
    ...topicsOf(false).flatMap((topic) =>
      previous === undefined || previous.inputs.includes(topic) ? [] : [[topic, clock.now()] as const],
    ),
  ];
  const next: Description = {
    format: APPLICATION_FORMAT,
    revision: previous?.revision ?? 0,
    inputs: topicsOf(false, previous?.inputs),
    initialPartitions: [
      ...new Map([
        ...topicsOf(false).map((topic) => [topic, counts.get(topic)!] as const),
        ...(previous?.initialPartitions ?? []),
      ]),
    ].sort(([a], [b]) => (a < b ? -1 : 1)),
    outputs: topology.outputs,
    queues: topicsOf(true),
    repartitionTopics: topicsOf(true, previous?.repartitionTopics),
    stores: [...byName.values()],
    mermaid: toMermaid(topology),
    backfills,
    tableOutputs: topology.nodes.flatMap(({ backfill, sinks }) => (backfill && sinks ? backfill.id : [])),
    stateInputs: listStateInputs(topology),
    from: config.from ?? 'earliest',
    startedAtMs: previous === undefined ? clock.now() : previous.startedAtMs,
    ...(addedInputs.length > 0 && { addedInputs }),
  };
  const isSame = JSON.stringify(next) === JSON.stringify(previous);
  return isSame ? previous! : { ...next, revision: next.revision + 1 };
}

/** Returns the operators that `topology` adds to tables that already have a store. */
function findBackfills({ nodes }: Topology, previous: Description): string[] {
  const isKnown = (store: string): boolean => previous.stores.some(({ name }) => name === store);
  return nodes.flatMap(({ backfill }) => {
    if (backfill?.roots.some(isKnown) !== true) return [];
    return isKnown(backfill.id) || previous.tableOutputs.includes(backfill.id) ? [] : backfill.id;
  });
}

function findProblems(
  topology: Topology,
  stores: readonly StoreDescription[],
  previous: Description,
): string[] {
  const existing = new Map(previous.stores.map((store) => [store.name, store]));
  return stores.flatMap((store, index) => {
    const old = existing.get(store.name);
    const isOfTable = topology.nodes.some(({ backfill }) => backfill?.id === store.name);
    if (old !== undefined)
      return findLayoutProblem(old, store) ?? findValueProblem(old, store, isOfTable) ?? [];
    const { reflects } = topology.stores[index]!;
    return reflects !== undefined && previous.inputs.includes(reflects)
      ? describeMissingRows(store.name, reflects)
      : [];
  });
}

function describeMissingRows(store: string, topic: string): string {
  return (
    `The new table ${store} would lack the existing rows of ${topic}, which the application has already read. ` +
    'If the table was renamed, give it its previous `name`. Otherwise, copy the topic with a second ' +
    'application, `stream(topic).to(copy)`, and read the copy as the table. Both keep all state.'
  );
}

function findLayoutProblem(old: StoreDescription, store: StoreDescription): string | undefined {
  const { name, kind, inputs, partitions, keyFormat: format } = store;
  const rename = 'Give the store a new name to start it empty.';
  if (old.kind !== kind) return `The store ${name} holds ${old.kind}, and not ${kind}. ${rename}`;
  if (old.keyFormat !== format && isAmbiguousFormat(old.keyFormat))
    return `The store ${name} is partitioned by the ${old.keyFormat} keys of its input. To keep it, keep that key serde, and read the input with \`repartition: false\`.`;
  if (!inputs.some((topic) => old.inputs.includes(topic)))
    return `The store ${name} was computed from ${old.inputs.join()}, and not ${inputs.join()}. ${rename}`;
  if (old.partitions !== partitions)
    return `The store ${name} has ${old.partitions} partitions, but ${inputs[0]} has ${partitions}. ${ADDED_PARTITIONS}`;
  if (old.keyFormat !== format)
    return `The store ${name} is partitioned by ${old.keyFormat} keys, and not ${format} keys. ${rename}`;
  return undefined;
}

/** @param isOfTable whether `subtract` could remove a field of a row that `add` has never counted */
function findValueProblem(
  old: StoreDescription,
  store: StoreDescription,
  isOfTable: boolean,
): string | undefined {
  const { name, shape, version = FIRST_VERSION } = store;
  const { shape: oldShape = shape, version: oldVersion = FIRST_VERSION } = old;
  if (version < oldVersion) return describeNewerVersion(`the store ${name}`, oldVersion, version);
  if (version > oldVersion || shape === oldShape) return undefined;
  const remedy = isOfTable
    ? 'Give it a new name, so that it is computed again from the rows of its table.'
    : `Give it \`version: ${version + 1}\`, and a \`migrate\` that converts the stored aggregates.`;
  return `The aggregates of the store ${name} have the shape ${oldShape}, and \`initial\` returns ${shape}. ${remedy}`;
}
