// The methods with which a topology begins. The application and the test driver inherit them.

import { type AnyTopic, bytes, json, nullable, type Topic } from '@moldau/client';
import { PROCESSOR_STORE_KIND } from '@moldau/store-format/description';
import type { CdcOptions, Expiring, Named, SourceOptions, Versioned } from '../api/options.ts';
import type { KeyValueStore } from '../api/processor.ts';
import type { GlobalTable, StoredTable, Stream, TopologyBuilder } from '../api/streams-and-tables.ts';
import { checkFunction, checkOptions, checkTopic } from '../arguments.ts';
import { checkPlacement } from '../operators/key-placement.ts';
import { storedTableNode, storeLookup, type TableNode } from '../operators/tables.ts';
import { discard } from '../operators/topics.ts';
import type { RowMapping } from '../state/omitted-fields.ts';
import { inputFormat } from '../state/value-format.ts';
import { backdateByHeader, backdateTimeZero } from '../time/backdating.ts';
import { toMermaid } from '../topology/mermaid.ts';
import type { Node, Source } from '../topology/node.ts';
import { isAmbiguousFormat } from '../topology/topology.ts';
import { withExactIntegers } from './change-event-json.ts';
import {
  backdateEvent,
  backdateTimedEvent,
  EVENT_ROWS,
  readChangeEvents,
  readChangeTime,
  withKnownRows,
} from './change-events.ts';
import type { Graph } from './graph.ts';
import { KEY_VERSIONS_KIND, withKeyVersions } from './key-versions.ts';
import { KEY_WIDTHS_KIND, KeyWidths, readWidthsPartition, withKeyWidths } from './key-widths.ts';
import { tableQueries } from './queries.ts';
import { DslStream, storedTable } from './streams-and-tables.ts';
import { withUnavailableColumns } from './unavailable-columns.ts';
import { resolveVersion, VERSION_RULES } from './versions.ts';

export class Builder implements TopologyBuilder {
  readonly #graph: Graph;

  constructor(graph: Graph) {
    this.#graph = graph;
  }

