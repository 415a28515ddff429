// Adds the sorts and the histories that make an operator's results independent of the application's speed.
//
//   reduce(), aggregate(), toTable(), a processor   a sort, if its records can be delayed
//   the same aggregates of a final window           likewise
//   a join of a stream and a table                  the table's history, and a sort if rows can be delayed
//   a foreign-key join whose result a stream joins  a sort of the responses, and the left table's history
//
// A topic can be read before the operator that writes it is defined, so the sorts are added at the end.
//
// Invariant: an operator with a grace period always has a sort.

import type { OrderOptions } from '../api/options.ts';
import { checkInteger, invalidArgument } from '../arguments.ts';
import { type SortConfig, sortNode } from '../operators/sort.ts';
import type { TableNode } from '../operators/tables.ts';
import { delaysOf, type Links, upstreamOf } from '../topology/links.ts';
import { type Node, SORT_STORE_KIND, type StoreDefinition } from '../topology/node.ts';

/** The part of the graph that the rules change. */
interface Graph {
  defineStore(name: string, kind: string, traits?: Pick<StoreDefinition, 'historyOf'>): StoreDefinition;
  findStore(name: string): StoreDefinition | undefined;
  insertBefore(node: Node, inserted: Node): void;
}

/** Changes the graph, and returns true, if the topology needs that. */
type Rule = (links: Links) => boolean;

export const ORDER_RULES = { grace: 'duration', idleTimeout: 'duration' } as const;

export class Ordering {
  readonly #graph: Graph;
  readonly #rules = new Set<Rule>();
  readonly #joinedTables: Node[] = [];

  constructor(graph: Graph) {
    this.#graph = graph;
  }

  /** Gives an operator of the graph its records in the order of their timestamps. */
  sortRecords(node: Node, name: string, { grace, idleTimeout }: OrderOptions): void {
    if (grace !== undefined) this.#insertSort(node, name, { grace, idleTimeout });
    else this.#sortIf(node, name, {}, (links) => delaysOf(node.parents, links).size > 0);
  }

  /** Makes the records of a join of the graph wait for the rows of their time. */
  awaitRows(join: Node, table: TableNode, name: string, { grace, idleTimeout }: OrderOptions): void {
    this.#joinedTables.push(table);
    if (grace !== undefined) return this.#insertSort(join, name, { grace, idleTimeout, table });
    this.#sortIf(join, name, { table }, (links) => {
      const delays = delaysOf([table], links);
      // A stream that joins the totals of the last day must not wait for those of the current day.
      return delays.has('processing') && !delays.has('event time');
    });
  }

  /** Makes every version of a foreign-key join's result right, if a stream can meet it. */
  sortResponses(result: TableNode, left: TableNode): void {
    this.#rules.add((links) => {
      if (!upstreamOf(this.#joinedTables, links).includes(result)) return false;
      this.#insertSort(result, result.roots[0]!, { byOrder: true });
      (result.stores as StoreDefinition[]).push(...this.historiesOf(left));
      return true;
    });
  }

  historiesOf({ roots }: TableNode): StoreDefinition[] {
    return roots.map((root) => {
      const name = `${root}-history`;
      const existing = this.#graph.findStore(name);
      if (existing?.historyOf === root) return existing;
      return this.#graph.defineStore(name, 'the earlier rows of a table', { historyOf: root });
    });
  }

  /** Applies the rules that the topology needs. Returns whether the graph has changed. */
  complete(links: Links): boolean {
    const count = this.#rules.size;
    for (const rule of this.#rules) if (rule(links)) this.#rules.delete(rule);
    return this.#rules.size < count;
  }

  #sortIf(node: Node, name: string, config: SortConfig, isNeeded: Rule): void {
    this.#rules.add((links) => {
      if (!isNeeded(links)) return false;
      this.#insertSort(node, name, config);
      return true;
    });
  }

  #insertSort(node: Node, name: string, config: SortConfig): void {
    const store = this.#graph.defineStore(`${name}-sorted`, SORT_STORE_KIND);
    this.#graph.insertBefore(node, sortNode(node.parents[0]!, store, config));
  }
}

/** @throws StreamsError INVALID_ARGUMENT */
export function checkOrderOptions({ grace, idleTimeout }: OrderOptions): void {
  if (grace !== undefined) checkInteger('grace', grace, 0);
  if (idleTimeout === undefined) return;
  checkInteger('idleTimeout', idleTimeout, 1);
  if (grace === undefined)
    throw invalidArgument('`idleTimeout` needs a `grace`. Without one, no record waits.');
}
