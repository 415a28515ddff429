// Computes the text of the files that `moldau init` writes. The functions here do no I/O.

import { usageFailure } from '../command/command-failure.ts';
import { DEV_PATHS, PROJECT_FILE } from '../dev/dev-directory.ts';
import type { Starter, STARTER_PACKAGES } from './starter.ts';

type Entries = Readonly<Record<string, string>>;

/** The value of each package in a package.json, such as a version or a `file:` path. */
export interface Specifiers extends Readonly<Record<(typeof STARTER_PACKAGES)[number], string>> {
  /** An optional dependency that has the Node.js for the project's scripts. */
  readonly node?: Entries;
  /** The engine of `moldau sql`. Linked packages use that of their checkout. */
  readonly duckDb?: string | undefined;
}

export interface ExtendedManifest {
  readonly text: string;
  /** The names of the new scripts and dependencies. */
  readonly added: readonly string[];
  /** The name of the script that runs `moldau dev`. */
  readonly devScript: string;
  /** What to install instead of KafkaJS, if the project depends on that. */
  readonly kafkajs: string | undefined;
}

const IGNORED = ['node_modules/', '.env', '.moldau/', '.moldau-state/'];
const SCHEMA_COMMENT = '# yaml-language-server: $schema=node_modules/moldau/moldau.schema.json';
/** Node.js 22 runs TypeScript without the flag only since 22.18. */
const NODE = 'node --experimental-strip-types';
/** Linked packages are TypeScript sources, which compile only with the checkout's strictness. */
const COMPILER_OPTIONS = {
  target: 'es2025',
  lib: ['es2025', 'esnext.disposable'],
  module: 'nodenext',
  types: ['node'],
  strict: true,
  noUncheckedIndexedAccess: true,
  exactOptionalPropertyTypes: true,
  noEmit: true,
  allowImportingTsExtensions: true,
  erasableSyntaxOnly: true,
  verbatimModuleSyntax: true,
  skipLibCheck: true,
};
const DEPENDENCY_FIELDS = ['dependencies', 'devDependencies', 'optionalDependencies', 'peerDependencies'];

/** Returns the text of each file of a new project, by its name. */
export function createProjectFiles(starter: Starter, directoryName: string, specifiers: Specifiers): Entries {
  const manifest = {
    name: toProjectName(directoryName),
    private: true,
    type: 'module',
    scripts: {
      dev: 'moldau dev',
      start: `${NODE} --watch --env-file=${DEV_PATHS.services}/app.env main.ts`,
      // Without the pattern, Node.js 24.0 finds no TypeScript test, and succeeds.
      test: `${NODE} --test "**/*.test.ts"`,
    },
    dependencies: {
      '@moldau/client': specifiers.client,
      '@moldau/registry': specifiers.registry,
      '@moldau/streams': specifiers.streams,
    },
    devDependencies: {
      '@duckdb/node-api': specifiers.duckDb,
      '@moldau/testing': specifiers.testing,
      '@types/node': starter.nodeTypes,
      moldau: specifiers.cli,
    },
    optionalDependencies: specifiers.node,
  };
  return {
    ...starter.files,
    ...selectProjectFile(starter, directoryName),
    'package.json': toJson(manifest),
    'tsconfig.json': toJson({ compilerOptions: COMPILER_OPTIONS }),
  };
}

/** Returns the text of moldau.yaml and of the schema that it refers to, by their names. */
export function selectProjectFile({ files }: Starter, directoryName: string): Entries {
  // The quotes keep a name such as 2027 from becoming a number.
  const header = `${SCHEMA_COMMENT}\nname: '${toProjectName(directoryName)}'`;
  return {
    [PROJECT_FILE]: files[PROJECT_FILE]!.replace('name: starter', () => header),
    'click.schema.json': files['click.schema.json']!,
  };
}

/**
 * Adds the missing scripts and dependencies to a package.json. Keeps its indentation and its line endings.
 * @throws CommandFailure if the text is not a JSON object
 */
export function extendManifest(original: string, specifiers: Specifiers): ExtendedManifest {
  const manifest = parseManifest(original, 'package.json') as Record<string, Entries | undefined>;
  const added: string[] = [];
  const addScript = (name: string, command: string): string => {
    const scripts = manifest['scripts'] ?? {};
    const existing = Object.keys(scripts).find((script) => scripts[script] === command);
    if (existing !== undefined || name in scripts) return existing ?? name;
    manifest['scripts'] = { ...scripts, [name]: command };
    added.push(name);
    return name;
  };
  const addDependency = (field: string, name: string, specifier: string): void => {
    if (DEPENDENCY_FIELDS.some((each) => manifest[each]?.[name] !== undefined)) return;
    const entries = Object.entries({ ...manifest[field], [name]: specifier });
    manifest[field] = Object.fromEntries(entries.toSorted(([a], [b]) => a.localeCompare(b, 'en')));
    added.push(name);
  };
  const devScript = addScript('moldau:dev', 'moldau dev');
  addScript('moldau:apply', 'moldau apply');
  addDependency('dependencies', '@moldau/client', specifiers.client);
  addDependency('devDependencies', '@moldau/testing', specifiers.testing);
  addDependency('devDependencies', 'moldau', specifiers.cli);
  const text = toJson(manifest, /^[ \t]+(?=")/m.exec(original)?.[0]);
  return {
    text: original.includes('\r\n') ? text.replaceAll('\n', '\r\n') : text,
    added,
    devScript,
    kafkajs: suggestKafkaJs(manifest['dependencies']?.['kafkajs'], specifiers.kafkajs),
  };
}

/** The package keeps the name `kafkajs`, so that no import changes, and NestJS finds it. */
function suggestKafkaJs(current: string | undefined, specifier: string): string | undefined {
  if (current === undefined || current.includes('moldau')) return undefined;
  return `kafkajs@${specifier.startsWith('file:') ? '' : 'npm:@moldau/kafkajs@'}${specifier}`;
}

/**
 * @param file the name of the package.json in the error
 * @throws CommandFailure if the text is not a JSON object
 */
export function parseManifest(text: string, file: string): object {
  try {
    const manifest: unknown = JSON.parse(text.replace(/^\uFEFF/, ''));
    if (typeof manifest === 'object' && manifest !== null && !Array.isArray(manifest)) return manifest;
    throw new TypeError('it is not an object');
  } catch (error) {
    throw usageFailure(
      `${file} is invalid: ${(error as Error).message}`,
      'Fix it, and run this command again.',
    );
  }
}

/** Returns the text to append to a .gitignore. */
export function extendGitignore(original: string): string {
  const withoutSlashes = (pattern: string): string => pattern.trim().replaceAll(/^\/|\/$/g, '');
  const present = new Set(original.split('\n').map(withoutSlashes));
  const lines = IGNORED.filter((pattern) => !present.has(withoutSlashes(pattern)));
  if (lines.length === 0) return '';
  return `${original === '' || original.endsWith('\n') ? '' : '\n'}${lines.join('\n')}\n`;
}

function toProjectName(directoryName: string): string {
  return (
    directoryName
      .toLowerCase()
      .match(/[a-z0-9]+/g)
      ?.join('-') ?? 'app'
  );
}

function toJson(value: object, indentation = '  '): string {
  return `${JSON.stringify(value, undefined, indentation)}\n`;
}
