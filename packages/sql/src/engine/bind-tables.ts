// Makes the tables of a statement known to DuckDB, and changes the syntax tree to use them.
//
//   from clicks   ->   view moldau_scan_0.clicks   ->   table function moldau_scan_0()
//
// Each use of a table has its own function, and so its own bounds. It also has its own schema, because the
// names of topics are case-sensitive and DuckDB's are not.

import type { Database } from './database.ts';
import { findTables, type TableUse } from './find-tables.ts';
import { createScanFunction, type Host, type Scan, scanColumnName } from './scan-function.ts';
import type { Statement } from './statement.ts';
import { allNodes, childrenOf, foldCase, quoteName, quoteString, type SyntaxNode } from './syntax-tree.ts';

export async function bindTables(
  database: Database,
  statement: Statement,
  hasFileAccess: boolean,
  host: Host,
): Promise<Scan[]> {
  const { uses, listings } = findTables(statement, hasFileAccess);
  const shapes = host.openTables(uses.map((use) => use.reference));
  const nodes = allNodes(statement.root);
  const usedNames = new Set(nodes.flatMap(namedColumns));
  const scans = shapes.map((shape, index): Scan => ({
    ...shape,
    index,
    name: `moldau_scan_${index}`,
    hasWildcard: hasWildcard(nodes, uses[index]!),
    bounds: {},
  }));
  for (const scan of scans) {
    const use = uses[scan.index]!;
    const columns = scan.columns.filter(({ name, isHidden }) => !isHidden || usedNames.has(foldCase(name)));
    const sources = columns.map((column) => quoteName(scanColumnName(scan, scan.columns.indexOf(column))));
    database.connection.registerTableFunction(createScanFunction(scan, host));
    await database.read(`
      create schema ${scan.name};
      create view ${scan.name}.${quoteName(use.name)} (${columns.map(({ name }) => quoteName(name)).join()})
      as select ${sources.join()} from ${scan.name}()`);
    for (const { name, isHidden } of columns) if (isHidden) excludeFromStars(nodes, use, name);
    shortenQualifiers(nodes, use);
    replaceWithView(use.node, scan.name, use.name);
  }
  if (listings.length > 0) {
    const names = host.listTopics().toSorted().map(quoteString);
    await database.read(`create view topics as select unnest([${names.join()}]::varchar[]) as name`);
    for (const node of listings) replaceWithView(node, 'main', 'topics');
  }
  return scans;
}

/** Removes the generated prefixes from a message, or from the name of a column. */
export function hideScanNames(text: string): string {
  return text.replaceAll(/(?:memory\.)?moldau_scan_\d+(?:\.|__)/g, '');
}

function replaceWithView(node: SyntaxNode, schema: string, name: string): void {
  delete node.function;
  Object.assign(node, { type: 'BASE_TABLE', catalog_name: '', schema_name: schema, table_name: name });
  node.qualified_name = { path: [schema, name] };
}

/** Changes `shop.public.orders.id` to `orders.id`. */
function shortenQualifiers(nodes: readonly SyntaxNode[], { node }: TableUse): void {
  const path = node.qualified_name?.path ?? [];
  if (path.length < 2 || node.alias) return;
  for (const { column_names: names = [] } of nodes)
    if (names.length > path.length && path.every((part, i) => part === names[i]))
      names.splice(0, path.length - 1);
}

/** Tells whether the answer can depend on columns that the statement does not name. */
function hasWildcard(nodes: readonly SyntaxNode[], { node: table, name }: TableUse): boolean {
  const isWholeRow = (node: SyntaxNode): boolean =>
    foldCase(node.column_names?.join()) === foldCase(table.alias || name);
  return nodes.some(
    (node) =>
      node.class === 'STAR' || node.type === 'PIVOT' || node.ref_type === 'NATURAL' || isWholeRow(node),
  );
}

function excludeFromStars(nodes: readonly SyntaxNode[], use: TableUse, column: string): void {
  const table = use.node.alias || use.name;
  const select = nodes.find((node) => joinedTables(node.from_table).includes(use.node));
  for (const star of select?.select_list?.flatMap(findStars) ?? []) {
    const coversTable = !star.relation_name || foldCase(star.relation_name) === foldCase(table);
    const exclusions = star.qualified_exclude_list ?? [];
    const own = { ...star, qualified_exclude_list: exclusions.filter((entry) => entry.table === table) };
    if (coversTable && !namedColumns(own).includes(column))
      exclusions.push({ catalog: '', schema: '', table, column });
  }
}

/** Returns the stars of an expression, without those of its subqueries. */
function findStars(node: SyntaxNode): SyntaxNode[] {
  if (node.class === 'SUBQUERY') return [];
  return node.class === 'STAR' && !node.expr ? [node] : childrenOf(node).flatMap(findStars);
}

/** Returns the tables whose columns a FROM clause has. */
function joinedTables(node: SyntaxNode | undefined): (SyntaxNode | undefined)[] {
  if (node?.type !== 'JOIN') return [node];
  const isFilter = node.join_type === 'SEMI' || node.join_type === 'ANTI';
  return [...joinedTables(node.left), ...(isFilter ? [] : joinedTables(node.right))];
}

function namedColumns(node: SyntaxNode): string[] {
  return [
    node.column_names,
    node.using_columns,
    node.exclude_list,
    node.qualified_exclude_list?.map(({ column }) => column),
    node.replace_list?.map(({ key }) => key),
    node.rename_list?.map(({ key }) => key.column),
  ].flatMap((names = []) => names.map(foldCase));
}
