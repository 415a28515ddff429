// The table function through which DuckDB reads one use of a table.
//
// Its first column has no values. DuckDB asks for that column if it needs none, as for `count(*)`.

import assert from 'node:assert/strict';
import * as duckdb from '@duckdb/node-api';
import bindings, { type Vector } from '@duckdb/node-bindings';
import type { ColumnType, ScalarKind, ScanBounds } from '../tables/table.ts';
import { type Blocking, toFailure } from './blocking-calls.ts';
import { type EncodedVector, MAX_INLINE_BYTES, STRING_BYTES } from './encode-vector.ts';
import type { QueryHost, TableShape } from './query-host.ts';

export type Host = Blocking<Omit<QueryHost, 'restartAfter' | 'events' | 'end'>>;

export interface Scan extends TableShape {
  /** Among the tables that the host has opened. */
  readonly index: number;
  /** The name of the function. */
  readonly name: string;
  readonly hasWildcard: boolean;
  bounds: ScanBounds;
}

interface ScanState {
  readonly scanId: number;
  /** The position of each requested column in DuckDB's chunk. */
  readonly positions: readonly number[];
}

export function createScanFunction(scan: Scan, host: Host): duckdb.DuckDBTableFunction {
  const types = scan.columns.map(({ type }) => toDuckDbType(type));
  return duckdb.DuckDBTableFunction.create({
    name: scan.name,
    supportsProjectionPushdown: true,
    bindFunction(info) {
      info.addResultColumn('none', duckdb.BOOLEAN);
      for (const [index, type] of types.entries()) info.addResultColumn(scanColumnName(scan, index), type);
      info.setCardinality(Math.max(1, Math.ceil(scan.estimatedRows)), false);
    },
    initFunction(info) {
      const indexes = info.getColumnIndexes();
      const positions = [...indexes.keys()].filter((position) => indexes[position] !== 0);
      const columns = positions.map((position) => indexes[position]! - 1);
      const scanId = host.startScan(scan.index, {
        columns,
        bounds: scan.bounds,
        hasWildcard: scan.hasWildcard,
      });
      info.setInitData({ scanId, positions } satisfies ScanState);
    },
    mainFunction(info, output) {
      const { scanId, positions } = info.initData as ScanState;
      try {
        const { rowCount = 0, vectors = [] } = host.nextChunk(scanId) ?? {};
        output.rowCount = rowCount;
        for (const [i, vector] of vectors.entries())
          writeVector(bindings.data_chunk_get_vector(output.chunk, positions[i]!), vector);
      } catch (error) {
        // DuckDB would keep only the message.
        const { code, message } = toFailure(error);
        host.fail(code, message);
        info.setError(message);
      }
    },
  });
}

/** Returns the name of a column in DuckDB's plan, where it must differ from the aliases of the query. */
export function scanColumnName(scan: Scan, index: number): string {
  return `${scan.name}__${scan.columns[index]!.name}`;
}

export function toDuckDbType(type: ColumnType): duckdb.DuckDBType {
  if (type.kind === 'decimal') return duckdb.DECIMAL(type.precision, type.scale);
  if (type.kind === 'list') return duckdb.LIST(toDuckDbType(type.items));
  if (type.kind === 'map') return duckdb.MAP(toDuckDbType(type.keys), toDuckDbType(type.values));
  if (type.kind === 'struct')
    return new duckdb.DuckDBStructType(
      type.fields.map(({ name }) => name),
      type.fields.map((field) => toDuckDbType(field.type)),
    );
  if (type.kind === 'json') return new duckdb.DuckDBVarCharType('JSON');
  if (type.kind === 'text') return duckdb.VARCHAR;
  if (type.kind === 'bytes') return duckdb.BLOB;
  return duckdb[type.kind.toUpperCase() as Uppercase<Exclude<ScalarKind, 'json' | 'text' | 'bytes'>>];
}

function writeVector(vector: Vector, encoded: EncodedVector): void {
  const { validity, data, strings, items, fields = [] } = encoded;
  if (data !== undefined) {
    if (strings !== undefined) storeStrings(vector, strings, new DataView(data));
    bindings.copy_data_to_vector(vector, 0, data, 0, data.byteLength);
  }
  if (validity !== undefined) {
    bindings.vector_ensure_validity_writable(vector);
    bindings.copy_data_to_vector_validity(vector, 0, validity, 0, validity.byteLength);
  }
  if (items !== undefined && items.count > 0) {
    bindings.list_vector_reserve(vector, items.count);
    bindings.list_vector_set_size(vector, items.count);
    writeVector(bindings.list_vector_get_child(vector), items.vector);
  }
  for (const [i, field] of fields.entries()) writeVector(bindings.struct_vector_get_child(vector, i), field);
}

/** Copies all strings into the vector's memory as one value, and changes their offsets to pointers. */
function storeStrings(vector: Vector, strings: Uint8Array, entries: DataView): void {
  bindings.vector_assign_string_element_len(vector, 0, strings);
  const stored = Buffer.from(bindings.vector_get_data(vector, STRING_BYTES));
  assert.equal(stored.readUInt32LE(0), strings.length);
  const address = stored.readBigUInt64LE(8);
  for (let at = 0; at < entries.byteLength; at += STRING_BYTES) {
    if (entries.getUint32(at, true) > MAX_INLINE_BYTES)
      entries.setBigUint64(at + 8, address + entries.getBigUint64(at + 8, true), true);
  }
}
