// Resolves the placeholders of the values that a plan shows, such as partitions and topic configs, before the
// file is validated. Connector configs and passwords are resolved later, and a schema is taken as it is.
//
// Invariant: a file from a pull request cannot make a plan print a secret. Only variables are read, and only
// if their names and values do not look like one.

import { findPlaceholders, SECRET_NAME } from '@moldau/primitives/config';
import { isOmitted, type ProjectDirectory } from './project-directory.ts';
import { type Path, type Problem, ProjectError, type ProjectInput } from './project.ts';

const KINDS: Readonly<Record<string, ProjectInput['kind']>> = {
  topics: 'topic',
  queues: 'queue',
  schemas: 'schema',
  connectors: 'connector',
  services: 'service',
};
/** A number with an optional unit, or short words such as `compact,delete` and `lz4`. */
const VISIBLE_VALUE = /^(?:-?[\d.]{1,20} ?[A-Za-z]{0,3}|[A-Za-z_,-]{0,24}|lz4)$/;
/** No valid file is deeper, and an alias can make a cycle. */
const MAX_DEPTH = 8;

/** Returns a copy of the content with the values, and appends to `problems`. */
export function resolveVisiblePlaceholders(
  content: unknown,
  directory: ProjectDirectory,
  problems: Problem[],
  path: Path = [],
): unknown {
  if (path.length > MAX_DEPTH) return content;
  const visit = (value: unknown, key: PropertyKey): unknown =>
    resolveVisiblePlaceholders(value, directory, problems, [...path, key]);
  if (Array.isArray(content)) return content.map(visit).filter((item) => item !== undefined);
  if (typeof content === 'object' && content !== null)
    return Object.fromEntries(
      Object.entries(content)
        .map(([key, value]) => [key, visit(value, key)])
        .filter(([, value]) => value !== undefined),
    );
  if (typeof content !== 'string' || !content.includes('${') || !isVisible(path)) return content;
  try {
    return resolveValue(content, directory, path);
  } catch (error) {
    if (!(error instanceof ProjectError)) throw error;
    problems.push(...error.problems.map((message) => ({ path, message })));
    return undefined;
  }
}

function isVisible([section, , field, ...rest]: Path): boolean {
  if (section === 'connectors') return field === 'absent';
  if (section === 'services') return field !== 'password';
  if (section === 'schemas') return field === 'compatibility';
  return field !== 'schema' || rest[0] === 'compatibility';
}

/** @throws ProjectError */
function resolveValue(text: string, directory: ProjectDirectory, [section, name, ...keys]: Path): unknown {
  const reject = (reason: string): never => {
    throw new ProjectError([`a plan shows this value, so ${reason}`]);
  };
  for (const placeholder of findPlaceholders(text)) {
    const [, variable] = /^\$\{env::?([^:}]+)/.exec(placeholder) ?? [];
    if (variable === undefined) reject('its placeholders must be variables, as in ${env:NAME}');
    else if (SECRET_NAME.test(variable))
      reject(`it cannot come from ${variable}, which is named like a secret`);
  }
  const reader = { kind: KINDS[String(section)] ?? 'project', name: String(name), key: keys.join('.') };
  const value = directory.resolveVisible(text, reader, (resolved) => {
    if (!VISIBLE_VALUE.test(resolved))
      reject('its variable must hold a number, a duration, a size or a word');
  });
  if (isOmitted(text, value)) return undefined;
  if (value === 'true' || value === 'false') return value === 'true';
  return String(Number(value)) === value ? Number(value) : value;
}
