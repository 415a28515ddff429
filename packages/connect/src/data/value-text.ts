// Single values as text, as Kafka Connect writes them: numbers as Java does, times as short as they can be, bytes as base64.

import { ExactNumber, shortestFloat32 } from './exact-number.ts';
import { DATE, type DataSchema, TIME } from './schema.ts';
import { READABLE, toPayload } from './payload.ts';

const DAY_MS = 86_400_000;

export function valueText(value: unknown, schema?: DataSchema): string {
  if (value instanceof Date) return timeText(value, schema?.name);
  if (value instanceof Uint8Array) return Buffer.from(value).toString('base64');
  if (typeof value === 'number') {
    const single = schema?.type === 'float';
    const whole = schema === undefined ? Number.isSafeInteger(value) : !single && schema.type !== 'double';
    return whole ? String(value) : javaFloat(single ? shortestFloat32(value) : value);
  }
  if (typeof value === 'string' || typeof value === 'boolean') return String(value);
  if (value instanceof ExactNumber) return value.digits;
  return JSON.stringify(toPayload(schema, value, READABLE));
}

function timeText(value: Date, kind: string | undefined): string {
  const text = value.toISOString();
  if (kind === TIME || value.getTime() < DAY_MS) return text.slice(11);
  return kind === DATE || value.getTime() % DAY_MS === 0 ? text.slice(0, 10) : text;
}

/** As Double.toString: always with a point, and with an exponent below 0.001 and from 10,000,000 on. */
function javaFloat(value: number): string {
  if (!Number.isFinite(value)) return String(value);
  if (value === 0) return Object.is(value, -0) ? '-0.0' : '0.0';
  const size = Math.abs(value);
  const scientific = size < 0.001 || size >= 10_000_000;
  const [digits = '', power] = (scientific ? value.toExponential() : String(value)).split('e');
  return `${digits.includes('.') ? digits : `${digits}.0`}${power === undefined ? '' : `E${Number(power)}`}`;
}
