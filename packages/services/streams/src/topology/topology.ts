// Divides the nodes of an application into subtopologies, and derives the partition count of its topics.
//
//   subtopology        the nodes that are connected without a topic in between. Each partition is one task.
//   co-partition set   the sources that feed one store or join. They must partition keys alike.
//
// A repartition topic adopts the partition count and the key serde of the input topics in its set. Its
// records then meet theirs, whichever serde those topics use.
//
// Invariant: a node comes after its parents, its lookups and the writer of its repartition topic.

import { invariant } from '@moldau/primitives';
import { applicationPrefix } from '@moldau/protocol/reserved-names';
import { changelogTopic } from '@moldau/store-format/changelog';
import { invalidArgument } from '../arguments.ts';
import { StreamsError } from '../streams-error.ts';
import { ancestorsOf, reach } from './ancestors.ts';
import type { Node, Source, StoreDefinition } from './node.ts';

export interface Subtopology {
  readonly nodes: readonly Node[];
  /** Tables come first, so that they win a tie between timestamps. */
  readonly sources: readonly Source[];
  readonly stores: readonly StoreDefinition[];
}

/** The number of partitions of each input and repartition topic. */
export type PartitionCounts = ReadonlyMap<string, number>;

/** The watermarks of a task must fit into the 4,096 bytes of `offset.metadata.max.bytes`. */
const MAX_HOLD_BYTES = 3400;
const BYTES_PER_HOLD = 34;

export const ADDED_PARTITIONS =
  'If partitions were added, the records of a key are now in two of them. A reset alone would therefore give wrong ' +
  'results. Also call repartition() before the store, or copy the input to a new topic.';

export class Topology {
  readonly id: string;
  readonly nodes: readonly Node[];
  readonly subtopologies: readonly Subtopology[];
  readonly globals: readonly Node[];
  /** The topics that the application writes for others. */
  readonly outputs: readonly string[];
  readonly #feeds = new Map<Node, readonly Source[]>();
  /** The co-partition sets, by topic. */
  readonly #sets = new DisjointSets<string>();
  readonly #sources = new Map<string, Source>();
  readonly #storeSources = new Map<string, readonly Source[]>();

