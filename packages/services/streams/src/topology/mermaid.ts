// Draws a topology as a Mermaid flowchart. Topics are stadiums, stores are cylinders, and each subtopology is
// a subgraph.

import type { Node } from './node.ts';
import type { Topology } from './topology.ts';

export function toMermaid({ nodes, subtopologies, globals }: Topology): string {
  const lines = ['flowchart TD'];
  const topics = [...new Set(nodes.flatMap(({ source, sinks = [] }) => [source?.topic ?? [], sinks].flat()))];
  const stores = [...new Set(nodes.flatMap((node) => node.stores ?? []))];
  const idOf = (node: Node): string => `n${nodes.indexOf(node)}`;
  const declare = (members: readonly Node[]): string[] => [
    ...members.map((node) => `${idOf(node)}["${node.label}"]`),
    ...stores.flatMap((store, index) =>
      members.some((node) => node.stores?.includes(store)) ? `s${index}[("${store.name}")]` : [],
    ),
  ];
  lines.push(...topics.map((topic, index) => `  t${index}(["${topic}"])`));
  lines.push(...declare(globals).map((line) => `  ${line}`));
  for (const [index, { nodes: members }] of subtopologies.entries())
    lines.push(`  subgraph sub${index} [" "]`, ...declare(members).map((line) => `    ${line}`), '  end');
  for (const node of nodes) {
    const id = idOf(node);
    if (node.source) lines.push(`  t${topics.indexOf(node.source.topic)} --> ${id}`);
    for (const parent of node.parents) lines.push(`  ${idOf(parent)} --> ${id}`);
    for (const table of node.lookups ?? []) lines.push(`  ${idOf(table)} -.-> ${id}`);
    for (const store of node.stores ?? []) lines.push(`  ${id} -.- s${stores.indexOf(store)}`);
    for (const topic of node.sinks ?? []) lines.push(`  ${id} --> t${topics.indexOf(topic)}`);
  }
  return `${lines.join('\n')}\n`;
}
