// The nodes and names that an application has defined so far.
//
// Invariant: once the topology is built, nothing can be added.

import { checkName, invalidArgument } from '../arguments.ts';
import { repartitionNodes } from '../operators/topics.ts';
import { ValueFormat } from '../state/value-format.ts';
import { StreamsError } from '../streams-error.ts';
import { findLinks } from '../topology/links.ts';
import type { Node, StoreDefinition, TaskContext } from '../topology/node.ts';
import { repartitionTopic, Topology } from '../topology/topology.ts';
import { Ordering } from './ordering.ts';
import type { StateReader } from './queries.ts';

/** The optional parts of a store's definition. */
export interface StoreTraits extends Pick<StoreDefinition, 'reflects' | 'shape' | 'historyOf'> {
  readonly values?: ValueFormat | undefined;
}

const MAX_ID_LENGTH = 100;
const TOPIC_NAME = /^[\w.-]{1,249}$/;
/** The topics of the brokers, the schema registry and any stream application. */
const INTERNAL_TOPIC = /^_/;

export class Graph {
  readonly id: string;
  readonly reader: StateReader;
  readonly ordering = new Ordering(this);
  readonly #requireTopic: (topic: string) => void;
  readonly #nodes: Node[] = [];
  readonly #stores = new Map<string, StoreDefinition>();
  readonly #topics = new Set<string>();
  readonly #placed = new Set<Node>();
  #topology: Topology | undefined;

  /** @param requireTopic throws unless the brokers have a topic that a record has chosen */
  constructor(id: string, reader: StateReader, requireTopic: (topic: string) => void = () => {}) {
    // With a period, the ACLs for the prefix of one application would also cover another.
    if (typeof id !== 'string' || !/^\w[\w-]*$/.test(id) || id.length > MAX_ID_LENGTH)
      throw invalidArgument(
        `\`id\` must have 1 to ${MAX_ID_LENGTH} letters, digits, hyphens or underscores, and must ` +
          `not start with a hyphen, got ${JSON.stringify(id)}.`,
      );
    this.id = id;
    this.reader = reader;
    this.#requireTopic = requireTopic;
  }

  /** Has no effect if the graph has the node. */
  add<N extends Node>(node: N): N {
    if (this.#nodes.includes(node)) return node;
    if (this.#topology !== undefined)
      throw new StreamsError('INVALID_STATE', 'define the whole topology before the application starts.');
    const topic = node.source?.topic;
    if (topic !== undefined && this.#topics.has(topic))
      throw invalidArgument(
        node.source!.kind === 'repartition'
          ? `two operators need the topic ${topic}. Give one of them another \`name\`.`
          : `the topic ${topic} is read twice. Read it once, and apply several operators to the result.`,
      );
    if (topic !== undefined) this.#topics.add(topic);
    this.#nodes.push(node);
    return node;
  }

  /** Passes the records from the first parent of `node` through `inserted`, which has that parent. */
  insertBefore(node: Node, inserted: Node): void {
    this.#nodes.splice(this.#nodes.indexOf(node), 0, inserted);
    (node.parents as Node[])[0] = inserted;
  }

  /** Returns the node that reads the new topic. */
  repartition(
    parent: Node,
    name: string,
    partitions?: number,
    choosePartition?: (context: TaskContext) => number | undefined,
  ): Node {
    const [writer, reader] = repartitionNodes(parent, repartitionTopic(this.id, name), {
      partitions,
      partitionOf: (_value, context) => choosePartition?.(context),
    });
    this.add(writer);
    return this.add(reader);
  }

  /** Notes that a store or a join relies on the partitions in which the node's records already are. */
  requirePlacement(node: Node): Node {
    if (this.#placed.has(node)) return node;
    this.#placed.add(node);
    for (const parent of node.parents) this.requirePlacement(parent);
    return node;
  }

  needsPlacement(node: Node): boolean {
    return this.#placed.has(node);
  }

  defineStore(name: unknown, kind: string, traits: StoreTraits = {}): StoreDefinition {
    const definition = { ...traits, name: checkName(name), kind, values: traits.values ?? ValueFormat.PLAIN };
    if (this.#stores.has(definition.name))
      throw invalidArgument(
        `two stores have the name ${definition.name}. Give one of them another \`name\`.`,
      );
    this.#stores.set(definition.name, definition);
    definition.values.markStored();
    return definition;
  }

  /** The name can come from a record, so it must not reach the state or bypass the event time of an input. */
  checkChosenTopic(topic: string): void {
    if (!TOPIC_NAME.test(topic) || INTERNAL_TOPIC.test(topic) || this.#topics.has(topic))
      throw invalidArgument(
        `the callback of to() has chosen ${JSON.stringify(topic)}. It must choose a valid topic name that ` +
          'is neither internal nor an input of the application',
      );
    this.#requireTopic(topic);
  }

  /** Returns the id of the backfill of a table's output. Several views of a table can write to one topic. */
  nameOutputBackfill(roots: readonly string[], topic: string): string {
    const name = `${roots.join(' and ')} to ${topic}`;
    const earlier = this.#nodes.filter(({ backfill }) => backfill?.id.split(' (')[0] === name);
    return earlier.length === 0 ? name : `${name} (${earlier.length + 1})`;
  }

  findStore(name: string): StoreDefinition | undefined {
    return this.#stores.get(name);
  }

  /** Returns the topology so far. */
  preview(): Topology {
    if (this.#topology !== undefined) return this.#topology;
    const topology = new Topology(this.id, this.#nodes);
    // The stores do not depend on `ordering`, so a deployment can change that option.
    return this.ordering.complete(findLinks(topology, 'time')) ? this.preview() : topology;
  }

  build(): Topology {
    return (this.#topology = this.preview());
  }
}
