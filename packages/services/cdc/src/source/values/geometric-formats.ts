// The formats of PostgreSQL's geometric types, which Debezium describes with well-known binary (WKB).
//
//     point     01 | type 1 | x y
//     lseg      01 | type 2 | count | x y ...                 also a path
//     polygon   01 | type 3 | 1 ring | count | x y ...        also a box; the ring repeats its first point

import type { DataSchema } from '@moldau/schemas/data/schema';
import { debeziumSchema, type ValueFormat } from './value-format.ts';

const WKB_POINT = 1;
const WKB_LINE_STRING = 2;
const WKB_POLYGON = 3;
const NUMBER = /-?(?:Infinity|NaN|\d+(?:\.\d+)?(?:e[+-]?\d+)?)/g;

const doubles = (...names: string[]) => names.map((field) => ({ type: 'double', field }) as const);
const SRID = { type: 'int32', optional: true, field: 'srid' } as const;
const POINT = debeziumSchema('struct', 'data.geometry.Point', {
  doc: 'Geometry (POINT)',
  fields: [...doubles('x', 'y'), { type: 'bytes', optional: true, field: 'wkb' }, SRID],
});
const LINE = debeziumSchema('struct', 'data.geometry.Line', {
  doc: 'Geometry (LINE)',
  fields: doubles('a', 'b', 'c'),
});
const CIRCLE = debeziumSchema('struct', 'data.geometry.Circle', {
  doc: 'Geometry (CIRCLE)',
  fields: [{ ...POINT, field: 'center' }, ...doubles('radius')],
});
const GEOMETRY = debeziumSchema('struct', 'data.geometry.Geometry', {
  version: 2,
  doc: 'Geometry',
  fields: [
    { type: 'bytes', field: 'wkb' },
    SRID,
    {
      type: 'map',
      keys: { type: 'string' },
      values: { type: 'string' },
      optional: true,
      field: 'extensions',
    },
  ],
});

/** The format of each type, by its name. */
export const GEOMETRIC_FORMATS: Readonly<Record<string, ValueFormat>> = {
  point: format(POINT, toPoint),
  line: format(LINE, ([a, b, c]) => ({ a, b, c })),
  circle: format(CIRCLE, (numbers) => ({ center: toPoint(numbers), radius: numbers[2] })),
  lseg: format(GEOMETRY, (numbers) => toGeometry([WKB_LINE_STRING], numbers, { type: 'lseg' })),
  path: format(GEOMETRY, (numbers, text) =>
    toGeometry([WKB_LINE_STRING], numbers, { type: 'path', closed: String(text.startsWith('(')) }),
  ),
  polygon: format(GEOMETRY, (numbers) =>
    toGeometry([WKB_POLYGON, 1], [...numbers, ...numbers.slice(0, 2)], { type: 'polygon' }),
  ),
  box: format(GEOMETRY, ([x1 = 0, y1 = 0, x2 = 0, y2 = 0]) =>
    toGeometry([WKB_POLYGON, 1], [x1, y1, x1, y2, x2, y2, x2, y1, x1, y1], { type: 'box' }),
  ),
};

function format(schema: DataSchema, build: (numbers: number[], text: string) => unknown): ValueFormat {
  const parse = (text: string): unknown => build(text.match(NUMBER)?.map(Number) ?? [], text);
  return { schema, parse, zero: parse('0 0 0 0') };
}

function toPoint([x = 0, y = 0]: readonly number[]): unknown {
  return { x, y, wkb: toWkb([WKB_POINT], [x, y]), srid: null };
}

function toGeometry(header: readonly number[], coordinates: readonly number[], extensions: object): unknown {
  return { wkb: toWkb([...header, coordinates.length / 2], coordinates), srid: null, extensions };
}

function toWkb(integers: readonly number[], coordinates: readonly number[]): Uint8Array {
  const bytes = Buffer.alloc(1 + 4 * integers.length + 8 * coordinates.length);
  let at = bytes.writeUInt8(1);
  for (const integer of integers) at = bytes.writeUInt32LE(integer, at);
  for (const coordinate of coordinates) at = bytes.writeDoubleLE(coordinate, at);
  return bytes;
}
