// Builds the SQL that converts the values of a result to the text of `ResultColumn.kind`.
//
// DuckDB's JavaScript values lose data (a leading U+FEFF, a field `__proto__`, daylight saving time). So do
// its JSON functions (the digits of nested decimals). Its casts to text are exact.

import type { DuckDBType } from '@duckdb/node-api';
import type { ResultColumn } from '../query.ts';
import { quoteString } from './syntax-tree.ts';

export function resultKind(type: DuckDBType): ResultColumn['kind'] {
  const name = type.toString();
  if (isNested(type) || type.alias === 'JSON' || name === 'VARIANT') return 'json';
  if (/^(?:\w+INT|U?INTEGER|BIGNUM|FLOAT|DOUBLE|DECIMAL)\b/.test(name)) return 'number';
  if (/^(?:DATE|TIMESTAMP)/.test(name)) return 'time';
  return name === 'BOOLEAN' ? 'boolean' : 'text';
}

/** Returns an expression for the text of the expression `value`. It is null if the value is null. */
export function textExpression(value: string, type: DuckDBType): string {
  const name = type.toString();
  const text = `${value}::varchar`;
  if (isNested(type)) return `if(${value} is null, null, ${nestedExpression(value, type)})`;
  if (name === 'VARIANT') return `if(${value} is null, null, ${value}::json::varchar)`;
  if (name === 'BLOB') return `base64(${value})`;
  if (isFloat(type)) {
    const finite = `regexp_replace(${text}, '\\.0$', '')`;
    return `if(isnan(${value}), 'NaN', replace(${finite}, 'inf', 'Infinity'))`;
  }
  // DuckDB omits the zero before the point if all digits of the type are after it.
  if ('scale' in type && type.scale === type.width) return `regexp_replace(${text}, '^(-?)\\.', '\\10.')`;
  // The scale of an inferred column has spare digits, which the records did not have.
  if ('scale' in type && type.width === 38 && type.scale >= 6) return `rtrim(rtrim(${text}, '0'), '.')`;
  if (name === 'TIMESTAMP WITH TIME ZONE') {
    // ISO 8601 cannot express the UTC offsets with seconds that some zones had until 1972.
    return isoExpression(`if(timezone(${value}) % 60 <> 0, timezone('UTC', ${value}) || '+00', ${text})`);
  }
  return name.startsWith('TIMESTAMP') ? isoExpression(text) : text;
}

/** Replaces the types that DuckDB would round when it writes Parquet. An overflow is an error. */
export function parquetType(typeName: string): string {
  return typeName.replaceAll(
    /"[^"]*"|'[^']*'|\b(?:(U?HUGEINT)|(INTERVAL|TIME WITH TIME ZONE))(?=[,)[]|$)/g,
    (match, integer?: string, other?: string) =>
      (integer && 'DECIMAL(38,0)') ?? (other && 'VARCHAR') ?? match,
  );
}

function isoExpression(text: string): string {
  const withMinutes = `regexp_replace(${text}, '[+-]\\d\\d$', '\\0:00')`;
  return `replace(replace(replace(${withMinutes}, '+00:00', 'Z'), ' ', 'T'), 'T(BC)T', ' (BC) ')`;
}

function nestedExpression(value: string, type: NestedType): string {
  const joinItems = (list: string, item: string): string =>
    `coalesce(list_aggr(list_transform(${list}, lambda item: ${item}), 'string_agg', ','), '')`;
  if ('keyType' in type) {
    const key = `to_json(${textExpression("item['key']", type.keyType)} || '')`;
    const entry = `concat(${key}, ':', ${jsonExpression("item['value']", type.valueType)})`;
    return `concat('{', ${joinItems(`map_entries(${value})`, entry)}, '}')`;
  }
  if ('valueType' in type)
    return `concat('[', ${joinItems(value, jsonExpression('item', type.valueType))}, ']')`;
  if ('memberTags' in type) {
    const cases = type.memberTags
      .map(quoteString)
      .map(
        (tag, i) =>
          `when ${tag} then ${jsonExpression(`union_extract(${value}, ${tag})`, type.memberTypes[i]!)}`,
      );
    return `case union_tag(${value}) ${cases.join(' ')} end`;
  }
  const parts = type.entryTypes.flatMap((field, i) => [
    quoteString((i === 0 ? '' : ',') + (type.isTuple ? '' : `${JSON.stringify(type.entryNames[i])}:`)),
    jsonExpression(`struct_extract_at(${value}, ${i + 1})`, field),
  ]);
  return `concat(${(type.isTuple ? ["'['", ...parts, "']'"] : ["'{'", ...parts, "'}'"]).join()})`;
}

function jsonExpression(value: string, type: DuckDBType): string {
  const kind = resultKind(type);
  const text = textExpression(value, type);
  const quoted = `to_json(${text})::varchar`;
  if (isFloat(type)) return `coalesce(if(isfinite(${value}), ${text}, ${quoted}), 'null')`;
  return `coalesce(${kind === 'text' || kind === 'time' ? quoted : text}, 'null')`;
}

type NestedType = Extract<
  DuckDBType,
  { valueType: unknown } | { entryTypes: unknown } | { memberTags: unknown }
>;

function isNested(type: DuckDBType): type is NestedType {
  return 'valueType' in type || 'entryTypes' in type || 'memberTags' in type;
}

function isFloat(type: DuckDBType): boolean {
  return ['FLOAT', 'DOUBLE'].includes(type.toString());
}
