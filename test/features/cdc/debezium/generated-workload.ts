// Generates tables and changes from a seed. It avoids the values that Debezium is known to alter, which the
// fidelity cases cover.
import { SeededRandom } from '@moldau/runtime/simulated';
import { COLUMN_TYPES, type ColumnType, PREREQUISITES, quote } from '../column-types.ts';

/** The types whose arrays Debezium can stream. */
const ARRAY_TYPES =
  /^(?:bool|int[248]|float[48]|numeric|text|varchar|uuid|jsonb?|date|timestamp|inet|bytea)(?:\(.*)?$/;
const DEFAULTS: Readonly<Record<string, string>> = {
  int4: '5',
  int8: '-5',
  bool: 'true',
  text: "'it''s'",
  'numeric(10,2)': '1.5',
  timestamptz: 'now()',
  timestamp: 'now()',
  uuid: 'gen_random_uuid()',
  mood: "'ok'",
};
const KEY_TYPES: Readonly<Record<string, (id: number) => string>> = {
  int4: String,
  int8: (id) => `${id} + 9007199254740992`,
  text: (id) => `'키 ${id}'`,
  uuid: (id) => `md5('${id}')::uuid`,
  numeric: (id) => `${id}.50`,
  date: (id) => `date '2026-01-01' + ${id}`,
};
const TYPES = COLUMN_TYPES.filter(({ values }) => values.length > 0);

export interface Workload {
  /** Creates the tables and their first rows. */
  readonly setup: string;
  /** One transaction each. */
  readonly changes: readonly string[];
}

interface Column extends ColumnType {
  readonly name: string;
  readonly isArray: boolean;
  readonly isRequired: boolean;
}

export function generateWorkload(seed: number, tableCount: number, changeCount: number): Workload {
  const random = new SeededRandom(seed);
  const pick = <T>(items: readonly T[]): T => items[random.integer(items.length)]!;
  let counter = 0;
  const newColumn = (mayBeRequired: boolean): Column => {
    const type = pick(TYPES);
    const isArray = ARRAY_TYPES.test(type.type) && random.integer(4) === 0;
    const isRequired = mayBeRequired && !isArray && type.type in DEFAULTS && random.integer(2) === 0;
    return { ...type, name: `"${pick(['c', 'Größe ', 'a-b'])}${++counter}"`, isArray, isRequired };
  };
  const define = ({ name, type, isArray, isRequired }: Column): string =>
    `${name} ${type}${isArray ? '[]' : ''}${isRequired ? ` not null${random.integer(2) === 0 ? '' : ` default ${DEFAULTS[type]}`}` : ''}`;
  const valueOf = ({ type, values, isArray, isRequired }: Column): string => {
    if (!isRequired && random.integer(6) === 0) return 'null';
    if (!isArray) return `${quote(pick(values))}::${type}`;
    const finite = values.filter((value) => !value.endsWith('infinity'));
    return `array[${Array.from({ length: random.integer(3) }, () => (random.integer(5) === 0 ? 'null' : quote(pick(finite)))).join()}]::${type}[]`;
  };
  const tables = Array.from({ length: tableCount }, (_, index) => {
    const keys = Array.from({ length: 1 + random.integer(2) }, (__, at) => ({
      name: `k${at}`,
      type: pick(Object.keys(KEY_TYPES)),
    }));
    const columns = Array.from({ length: 2 + random.integer(12) }, () => newColumn(true));
    const name = `"${pick(['t', 'Tablé', 't t'])}${index}"`;
    const key = (id: number): string => `(${keys.map(({ type }) => KEY_TYPES[type]!(id)).join()})`;
    const ids: number[] = [];
    const keyNames = keys.map((each) => each.name);
    const where = (id: number): string => `where (${keyNames.join()}) = ${key(id)}`;
    const insert = (): string => {
      ids.push(++counter);
      return `insert into ${name} values (${key(counter).slice(1, -1)}, ${columns.map(valueOf).join()})`;
    };
    const takeId = (): number => ids.splice(random.integer(ids.length || 1), 1)[0] ?? 0;
    const create = `create table ${name} (${keys.map((each) => `${each.name} ${each.type}`).join()}, ${columns.map(define).join()}, primary key (${keyNames.toReversed().join()}));
      alter table ${name} replica identity ${pick(['default', 'full'])}`;
    const update = (): string => {
      const column = pick(columns);
      return `update ${name} set ${column.name} = ${valueOf(column)} ${where(pick([0, ...ids]))}`;
    };
    const move = (): string => {
      const from = takeId();
      ids.push(++counter);
      return `update ${name} set (${keyNames.join()}) = row${key(counter)} ${where(from)}`;
    };
    const addColumn = (): string => {
      columns.push(newColumn(false));
      return `alter table ${name} add ${define(columns.at(-1)!)}`;
    };
    const rare = (): string =>
      pick([
        addColumn,
        addColumn,
        () => `truncate ${name}`,
        () => `select pg_logical_emit_message(true, 'note', 'é')`,
      ])();
    return {
      create,
      insert,
      change: () =>
        pick([
          insert,
          insert,
          insert,
          update,
          update,
          move,
          () => `delete from ${name} ${where(takeId())}`,
          rare,
        ])(),
    };
  });
  const setup = tables.flatMap(({ create, insert }) => [
    create,
    ...Array.from({ length: random.integer(4) }, insert),
  ]);
  const changes = Array.from({ length: changeCount }, () =>
    Array.from({ length: 1 + random.integer(3) }, () => pick(tables).change()),
  ).flatMap((statements) =>
    statements.some((each) => each.startsWith('alter')) ? statements : statements.join(';'),
  );
  return { setup: `${PREREQUISITES} ${setup.join(';\n')}`, changes };
}
