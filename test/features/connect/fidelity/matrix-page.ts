// Renders the results for the boundary values as the generated sections of
// docs/reference/connector-fidelity.md.

import { markdownTable, replaceSection } from '../../../../tools/replace-section.ts';
import { COLUMN_TYPES } from '../../cdc/column-types.ts';
import { type Sink, SINKS } from './destinations.ts';
import { type Outcome, ROWS } from './run-matrix.ts';

const TITLES: Readonly<Record<Sink, string>> = {
  postgres: 'PostgreSQL',
  search: 'OpenSearch',
  parquet: 'Parquet',
  avro: 'Avro files',
  json: 'JSON files',
  webhook: 'Webhook',
};
/** The converter that passes every schema on unchanged. */
const REFERENCE_CONVERTER = 'JSON with schema';

export function renderPage(page: string, all: readonly Outcome[]): string {
  const outcomes = all.filter(({ boundary }) => boundary);
  const converters = [...new Set(outcomes.map(({ converter }) => converter))];
  const types = [...new Set(ROWS.map(({ name }) => name))];
  const cells = Map.groupBy(outcomes, ({ sink, converter, type }) => `${sink}|${converter}|${type}`);
  const typed = SINKS.slice(0, 4);
  const nativeTypes = markdownTable(
    ['Type', ...typed.map((sink) => TITLES[sink])],
    types.map((type) => [
      type,
      ...typed.map((sink) => nativeType(cells.get(`${sink}|${REFERENCE_CONVERTER}|${type}`))),
    ]),
  );
  const matrices = SINKS.map((sink) => {
    const rows = types.map((type) => [
      type,
      ...converters.map((converter) => summarize(cells.get(`${sink}|${converter}|${type}`))),
    ]);
    return `### ${TITLES[sink]}\n\n${markdownTable(['Type', ...converters], rows)}`;
  });
  const postgresTypes = markdownTable(
    ['Type', 'Values', 'Also compared with Debezium'],
    COLUMN_TYPES.map(({ type, values, exotic }) => [
      `\`${type}\``,
      String(values.length + exotic.length),
      String(values.length),
    ]),
  );
  const sections = {
    'native-types': nativeTypes,
    matrix: matrices.join('\n\n'),
    'postgres-types': postgresTypes,
  };
  return Object.entries(sections).reduce(
    (text, [name, section]) => replaceSection(text, name, section),
    page,
  );
}

function nativeType(cell: readonly Outcome[] = []): string {
  const first = cell.find(({ result }) => result === 'exact');
  return first === undefined ? '' : `\`${first.detail}\``;
}

function summarize(cell: readonly Outcome[] | undefined): string {
  if (cell === undefined) return '';
  if (cell.some(({ result }) => result === 'violation')) return '**altered**';
  const groups = Map.groupBy(cell, ({ result }) => result);
  return (['exact', 'converted', 'rejected'] as const)
    .filter((result) => groups.has(result))
    .map((result) => {
      const text = groups.size === 1 ? result : `${groups.get(result)!.length} ${result}`;
      return result === 'converted' ? `**${text}**` : text;
    })
    .join(', ');
}