  /** @throws StreamsError INVALID_ARGUMENT */
  constructor(id: string, nodes: readonly Node[]) {
    assertOrder(nodes);
    this.id = id;
    this.nodes = nodes;
    this.globals = nodes.filter(isGlobal);
    const local = nodes.filter((node) => !isGlobal(node));
    if (local.length === 0)
      throw invalidArgument('the application has no input. Call stream() or table() before start().');
    const connected = new DisjointSets<Node | string>();
    for (const node of local) {
      const lookups = (node.lookups ?? []).filter((each) => !isGlobal(each));
      const linked = [...node.parents, ...lookups];
      const feeds = node.source ? [node.source] : [...new Set(linked.flatMap((each) => this.feeds(each)))];
      this.#feeds.set(node, feeds);
      if (node.source) this.#sources.set(node.source.topic, node.source);
      const names = (node.stores ?? []).map(({ name }) => name);
      connected.join([node, ...linked, ...names]);
      for (const name of names)
        this.#storeSources.set(name, [...new Set([...(this.#storeSources.get(name) ?? []), ...feeds])]);
      if (lookups.length > 0) this.#sets.join(feeds.map(({ topic }) => topic));
    }
    for (const sources of this.#storeSources.values()) this.#sets.join(sources.map(({ topic }) => topic));
    this.subtopologies = [...Map.groupBy(local, (node) => connected.find(node)).values()].map((members) =>
      toSubtopology(members, this.#sources),
    );
    const sinks = new Set(nodes.flatMap((node) => node.sinks ?? []));
    this.outputs = [...sinks].filter((topic) => this.#sources.get(topic)?.kind !== 'repartition');
    for (const topic of this.#sources.keys()) this.#checkKeySerdes(topic);
  }

  get sources(): readonly Source[] {
    return [...this.#sources.values()];
  }

  get stores(): readonly StoreDefinition[] {
    return this.subtopologies.flatMap(({ stores }) => stores);
  }

  /** The repartition topics and the changelogs. */
  get internalTopics(): string[] {
    const repartitions = this.sources.flatMap(({ topic, kind }) => (kind === 'repartition' ? topic : []));
    return [...repartitions, ...this.stores.map(({ name }) => changelogTopic(this.id, name))];
  }

  /** Returns the sources of the node's own subtopology whose records affect it. */
  feeds(node: Node): readonly Source[] {
    return this.#feeds.get(node)!;
  }

  sourcesOfStore(name: string): readonly Source[] {
    return this.#storeSources.get(name)!;
  }

  /** Returns an input topic with which `topic` must be co-partitioned. It can be the topic itself. */
  leadingInput(topic: string): Source | undefined {
    return this.coPartitioned(topic).find(({ kind }) => kind !== 'repartition');
  }

  coPartitioned(topic: string): Source[] {
    return this.sources.filter((source) => this.#sets.find(source.topic) === this.#sets.find(topic));
  }

  /**
   * Adds the counts of the repartition topics that do not exist yet.
   *
   * @param existing has at least the input topics
   * @throws StreamsError INVALID_TOPICS if topics that must be co-partitioned have different counts
   */
  countPartitions(existing: PartitionCounts): PartitionCounts {
    const counts = new Map(existing);
    for (const { topic, writer } of this.#sources.values()) {
      const known = this.coPartitioned(topic).flatMap((source) => listKnownCounts(source, counts));
      const required = known[0]?.count;
      if (known.some(({ count }) => count !== required))
        throw new StreamsError(
          'INVALID_TOPICS',
          'topics that are joined or aggregated together need the same number of partitions, but ' +
            `${known.map(({ description }) => description).join(', and ')}. Call repartition() on one of the ` +
            `streams. ${ADDED_PARTITIONS}`,
        );
      const inherited = (): number => Math.max(...this.feeds(writer!).map((each) => counts.get(each.topic)!));
      counts.set(topic, required ?? inherited());
    }
    return counts;
  }

  #checkKeySerdes(topic: string): void {
    const inputs = this.coPartitioned(topic).filter(({ kind }) => kind !== 'repartition');
    const other = inputs.find((source) => keyFormat(source) !== keyFormat(inputs[0]));
    if (other === undefined) return;
    throw invalidArgument(
      `${inputs[0]!.topic} and ${other.topic} are joined or aggregated together, but their key serdes ` +
        `(${inputs[0]!.key.name} and ${other.key.name}) place a key in different partitions. Call ` +
        'repartition() on one of the streams.',
    );
  }
}

/**
 * Names the bytes by which keys are partitioned. Without an input topic, a string key has its UTF-8 bytes.
 */
export function keyFormat(input: Source | undefined): string {
  const name = (input?.key.name ?? 'string').replace(/^nullable /, '').replace(/ \(.*\)$/, '');
  return { uuid: 'string', bigint: 'long' }[name] ?? name;
}

/** Whether equal keys can differ in their bytes: in spacing, property order or the id of their schema. */
export const isAmbiguousFormat = (format: string): boolean => /json|avro|protobuf/i.test(format);

export const repartitionTopic = (id: string, name: string): string =>
  `${applicationPrefix(id)}${name}-repartition`;

/** Whether the name is one that `changelogTopic()` or `repartitionTopic()` can return for the application. */
export const isInternalTopic = (id: string, topic: string): boolean =>
  topic.startsWith(applicationPrefix(id)) &&
  /^[\w-]+-(?:changelog|repartition)$/.test(topic.slice(applicationPrefix(id).length));

const isGlobal = (node: Node): boolean => node.source?.kind === 'global';

function assertOrder(nodes: readonly Node[]): void {
  const earlier = new Set<Node>();
  for (const node of nodes) {
    const dependencies = [node.parents, node.lookups ?? [], node.source?.writer ?? []].flat();
    invariant(
      dependencies.every((each) => earlier.has(each)),
      'node precedes one of its parents, its lookups or its writer',
    );
    earlier.add(node);
  }
}

/** Returns the number of partitions that the source's topic has, and the number that it requests. */
function listKnownCounts(
  { topic, partitions }: Source,
  counts: PartitionCounts,
): { readonly count: number; readonly description: string }[] {
  const known = [];
  const count = counts.get(topic);
  if (count !== undefined) known.push({ count, description: `${topic} has ${count}` });
  if (partitions !== undefined)
    known.push({ count: partitions, description: `${topic} requests ${partitions}` });
  return known;
}

/** @param read the sources of the whole topology, by topic */
function toSubtopology(nodes: readonly Node[], read: ReadonlyMap<string, Source>): Subtopology {
  const sources = nodes.flatMap(({ source }) => source ?? []);
  const stores = [...new Set(nodes.flatMap((node) => node.stores ?? []))];
  const links =
    stores.length === 0 ? [] : nodes.flatMap(({ sinks = [] }) => sinks.filter((topic) => read.has(topic)));
  if (links.reduce((sum, topic) => sum + topic.length + BYTES_PER_HOLD, 0) > MAX_HOLD_BYTES)
    throw invalidArgument(
      `the watermarks of the ${links.length} internal topics that ${sources[0]!.topic} feeds do not fit into ` +
        'the metadata of an offset. Shorten their names, or move some of them behind a repartition().',
    );
  return { nodes, sources: sortTablesFirst(sources, nodes), stores };
}

/** The rows of a table can also come from a repartition topic, or from a stream that joins another table. */
function sortTablesFirst(sources: readonly Source[], nodes: readonly Node[]): Source[] {
  const sourcesOf = (parents: readonly Node[]): Source[] =>
    ancestorsOf([{ parents }]).flatMap(({ source }) => source ?? []);
  const joins = nodes.flatMap(({ parents, lookups }) =>
    lookups === undefined ? [] : { records: sourcesOf(parents), rows: sourcesOf(lookups) },
  );
  const joinedBy = (source: Source): Source[] =>
    joins.flatMap(({ records, rows }) =>
      records.includes(source) && !rows.includes(source) ? rows.filter((row) => sources.includes(row)) : [],
    );
  const depthOf = (source: Source): number => reach([source], joinedBy).length;
  const isTable = (source: Source): number => Number(source.kind === 'table');
  return sources.toSorted((a, b) => depthOf(a) - depthOf(b) || isTable(b) - isTable(a));
}

class DisjointSets<T> {
  readonly #parents = new Map<T, T>();

  /** Returns the same item for all items of a set. */
  find(item: T): T {
    let root = item;
    while (this.#parents.has(root)) root = this.#parents.get(root)!;
    return root;
  }

  join(items: readonly T[]): void {
    const [root, ...others] = new Set(items.map((item) => this.find(item)).reverse());
    for (const other of others) this.#parents.set(other, root!);
  }
}
