// The parts of DuckDB's syntax tree that the engine uses, as `json_serialize_sql()` returns them.

import { QueryError } from '../query-error.ts';

export type SyntaxTree =
  | { readonly error: false; readonly statements: readonly { readonly node: SyntaxNode }[] }
  | {
      readonly error: true;
      readonly error_type: string;
      readonly error_message: string;
      readonly position?: string;
    };

/** A query, a table or an expression. Only expressions have a `class`. */
export interface SyntaxNode {
  type?: unknown;
  class?: string;
  alias?: string;
  /** A number of UTF-8 bytes, if the node has a location. */
  query_location?: unknown;
  qualified_name?: { path: string[] };
  left?: SyntaxNode;
  right?: SyntaxNode;

  cte_map?: { map: { key: string; value: SyntaxNode }[] };
  cte_name?: string;
  select_list?: SyntaxNode[];
  from_table?: SyntaxNode;
  modifiers?: { orders?: { expression: SyntaxNode }[] }[];

  table_name?: string;
  ref_type?: string;
  join_type?: string;
  using_columns?: string[];
  column_name_alias?: string[];
  function?: SyntaxNode;
  with_ordinality?: string;
  query?: SyntaxNode | null;

  function_name?: string;
  arguments?: { name?: string; expression: SyntaxNode }[];
  column_names?: string[];
  literal?: { kind: string; text: string };
  child?: SyntaxNode;
  children?: SyntaxNode[];
  type_expr?: { type_name: string };
  input?: SyntaxNode;
  lower?: SyntaxNode;
  upper?: SyntaxNode;
  relation_name?: string;
  expr?: SyntaxNode | null;
  exclude_list?: string[];
  replace_list?: { key: string }[];
  rename_list?: { key: { column: string } }[];
  qualified_exclude_list?: { catalog: string; schema: string; table: string; column: string }[];
}

/** Keeps numbers such as `10.0` and 2^64 - 1 as they are, so that DuckDB can read the tree again. */
export function parseTree(json: string): SyntaxTree {
  const { rawJSON } = JSON as unknown as { rawJSON: (text: string) => unknown };
  try {
    return JSON.parse(json, (_, value: unknown, { source = '' }: { source?: string } = {}) =>
      typeof value === 'number' && String(value) !== source ? rawJSON(source) : value,
    ) as SyntaxTree;
  } catch (cause) {
    if (!(cause instanceof RangeError)) throw cause;
    throw new QueryError('INVALID_QUERY', 'The query is nested too deeply.', { cause });
  }
}

/** Returns the objects and arrays directly in a node, so a traversal cannot miss an unknown kind of node. */
export function childrenOf(node: object): SyntaxNode[] {
  return Object.values(node).filter(
    (value): value is SyntaxNode => typeof value === 'object' && value !== null,
  );
}

export function allNodes(node: SyntaxNode): SyntaxNode[] {
  return [node, ...childrenOf(node).flatMap(allNodes)];
}

export function quoteName(name: string): string {
  return `"${name.replaceAll('"', '""')}"`;
}

export function quoteString(text: string): string {
  return `'${text.replaceAll("'", "''")}'`;
}
