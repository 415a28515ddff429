// Positions the nodes and edges of the flow graph from left to right, with dagre.
//
// Invariant: the result depends only on the IDs of the nodes and edges, their pipelines and their order.
import { Graph, layout, type Point } from '@dagrejs/dagre';
import type { FlowGraph } from '../../../src/api/flow/flow-contract.ts';

const NODE_SIZE = { width: 164, height: 78 };
const COLUMN_GAP = 76;
/** A narrower graph is stretched towards this width, which leaves more space for names and edges. */
const PREFERRED_WIDTH = 1080;
const MAX_STRETCH = 1.8;
const MARGIN = 20;
const PIPELINE_GAP = 22;
/** Separates an edge that runs backwards, in a cycle, from the forward edge between the same nodes. */
const BACK_EDGE_SHIFT = 24;
/** A hidden node before the first column. No real ID lacks a colon. */
const ROOT = 'root';

export interface GraphLayout {
  readonly width: number;
  readonly height: number;
  readonly nodeSize: typeof NODE_SIZE;
  /** The top left corner of each node, by ID. */
  readonly corners: ReadonlyMap<string, Point>;
  /** The SVG path and the label's center of each edge, in the order of the graph's edges. */
  readonly routes: readonly { readonly path: string; readonly label: Point }[];
}

export function layOutGraph({ nodes, edges }: FlowGraph): GraphLayout {
  const graph = new Graph().setGraph({ rankdir: 'LR', ranksep: COLUMN_GAP, nodesep: 18, edgesep: 14 });
  graph.setNode(ROOT, { width: 0, height: 0 });
  // dagre uses IDs as object keys and joins them with control characters, so it gets indexes instead.
  const keys = new Map(nodes.map(({ id }, index) => [id, `n${index}`]));
  const sources = nodes.filter(({ id }) => !edges.some(({ to }) => to === id));
  const hasProducerColumn = sources.some(({ kind }) => kind !== 'topic');
  for (const key of keys.values()) graph.setNode(key, { ...NODE_SIZE });
  for (const { from, to } of edges) graph.setEdge(keys.get(from)!, keys.get(to)!, { weight: 4 });
  // Without these edges, a topic that has no producer would be drawn in the column of the producers.
  for (const { id, kind } of sources)
    graph.setEdge(ROOT, keys.get(id)!, { minlen: kind === 'topic' && hasProducerColumn ? 2 : 1 });
  layout(graph);

  const centerOf = (id: string) => graph.node(keys.get(id)!) as Point;
  const bends = edges.map(({ from, to }) =>
    (graph.edge(keys.get(from)!, keys.get(to)!) as { points: Point[] }).points
      .slice(1, -1)
      // The other points lie between the columns.
      .filter((_, index) => index % 2 === 1),
  );
  // dagre keeps the columns of all pipelines aligned, but chooses its own vertical order.
  let nextY = 0;
  for (const members of Map.groupBy(nodes, ({ pipeline }) => pipeline).values()) {
    const ids = new Set(members.map(({ id }) => id));
    const points = [
      ...Array.from(ids, centerOf),
      ...bends.filter((_, index) => ids.has(edges[index]!.from)).flat(),
    ];
    const shift = nextY - Math.min(...points.map(({ y }) => y));
    for (const point of points) point.y += shift;
    nextY = Math.max(...points.map(({ y }) => y)) + NODE_SIZE.height + PIPELINE_GAP;
  }
  const all = [...nodes.map(({ id }) => centerOf(id)), ...bends.flat()];
  const naturalWidth =
    Math.max(...all.map(({ x }) => x)) - Math.min(...all.map(({ x }) => x)) + NODE_SIZE.width;
  const stretch = Math.max(1, Math.min((PREFERRED_WIDTH - 2 * MARGIN) / naturalWidth, MAX_STRETCH));
  const nodeSize = { ...NODE_SIZE, width: Math.round(NODE_SIZE.width * stretch ** 0.7) };
  const [xs, ys] = [all.map(({ x }) => x * stretch), all.map(({ y }) => y)];
  const [halfWidth, halfHeight] = [nodeSize.width / 2, nodeSize.height / 2];
  const [left, top] = [Math.min(...xs) - halfWidth - MARGIN, Math.min(...ys) - halfHeight - MARGIN];
  const move = ({ x, y }: Point, dx: number, dy: number): Point => ({
    x: x * stretch - left + dx,
    y: y - top + dy,
  });

  const routes = edges.map(({ from, to }, index) => {
    const isForward = centerOf(from).x < centerOf(to).x;
    const [side, shift] = isForward ? [halfWidth, 0] : [-halfWidth, BACK_EDGE_SHIFT];
    const points = [
      move(centerOf(from), side, shift),
      // An edge crosses a column horizontally, so that it does not cut through the column's nodes.
      ...bends[index]!.flatMap((bend) => [move(bend, -side, 0), move(bend, side, 0)]),
      move(centerOf(to), -side, shift),
    ];
    const [first, second] = points as [Point, Point];
    const curves = points.slice(1).map(({ x, y }, previous) => {
      const middle = (points[previous]!.x + x) / 2;
      return `C${middle},${points[previous]!.y} ${middle},${y} ${x},${y}`;
    });
    return {
      path: `M${first.x},${first.y} ${curves.join(' ')}`,
      label: { x: (first.x + second.x) / 2, y: (first.y + second.y) / 2 - (first.y === second.y ? 15 : 0) },
    };
  });
  return {
    width: Math.max(...xs) + halfWidth + MARGIN - left,
    height: Math.max(...ys) + halfHeight + MARGIN - top,
    nodeSize,
    corners: new Map(nodes.map(({ id }) => [id, move(centerOf(id), -halfWidth, -halfHeight)])),
    routes,
  };
}
