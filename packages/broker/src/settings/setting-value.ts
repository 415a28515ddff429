// Parses a config value and formats it for clients, with Kafka's rules and error messages.
//
// Invariants:
// - Parsing never throws. Any text gives a value or an error.
// - The formatted text of a value parses to the same value.
import assert from 'node:assert/strict';
import { getValidator } from './valid-values.ts';
import type { ConfigDefinition, ConfigType, ConfigValue } from './setting.ts';

export interface ParsedConfigValue {
  readonly value: ConfigValue;
  /**
   * The value as Kafka formats it: trimmed, with lower-case booleans, no leading zeros and no duplicate list
   * items.
   */
  readonly text: string;
}

/** Returns the parsed value, or the complete error message. */
export function parseConfigValue(
  definition: ConfigDefinition,
  text: string,
): ParsedConfigValue | { readonly error: string } {
  const { name, type } = definition;
  const trimmed = trim(text);
  const parsed = parseType(type, trimmed);
  if ('error' in parsed) {
    return { error: invalid(name, text, parsed.error) };
  }
  if (type === 'LIST' && (parsed.value as string[]).includes('')) {
    return { error: `Configuration '${name}' values must not be empty.` };
  }
  if (definition.valid !== undefined) {
    const violation = getValidator(definition.valid)(parsed.value, name);
    if (violation !== undefined) {
      return { error: invalid(name, violation.displayValue ?? parsed.text, violation.error) };
    }
  }
  return parsed;
}

function invalid(name: string, displayValue: string, error: string): string {
  return `Invalid value ${displayValue} for configuration ${name}: ${error}`;
}

function parseType(type: ConfigType, trimmed: string): ParsedConfigValue | { readonly error: string } {
  switch (type) {
    case 'BOOLEAN': {
      const lower = trimmed.toLowerCase();
      return lower === 'true' || lower === 'false'
        ? { value: lower === 'true', text: lower }
        : { error: 'Expected value to be either true or false' };
    }
    case 'SHORT':
      return parseInteger(trimmed, 16n) ?? notANumber(type);
    case 'INT':
      return parseInteger(trimmed, 32n) ?? notANumber(type);
    case 'LONG':
      return parseInteger(trimmed, 64n) ?? notANumber(type);
    case 'DOUBLE': {
      const number = parseDouble(trimmed);
      return number === undefined ? notANumber(type) : { value: number, text: doubleText(number) };
    }
    case 'LIST': {
      const items = trimmed === '' ? [] : [...new Set(trimmed.split(/\s*,\s*/))];
      return { value: items, text: items.join(',') };
    }
    case 'STRING':
    case 'CLASS':
    case 'PASSWORD':
      return { value: trimmed, text: trimmed };
    default:
      return assert.fail(`unknown type ${String(type satisfies never)}`);
  }
}

function notANumber(type: ConfigType): { readonly error: string } {
  return { error: `Not a number of type ${type}` };
}

function parseInteger(text: string, bits: bigint): ParsedConfigValue | undefined {
  if (!/^[+-]?\d{1,40}$/.test(text)) {
    return undefined;
  }
  const integer = BigInt(text.startsWith('+') ? text.slice(1) : text);
  if (BigInt.asIntN(Number(bits), integer) !== integer) {
    return undefined;
  }
  const value = Math.max(Number.MIN_SAFE_INTEGER, Math.min(Number.MAX_SAFE_INTEGER, Number(integer)));
  return { value, text: String(integer) };
}

function parseDouble(text: string): number | undefined {
  if (/^[+-]?(NaN|Infinity)$/.test(text)) {
    return Number(text.replace(/^\+/, '').replace('-NaN', 'NaN'));
  }
  return /^[+-]?(\d+\.?\d*|\.\d+)(e[+-]?\d+)?[df]?$/i.test(text)
    ? Number(text.replace(/[df]$/i, ''))
    : undefined;
}

/** Formats a double as Java does: always with a fraction, and with an exponent outside 10^-3 to 10^7. */
function doubleText(number: number): string {
  const size = Math.abs(number);
  if (!Number.isFinite(number)) {
    return String(number);
  }
  if (size !== 0 && (size < 1e-3 || size >= 1e7)) {
    const [digits, exponent] = number.toExponential().split('e') as [string, string];
    return `${digits.includes('.') ? digits : `${digits}.0`}E${exponent.replace('+', '')}`;
  }
  const plain = Object.is(number, -0) ? '-0' : String(number);
  return plain.includes('.') ? plain : `${plain}.0`;
}

/** Like Java's String.trim(), removes only characters up to U+0020. */
function trim(text: string): string {
  let [start, end] = [0, text.length];
  while (start < end && text.charCodeAt(start) <= 0x20) start += 1;
  while (end > start && text.charCodeAt(end - 1) <= 0x20) end -= 1;
  return text.slice(start, end);
}
