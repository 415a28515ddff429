// Finds the state that depends on each input, also across repartition topics.

import type { StateInput } from '@moldau/store-format/description';
import { reach } from './ancestors.ts';
import { isTransient, type Node, type Source } from './node.ts';
import type { Topology } from './topology.ts';

export interface Dependents {
  /** The stores that must see every record of the input. */
  readonly stores: readonly string[];
  /** The ids of the backfills from the tables that the input's own task keeps. */
  readonly backfills: readonly string[];
}

export function dependentsOf(topology: Topology, source: Source): Dependents {
  const isFed = (upstream: readonly Node[]): boolean => upstream.some((node) => node.source === source);
  const stores = statefulNodes(topology)
    .filter((node) => isFed(upstreamOf([node])))
    .flatMap((node) => node.stores!.map(({ name }) => name));
  const backfills = topology.nodes.flatMap((node) =>
    node.backfill !== undefined && isFed(reach([node], ({ parents }) => parents)) ? node.backfill.id : [],
  );
  return { stores: [...new Set(stores)].sort(), backfills };
}

export function listStateInputs(topology: Topology): StateInput[] {
  const upstream = upstreamOf(statefulNodes(topology));
  // The results of these operators depend on rows that a table no longer has.
  const pastTables = upstream.flatMap((node) =>
    node.label === 'toStream' ? node.parents : 'roots' in node ? [] : (node.lookups ?? []),
  );
  const withHistory = new Set(upstreamOf(pastTables));
  return upstream.flatMap((node): StateInput | [] => {
    if (node.source?.kind !== 'stream' && node.source?.kind !== 'table') return [];
    const needsHistory = node.source.kind === 'stream' || withHistory.has(node);
    return { topic: node.source.topic, needs: needsHistory ? 'history' : 'rows' };
  });
}

/** A `mapAsync()` only passes records on, and a global table is always read from its beginning. */
function statefulNodes({ nodes, globals }: Topology): Node[] {
  return nodes.filter(
    (node) => !globals.includes(node) && node.stores?.some((store) => !isTransient(store)) === true,
  );
}

/** Returns the nodes, and all whose records flow into them. */
function upstreamOf(nodes: readonly Node[]): Node[] {
  return reach(nodes, ({ parents, source }) => (source?.writer === undefined ? parents : [source.writer]));
}
