// Finds the rare fields that would capture a name which has another meaning in a statement. In SQL, a column
// takes precedence over an alias, so one record with a field `day` or `country` would break these:
//
//     select _time::date as day, count(*) from clicks group by day
//     select country from clicks join users using (visitor)
//
// Invariant: a field is found only if each SELECT that could read it by its name has another meaning for it.

import { foldCase } from '../columns/field-names.ts';
import type { Column } from '../tables/table.ts';
import { findOrderAliases, referencedPath } from './column-usage.ts';
import { allNodes, childrenOf, type SyntaxNode } from './syntax-tree.ts';

export interface NamedTable {
  readonly node: SyntaxNode;
  /** The name that qualifies its columns if it has no alias. */
  readonly name: string;
  readonly columns: readonly Column[];
}

/** DuckDB parses these functions as columns. */
const KEYWORD = /^(?:current_(?:date|time|timestamp)|localtime|localtimestamp)$/;

export class CapturedNames {
  readonly #tables: ReadonlyMap<SyntaxNode, NamedTable>;
  readonly #selects: readonly SyntaxNode[];
  readonly #ctes: ReadonlyMap<string, SyntaxNode>;

  constructor(nodes: readonly SyntaxNode[], tables: readonly NamedTable[]) {
    this.#tables = new Map(tables.map((table) => [table.node, table]));
    this.#selects = nodes.filter(isSelect);
    this.#ctes = new Map(
      nodes.flatMap((node) => node.cte_map?.map ?? []).map(({ key, value }) => [foldCase(key), value]),
    );
  }

  find({ node: table, columns }: NamedTable): Column[] {
    const rare = columns.filter(({ isRare }) => isRare === true);
    if (rare.length === 0) return [];
    const scopes = this.#selects.flatMap((select) => this.#toScope(select, table) ?? []);
    return rare.filter((column) => {
      const name = foldCase(column.name);
      const readers = scopes.filter(({ unqualified }) => unqualified.has(name));
      const isRequired = scopes.some(({ required }) => required.has(name));
      return (
        !isRequired &&
        readers.length > 0 &&
        readers.every(({ defined }) => defined.has(name) || KEYWORD.test(name))
      );
    });
  }

  /** Returns the names of a SELECT, if that has the columns of the table. */
  #toScope(select: SyntaxNode, table: SyntaxNode): Scope | undefined {
    const sources = listSources(select.from_table);
    const own = sources.filter((source) => this.#expand(source).has(table));
    if (own.length === 0) return undefined;
    const qualifiers = own.map((source) =>
      foldCase(source.alias || (this.#tables.get(source)?.name ?? source.table_name)),
    );
    const orderAliases = new Set(findOrderAliases(select));
    const nodes = ownNodes(select).filter((node) => !orderAliases.has(node));
    const items = select.select_list ?? [];
    const joined = this.#listJoined(select);
    // In `id in (select id from clicks)`, the inner name is not the outer column.
    const selected = new Set(items.flatMap(allNodes).flatMap(toPath));
    const outer = this.#selects
      .filter((each) =>
        ownNodes(each).some((node) => node.class === 'SUBQUERY' && outerSelects(node).includes(select)),
      )
      .flatMap((each) => this.#listJoined(each))
      .filter((name) => !selected.has(name));
    return {
      unqualified: new Set([
        ...nodes.flatMap((node) => toPath(node).slice(0, 1)),
        ...(nodes.some((node) => node.ref_type === 'NATURAL') ? joined : []),
      ]),
      defined: new Set([
        ...joined,
        ...outer,
        ...items.filter(isNewAlias).map(({ alias }) => foldCase(alias)),
      ]),
      required: new Set([
        ...allNodes(select)
          .map(toPath)
          .flatMap((path) => path.filter((_, i) => i > 0 && qualifiers.includes(path[i - 1]!))),
        ...nodes.flatMap((node) => node.using_columns?.map(foldCase) ?? []),
      ]),
    };
  }

  #listJoined(select: SyntaxNode): string[] {
    return listSources(select.from_table)
      .flatMap((source) => Array.from(this.#expand(source)))
      .flatMap((each) => this.#listNames(each));
  }

  /** Returns the tables and SELECTs whose columns a source has, through any number of stars. */
  #expand(source: SyntaxNode, found = new Set<SyntaxNode>()): Set<SyntaxNode> {
    if (found.has(source)) return found;
    found.add(source);
    if (this.#tables.has(source)) return found;
    const query = source.type === 'SUBQUERY' ? source : this.#ctes.get(foldCase(source.table_name));
    for (const select of query === undefined ? [] : outerSelects(query)) {
      found.add(select);
      if (select.select_list?.some((item) => item.class === 'STAR'))
        for (const inner of listSources(select.from_table)) this.#expand(inner, found);
    }
    return found;
  }

  /** Returns the columns of a table or a SELECT, apart from the rare ones. */
  #listNames(source: SyntaxNode): string[] {
    const items = source.select_list ?? [];
    const hasStar = items.some((item) => item.class === 'STAR');
    return [
      ...(source.column_name_alias ?? []),
      ...(this.#tables.get(source)?.columns ?? [])
        .filter(({ isRare }) => isRare !== true)
        .map(({ name }) => name),
      ...(hasStar ? items.filter(isNewAlias) : items).flatMap(
        (item) => item.alias || (item.column_names?.slice(-1) ?? []),
      ),
    ].map(foldCase);
  }
}

interface Scope {
  readonly unqualified: ReadonlySet<string>;
  /** The names that have a meaning without the rare fields. */
  readonly defined: ReadonlySet<string>;
  /** The names that can only mean a field of the table. */
  readonly required: ReadonlySet<string>;
}

function isSelect(node: SyntaxNode): boolean {
  return node.type === 'SELECT_NODE';
}

function toPath(node: SyntaxNode): string[] {
  return referencedPath(node).map(foldCase);
}

/** Returns false for `sum(total) as total`, which needs the field. */
function isNewAlias(item: SyntaxNode): boolean {
  return Boolean(item.alias) && !allNodes(item).some((node) => toPath(node)[0] === foldCase(item.alias));
}

function listSources(node: SyntaxNode | undefined): SyntaxNode[] {
  if (node === undefined) return [];
  return node.type === 'JOIN' ? [...listSources(node.left), ...listSources(node.right)] : [node];
}

function outerSelects(node: SyntaxNode): SyntaxNode[] {
  return isSelect(node) ? [node] : childrenOf(node).flatMap(outerSelects);
}

/** Returns the nodes of a SELECT, without those of its subqueries. */
function ownNodes(node: SyntaxNode): SyntaxNode[] {
  return [
    node,
    ...childrenOf(node)
      .filter((child) => !isSelect(child))
      .flatMap(ownNodes),
  ];
}
