// Finds how a statement uses the fields of its tables, before those are known.
//
// Invariant: every field that the statement can read is named, or there is a wildcard. Further names, such as
// aliases, only cost time.

import { foldCase } from '../columns/field-names.ts';
import type { ColumnUsage } from '../tables/table.ts';
import type { TableUse } from './find-tables.ts';
import type { SyntaxNode } from './syntax-tree.ts';

/** Their results differ for 7 and 7.000000. */
const INTEGER_FUNCTION = /^(?:\/\/|\|\||divide|concat|concat_ws|string_agg|format|hash|to_json|json_object)$/;
const TEXT_TYPE = /^(?:varchar|text|string|json)$/;
const EXTRACTIONS = new Set<unknown>(['STRUCT_EXTRACT', 'ARRAY_EXTRACT']);

export function findColumnUsage(nodes: readonly SyntaxNode[], uses: readonly TableUse[]): ColumnUsage {
  const paths = nodes.flatMap(namedPaths);
  return {
    hasWildcard: uses.some((use) => hasWildcard(nodes, use)),
    hasSubquery: nodes.some((node) => node.class === 'SUBQUERY'),
    names: new Set(paths.flat()),
    wholeNames: new Set(paths.flatMap((path) => path.slice(-1))),
    integerNames: new Set(
      nodes.flatMap(integerOperands).flatMap((node) => node.column_names?.slice(-1).map(foldCase) ?? []),
    ),
  };
}

/** Returns whether the result can depend on columns that the statement does not name. */
export function hasWildcard(nodes: readonly SyntaxNode[], { node: table, name }: TableUse): boolean {
  // The alias in `select count(*) as clicks from clicks order by clicks` is not the row.
  const orderAliases = new Set(nodes.flatMap(findOrderAliases));
  const isWholeRow = (node: SyntaxNode): boolean =>
    foldCase(referencedPath(node).at(-1)) === foldCase(table.alias || name) && !orderAliases.has(node);
  return (
    Boolean(table.column_name_alias?.length) ||
    nodes.some(
      (node) =>
        node.class === 'STAR' ||
        node.class === 'POSITIONAL_REFERENCE' ||
        node.type === 'PIVOT' ||
        node.ref_type === 'NATURAL' ||
        isWholeRow(node),
    )
  );
}

/** Returns the items of ORDER BY that are an alias. There, an alias takes precedence over a column. */
export function findOrderAliases({ modifiers = [], select_list: items = [] }: SyntaxNode): SyntaxNode[] {
  const aliases = items.flatMap(({ alias }) => (alias ? [foldCase(alias)] : []));
  return modifiers
    .flatMap(({ orders = [] }) => orders.map(({ expression }) => expression))
    .filter((node) => aliases.includes(foldCase(node.column_names?.join('.'))));
}

/** Returns `customer.city` for that expression, and also for `customer.city.upper()`. */
export function referencedPath(node: SyntaxNode): string[] {
  return (node.class === 'FUNCTION' ? node.qualified_name?.path.slice(0, -1) : node.column_names) ?? [];
}

export function namedPaths(node: SyntaxNode): string[][] {
  const subscript = EXTRACTIONS.has(node.type) ? node.children?.[1]?.literal : undefined;
  const names = [
    subscript?.kind === 'STRING' ? [subscript.text] : [],
    node.relation_name ? [node.relation_name] : [],
    node.using_columns,
    node.exclude_list,
    node.qualified_exclude_list?.map(({ column }) => column),
    node.replace_list?.map(({ key }) => key),
    node.rename_list?.map(({ key }) => key.column),
  ].flatMap((list = []) => list);
  return [referencedPath(node), ...names.map((name) => [name])];
}

function integerOperands(node: SyntaxNode): SyntaxNode[] {
  if (node.class === 'CAST') return TEXT_TYPE.test(foldCase(node.type_expr?.type_name)) ? [node.child!] : [];
  if (!INTEGER_FUNCTION.test(foldCase(node.function_name))) return [];
  return node.arguments?.map(({ expression }) => expression) ?? [];
}
