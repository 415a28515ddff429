// Subject names and contexts. A context is a separate namespace of subjects and schema ids.
//
//   orders-value          a subject in the default context, which is named "."
//   :.eu:orders-value     a subject in the context ".eu"
//   :.eu:                 the context ".eu" itself, as the scope of a config or a mode
//   (empty)               the default context itself
//
// Invariant: the state uses only these forms. `qualify` converts other spellings, such as ":.:orders-value".

import { RegistryError } from './registry-error.ts';

export const DEFAULT_CONTEXT = '.';
/** Holds no subjects. Its config and mode are the defaults of all contexts. */
export const GLOBAL_CONTEXT = '.__GLOBAL';
/** Leaves room for a topic name of 249 characters and a record name. */
const MAX_SUBJECT_LENGTH = 1024;

/** Returns the context that `subject` names, if any, and the rest of the subject. */
export function splitSubject(subject: string): { context: string | undefined; name: string } {
  if (!subject.startsWith(':.')) return { context: undefined, name: subject };
  const end = subject.indexOf(':', 2);
  return end < 0
    ? { context: subject.slice(1), name: '' }
    : { context: subject.slice(1, end), name: subject.slice(end + 1) };
}

export const contextOf = (subject: string): string => splitSubject(subject).context ?? DEFAULT_CONTEXT;

/**
 * Returns the standard form of a subject. A subject that names no context is placed in `context`.
 *
 * The result is its own standard form. A subject is qualified again when its record is read, and it must
 * still be the subject that was authorized.
 */
export function qualify(subject: string, context: string = DEFAULT_CONTEXT): string {
  let start = 0;
  while (subject.startsWith(':.::.', start)) start += ':.:'.length;
  const { context: actual = context, name } = splitSubject(subject.slice(start));
  return actual === DEFAULT_CONTEXT ? name : `:${actual}:${name}`;
}

/** True if `scope` stands for a whole context, and false if it is a subject. */
export const isContextScope = (scope: string): boolean => splitSubject(scope).name === '';

/** Converts the spellings `eu`, `.eu` and `:.eu:` to `.eu`. */
export function toContext(text: string): string {
  const name = text.replace(/^:/, '').replace(/:$/, '');
  return name.startsWith('.') ? name : `.${name}`;
}

/** Returns the scopes whose config and mode apply to `scope`, most specific first. */
export function scopeChain(scope: string): string[] {
  return [...new Set([scope, qualify('', contextOf(scope)), qualify('', GLOBAL_CONTEXT)])];
}

/** @throws RegistryError unless a config or a mode can be stored for `scope` */
export function checkScope(scope: string): void {
  const { context = DEFAULT_CONTEXT, name } = splitSubject(scope);
  if (scope.length > MAX_SUBJECT_LENGTH)
    throw invalid(`${scope.slice(0, 40)}...`, `it has more than ${MAX_SUBJECT_LENGTH} characters`);
  if (/\p{Cc}/u.test(scope) || !scope.isWellFormed()) throw invalid(scope, 'it contains a control character');
  if (!/^[\w.-]+$/.test(context))
    throw invalid(scope, 'a context name can contain only letters, digits, ".", "_" and "-"');
  if (name.startsWith(':.') || name.startsWith(':*:')) throw invalid(scope, 'it must name a single context');
  if (name === '__GLOBAL' || name === '__EMPTY') throw invalid(scope, 'the name is reserved');
  if (context === GLOBAL_CONTEXT && name !== '') throw invalid(scope, 'the global context has no subjects');
}

/** @throws RegistryError unless a schema can be registered under `subject` */
export function checkSubject(subject: string): void {
  checkScope(subject);
  if (isContextScope(subject)) throw invalid(subject, 'the name is empty');
}

const invalid = (subject: string, reason: string): RegistryError =>
  new RegistryError('INVALID_SUBJECT', `The subject ${JSON.stringify(subject)} is invalid: ${reason}.`);
