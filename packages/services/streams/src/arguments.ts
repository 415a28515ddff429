// Validates the arguments of the public API, for callers without TypeScript.

import { describeInvalidOption, type OptionRules } from '@moldau/primitives';
import { StreamsError } from './streams-error.ts';

/** @throws StreamsError INVALID_ARGUMENT for missing options, an unknown one or an invalid duration */
export function checkOptions<T>(method: string, options: T, rules: NoInfer<OptionRules<T>>): void {
  // Each method that can do without options has a default for the parameter.
  const problem = describeInvalidOption(method, (options ?? null) as T, rules);
  if (problem !== undefined) throw invalidArgument(problem);
}

export function checkInteger(name: string, value: unknown, min: number): number {
  if (Number.isSafeInteger(value) && (value as number) >= min) return value as number;
  throw invalidArgument(`\`${name}\` must be an integer of at least ${min}, got ${String(value)}.`);
}

export function checkFunction(name: string, value: unknown): void {
  if (typeof value !== 'function') throw invalidArgument(`${name} must be a function, got ${typeof value}.`);
}

/** A name has no period, so that the topics of two applications never have the same name. */
export function checkName(name: unknown): string {
  if (typeof name === 'string' && /^[\w-]{1,100}$/.test(name)) return name;
  throw invalidArgument(
    `\`name\` must have 1 to 100 letters, digits, hyphens or underscores, got ${JSON.stringify(name)}.`,
  );
}

export function checkTopic(method: string, topic: unknown): void {
  const { name, key, value } = (topic ?? {}) as { name?: unknown; key?: unknown; value?: unknown };
  if (typeof name !== 'string' || typeof key !== 'object' || typeof value !== 'object')
    throw invalidArgument(
      `${method} needs a typed topic, such as topic('clicks', { key: string(), value: json() }).`,
    );
}

export function invalidArgument(message: string): StreamsError {
  return new StreamsError('INVALID_ARGUMENT', message);
}