  stream<K, V>(topic: Topic<string, K, V>, options: SourceOptions<K, V> = {}): Stream<K, V> {
    checkOptions('stream()', options, { timestamp: true, repartition: 'boolean' });
    const source = sourceNode(this.#graph, 'stream', topic, {
      timestamp: readEventTime('stream', options.timestamp),
    });
    return new DslStream(
      this.#graph,
      source,
      options.repartition ?? isAmbiguousFormat(topic.key.name),
    ) as never;
  }

  table<K, V>(
    topic: Topic<string, K, V>,
    options: SourceOptions<K, NonNullable<V>> & Partial<Named> & Expiring = {},
  ): StoredTable<NonNullable<K>, NonNullable<V>> {
    checkOptions('table()', options, {
      name: true,
      retention: 'duration',
      timestamp: true,
      repartition: 'boolean',
    });
    const graph = this.#graph;
    const timestamp = readEventTime('table', options.timestamp);
    // A row expires by its timestamp, so with a retention that must be the result of the option.
    const byOption = options.retention === undefined ? backdateTimeZero : undefined;
    const backdate = timestamp === undefined ? backdateByHeader : byOption;
    const source = graph.add(sourceNode(graph, 'table', topic, { timestamp, backdate }));
    const store = graph.defineStore(storeName(topic, options), 'a table', {
      reflects: topic.name,
      values: source.values,
    });
    const isRepartitioned = options.repartition ?? isAmbiguousFormat(topic.key.name);
    const rows = isRepartitioned ? graph.repartition(source, store.name) : graph.requirePlacement(source);
    return storedTable(graph, storedTableNode(rows, store), options.retention) as never;
  }

  globalTable<K, V>(
    topic: Topic<string, K, V>,
    options: Partial<Named> = {},
  ): GlobalTable<NonNullable<K>, NonNullable<V>> {
    checkOptions('globalTable()', options, { name: true });
    const graph = this.#graph;
    const source = sourceNode(graph, 'global', topic, {});
    const store = graph.defineStore(storeName(topic, options), 'a global table', { values: source.values });
    const node = graph.add<TableNode>({
      ...source,
      label: 'globalTable',
      stores: [store],
      roots: [store.name],
      lookup: (context) => storeLookup(context, store),
    });
    return { isGlobal: true, graph, node, ...tableQueries(graph.reader, store) } as never;
  }

  cdcTable<K, V extends object>(
    topic: string | { readonly name: string },
    options: CdcOptions<K, V>,
  ): StoredTable<K, V> {
    checkOptions('cdcTable()', options, { key: true, name: true, timestamp: true });
    checkFunction('`key`', options.key);
    const graph = this.#graph;
    const typed = typeof topic === 'string' ? { name: topic, value: json() } : topic;
    const { value: serde } = typed as AnyTopic;
    const value = withExactIntegers(serde);
    // The connector's keys are structs whose bytes depend on its converter, so the rows are repartitioned.
    const events = { ...typed, key: nullable(bytes()), value } as AnyTopic;
    const keyOf = options.key as (row: object) => unknown;
    const timestamp = readChangeTime(keyOf, readEventTime('table', options.timestamp));
    const backdate = options.timestamp === undefined ? backdateEvent : backdateTimedEvent;
    const changeTime = options.timestamp === undefined ? 'commit' : 'option';
    const source = graph.add(
      sourceNode(graph, 'table', events, { timestamp, backdate, changeTime }, EVENT_ROWS),
    );
    const { values } = source;
    const store = graph.defineStore(storeName(typed, options), 'a table', { reflects: typed.name, values });
    // In JSON, the type of an integer depends only on its value.
    const stores = value.name.includes('json')
      ? []
      : [graph.defineStore(`${store.name}-key-widths`, KEY_WIDTHS_KIND)];
    const rows = graph.add<Node>({
      label: 'cdcTable',
      parents: [source],
      stores,
      create(context, next = discard) {
        const widths = stores[0] && new KeyWidths(context, stores[0].name, placed.source!.topic);
        return { inputs: [readChangeEvents(context, source.source!, keyOf, widths, next)] };
      },
      values,
    });
    const placed: Node = graph.repartition(rows, store.name, undefined, stores[0] && readWidthsPartition);
    const node = storedTableNode(placed, store);
    const versions = graph.defineStore(`${store.name}-key-versions`, KEY_VERSIONS_KIND);
    const versioned = withKeyVersions(withUnavailableColumns(withKnownRows(node, changeTime)), versions);
    const table = stores.length === 0 ? versioned : withKeyWidths(versioned, versions.name);
    return storedTable(graph, table) as never;
  }

  store<K, V>(name: string, options: Versioned<V> = {}): KeyValueStore<K, V> {
    checkOptions('store()', options, VERSION_RULES);
    const values = resolveVersion(name, options);
    const store = this.#graph.defineStore(name, PROCESSOR_STORE_KIND, { values });
    return { name, ...tableQueries(this.#graph.reader, store) } as never;
  }

  toMermaid(): string {
    return toMermaid(this.#graph.preview());
  }
}

function sourceNode(
  graph: Graph,
  kind: Source['kind'],
  topic: AnyTopic,
  times: Pick<Source, 'timestamp' | 'backdate' | 'changeTime'>,
  rows?: RowMapping,
): Node {
  checkTopic(kind === 'global' ? 'globalTable()' : `${kind}()`, topic);
  const { values, serde } = inputFormat(topic.name, topic.value, rows);
  const source = { topic: topic.name, key: topic.key, value: serde, kind, ...times };
  const node: Node = {
    label: 'stream',
    parents: [],
    source,
    values,
    create: (context, forward = discard) => ({
      inputs: [graph.needsPlacement(node) ? checkPlacement(context, topic.name, forward) : forward],
    }),
  };
  return node;
}

/** Adapts the `timestamp` option of an input. */
function readEventTime<K, V>(
  kind: 'stream' | 'table',
  timeOf: SourceOptions<K, V>['timestamp'],
): Source['timestamp'] {
  if (timeOf === undefined) return undefined;
  checkFunction('`timestamp`', timeOf);
  return (value, key, timestamp, highest) => {
    // A deletion has no value to take a time from. It must not delay a table whose rows all have the time 0.
    if (kind === 'table' && value === null) return highest <= 0 ? 0 : timestamp;
    return timeOf(value as V, key as K, timestamp);
  };
}

function storeName(topic: { readonly name: string }, { name }: Partial<Named>): string {
  return name ?? topic.name.replaceAll('.', '-');
}
