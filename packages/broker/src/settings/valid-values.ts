// Builds validators from the "valid values" notation of Kafka's documentation, so that the definitions can be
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
// The messages are Kafka's, because tools and tests match on them.
import assert from 'node:assert/strict';
import type { ConfigValue } from './setting.ts';

/**
 * Returns the text that follows "Invalid value X for configuration Y: ", or undefined if the value is valid.
 */
export type Validator = (
  value: ConfigValue,
  name: string,
) => { readonly displayValue?: string; readonly error: string } | undefined;

const validators = new Map<string, Validator>();

/** Returns the validator for a notation. */
export function getValidator(notation: string): Validator {
  let validator = validators.get(notation);
  if (validator === undefined) {
    validator = parseNotation(notation);
    validators.set(notation, validator);
  }
  return validator;
}

const RANGE = /^\[(-?[\d.]+),\.\.\.(?:,(-?[\d.]+))?\]( or -1)?$/;
const CHOICE = /^(\(case insensitive\) )?\[([^[\]:]+)\]$/;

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
  // A parsed string is never null. Kafka also accepts an empty list here, unless the quorum needs the config.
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

const DURATION = /^by_duration:\+?P(?!$)(\d+D)?(T(?=\d)(\d+H)?(\d+M)?(\d+(\.\d{1,9})?S)?)?$/i;

function shareOffsetReset(value: ConfigValue, name: string): ReturnType<Validator> {
  const text = value as string;
  if (text === 'latest' || text === 'earliest' || DURATION.test(text)) {
    return undefined;
  }
  return {
    error: `Invalid value \`${text}\` for configuration ${name}. The value must be either 'earliest', 'latest' or of the format 'by_duration:<PnDTnHnMn.nS>'.`,
  };
}
