// Measures the heap of this process, without the parts that are meant to grow with the stored records.
//
// A heap snapshot is a graph in two flat arrays. Each node's edges follow those of the previous node:
//
//   nodes: [type, name, id, self_size, edge_count, ...] ...
//   edges: [type, name_or_index, to_node] ...                 to_node is an index into `nodes`
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { writeHeapSnapshot } from 'node:v8';

/** The simulated disk, and the brokers' bounded memory of recent batches and audit events. */
const EXCLUDED_CLASSES = new Set(['SimulatedFileContent', 'Tail', 'TailMemory', 'AuditLog']);

/** Counts the objects and functions that are reachable, and adds up their bytes and those of other data. */
export function measureHeap(): { readonly objects: number; readonly bytes: number } {
  const { snapshot, nodes, edges, strings } = takeSnapshot();
  const { node_fields: fields, node_types: nodeTypes, edge_fields, edge_types: edgeTypes } = snapshot.meta;
  const read = (node: number, field: string): number => nodes[node + fields.indexOf(field)]!;
  const firstEdge = [0];
  for (let node = 0; node < nodes.length; node += fields.length)
    firstEdge.push(firstEdge.at(-1)! + read(node, 'edge_count') * edge_fields.length);

  const usage = { objects: 0, bytes: 0 };
  // The root is the first node. A Set also iterates over the elements that are added meanwhile.
  const reachable = new Set([0]);
  for (const node of reachable) {
    const type = nodeTypes[0][read(node, 'type')];
    if (type === 'object' && EXCLUDED_CLASSES.has(strings[read(node, 'name')]!)) continue;
    if (type === 'object' || type === 'closure') usage.objects++;
    if (type !== 'code') usage.bytes += read(node, 'self_size');
    const index = node / fields.length;
    for (let edge = firstEdge[index]!; edge < firstEdge[index + 1]!; edge += edge_fields.length)
      if (edgeTypes[0][edges[edge]!] !== 'weak') reachable.add(edges[edge + 2]!);
  }
  return usage;
}

interface HeapSnapshot {
  readonly snapshot: {
    readonly meta: {
      readonly node_fields: readonly string[];
      readonly node_types: readonly [readonly string[]];
      readonly edge_fields: readonly string[];
      readonly edge_types: readonly [readonly string[]];
    };
  };
  readonly nodes: readonly number[];
  readonly edges: readonly number[];
  readonly strings: readonly string[];
}

/** Uses a file, because the simulation must not wait for a real stream. */
function takeSnapshot(): HeapSnapshot {
  const directory = mkdtempSync(join(tmpdir(), 'moldau-heap-'));
  try {
    return JSON.parse(readFileSync(writeHeapSnapshot(join(directory, 'heap.json')), 'utf8')) as HeapSnapshot;
  } finally {
    rmSync(directory, { recursive: true });
  }
}
