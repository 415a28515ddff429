// Parses a config value and formats it for clients, with Kafka's rules and error messages.
//
// A definition gives its valid values in the notation of Kafka's documentation, so that definitions can be
// plain data:
//
//     [1,...]                     a number, at least 1
//     [0,...,1]                   from 0 to 1
//     [1,...,9] or -1             from 1 to 9, or -1
//     [a, b]                      one of these strings (for a LIST, each item)
//     (case insensitive) [a, b]   one of these strings, ignoring case
//     non-empty string, non-empty list, non-null string
//     [partitionId]:[brokerId],[partitionId]:[brokerId],...   throttled replicas, or *
//     [latest, earliest, by_duration:PnDTnHnMn.nS]            the offset reset policy of a share group
//
// Invariants:
// - Parsing never throws. Any text gives a value or an error.
// - The formatted text of a value parses to the same value.
import assert from 'node:assert/strict';
import type { ConfigDefinition, ConfigType, ConfigValue } from './config-definition.ts';

const validators = new Map<string, Validator>();

const RANGE = /^\[(-?[\d.]+),\.\.\.(?:,(-?[\d.]+))?\]( or -1)?$/;
const CHOICE = /^(\(case insensitive\) )?\[([^[\]:]+)\]$/;

const DURATION = /^by_duration:\+?P(?!$)(\d+D)?(T(?=\d)(\d+H)?(\d+M)?(\d+(\.\d{1,9})?S)?)?$/i;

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
    return { error: invalidValueMessage(name, text, parsed.error) };
  }
  if (type === 'LIST' && (parsed.value as string[]).includes('')) {
    return { error: `Configuration '${name}' values must not be empty.` };
  }
  if (definition.valid !== undefined) {
    const violation = getValidator(definition.valid)(parsed.value, name);
    if (violation !== undefined) {
      return { error: invalidValueMessage(name, violation.displayValue ?? parsed.text, violation.error) };
    }
  }
  return parsed;
}

/** Parses `text`. Returns undefined if `text` is null, undefined or invalid. */
export function parseIfValid(
  definition: ConfigDefinition,
  text: string | null | undefined,
): ParsedConfigValue | undefined {
  if (text === undefined || text === null) return undefined;
  const parsed = parseConfigValue(definition, text);
  return 'error' in parsed ? undefined : parsed;
}

function invalidValueMessage(name: string, displayValue: string, error: string): string {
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
      return number === undefined ? notANumber(type) : { value: number, text: formatDouble(number) };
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

/**
 * Formats a double as Java does: always with a decimal point, and in scientific notation if its magnitude is
 * outside the range 10^-3 to 10^7.
 */
function formatDouble(number: number): string {
  const magnitude = Math.abs(number);
  if (!Number.isFinite(number)) {
    return String(number);
  }
  if (magnitude !== 0 && (magnitude < 1e-3 || magnitude >= 1e7)) {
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

/**
 * Checks a value. Returns undefined if it is valid. Otherwise `error` is the text that follows "Invalid value
 * X for configuration Y: ", and `displayValue`, if set, is shown as X.
 */
type Validator = (
  value: ConfigValue,
  name: string,
) => { readonly displayValue?: string; readonly error: string } | undefined;

/** Returns the validator for a notation. */
function getValidator(notation: string): Validator {
  let validator = validators.get(notation);
  if (validator === undefined) {
    validator = parseNotation(notation);
    validators.set(notation, validator);
  }
  return validator;
}

function parseNotation(notation: string): Validator {
  const range = RANGE.exec(notation);
  if (range !== null) {
    return range[3] === undefined
      ? inRange(range[1] as string, range[2])
      : inRangeOrMinusOne(range[1] as string, range[2] as string);
  }
  const choice = CHOICE.exec(notation);
  if (choice !== null) {
    return oneOf((choice[2] as string).split(', '), choice[1] !== undefined);
  }
  if (notation === 'non-empty string') {
    return (value) => (value === '' ? { error: 'String must be non-empty' } : undefined);
  }
  if (notation.startsWith('[partitionId]')) {
    return throttledReplicas(notation);
  }
  if (notation.startsWith('[latest, earliest, by_duration')) {
    return shareOffsetReset;
  }
  assert(
    notation === 'non-null string' || notation === 'non-empty list',
    `unknown notation of valid values: ${notation}`,
  );
  // Neither notation needs a check. A parsed string is never null. Kafka accepts an empty list despite
  // "non-empty list", except for the configs that its KRaft quorum needs.
  return () => undefined;
}

function inRange(min: string, max: string | undefined): Validator {
  const [lowest, highest] = [Number(min), max === undefined ? Number.POSITIVE_INFINITY : Number(max)];
  return (value) => {
    const number = value as number;
    if (number < lowest) {
      return { error: `Value must be at least ${min}` };
    }
    return number > highest ? { error: `Value must be no more than ${max}` } : undefined;
  };
}

function inRangeOrMinusOne(min: string, max: string): Validator {
  const within = inRange(min, max);
  return (value, name) =>
    value !== -1 && within(value, name) !== undefined
      ? { error: `Value must be between ${min} and ${max} or equal to -1` }
      : undefined;
}

function oneOf(choices: readonly string[], ignoreCase: boolean): Validator {
  const fold = (text: string): string => (ignoreCase ? text.toUpperCase() : text);
  const allowed = new Set(choices.map(fold));
  const error = `String must be one of${ignoreCase ? ' (case insensitive)' : ''}: ${choices.join(', ')}`;
  return (value) => {
    const items = Array.isArray(value) ? (value as string[]) : [value as string];
    const invalidItem = items.find((item) => !allowed.has(fold(item)));
    return invalidItem === undefined ? undefined : { displayValue: invalidItem, error };
  };
}

function throttledReplicas(notation: string): Validator {
  return (value, name) => {
    const items = value as string[];
    if (items.length === 0 || items.join(',') === '*' || items.every((item) => /^\d+:\d+$/.test(item))) {
      return undefined;
    }
    return {
      displayValue: `[${items.join(', ')}]`,
      error: `${name} must be the literal '*' or a list of replicas in the following format: ${notation}`,
    };
  };
}

function shareOffsetReset(value: ConfigValue, name: string): ReturnType<Validator> {
  const text = value as string;
  if (text === 'latest' || text === 'earliest' || DURATION.test(text)) {
    return undefined;
  }
  return {
    error: `Invalid value \`${text}\` for configuration ${name}. The value must be either 'earliest', 'latest' or of the format 'by_duration:<PnDTnHnMn.nS>'.`,
  };
}
