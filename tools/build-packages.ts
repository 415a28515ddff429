// `npm run build:packages [-- DIR]`: builds the published packages, as plain JavaScript with types for
// Node.js 24.
//
//   DIR/client.tgz                       the installable package, with its internal dependencies bundled
//   DIR/client/                          the same, unpacked:
//     package.json, README.md, LICENSE
//     LICENSES-OF-OTHERS.txt             licenses of bundled third-party code, if any
//     dist/index.js                      checks the Node.js version, then loads:
//       commonjs/*.js                    one copy of the code for both `require` and `import`
//     dist/modules/*.js                  ES modules for bundlers, which cannot tree-shake CommonJS
//     dist/types/PACKAGE/*.d.ts          see collect-types.ts
//
// The CLI has only ES modules, directly in dist/. DIR defaults to .cache/packages, and its contents are
// replaced. Inside the repository, everything runs from source without a build.
//
// Invariants:
// - A published package does not depend on any other @moldau package.
// - Test-only code is never included.
import { spawnSync } from 'node:child_process';
import {
  chmodSync,
  copyFileSync,
  existsSync,
  mkdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { bundlePackage, writeCommonJs } from './bundle-package.ts';
import { collectTypes } from './collect-types.ts';
import { licencesOf } from './licences-of-others.ts';
import { dependenciesOfOthers } from './package-dependencies.ts';

const root = dirname(dirname(fileURLToPath(import.meta.url)));

const DESCRIPTIONS = {
  client: 'The Kafka client for Node.js: producer, consumer, admin and transactions, without native code',
  kafkajs: 'The KafkaJS API on top of @moldau/client',
  testing: 'A real in-memory broker for tests, with a controllable clock and fault injection',
  otel: 'OpenTelemetry for @moldau/client',
  connect: 'Connectors between Kafka topics and files, search engines and HDFS, compatible with Kafka ' + 'Connect configs',
  cli: 'The moldau CLI: a Kafka-compatible broker and tools for any Kafka cluster',
} as const;

type Published = keyof typeof DESCRIPTIONS;

/** The published packages. The other directories in `packages` are bundled into these. */
export const PUBLISHED = Object.keys(DESCRIPTIONS) as readonly Published[];

const NODE_NEEDED = 24;
const SHEBANG = '#!/usr/bin/env node\n';

interface PackageJson {
  readonly name: string;
  readonly version: string;
  readonly license: string;
  readonly engines: object;
}

/** Builds each package into `target`/NAME. */
export async function buildPackages(
  target: string,
  wanted: readonly Published[] = PUBLISHED,
): Promise<readonly Published[]> {
  rmSync(target, { recursive: true, force: true });
  const emitted = join(target, '.types');
  mkdirSync(emitted, { recursive: true });
  const libraries = wanted.filter((name) => name !== 'cli');
  if (libraries.length > 0) emitTypes(emitted);
  for (const name of wanted) {
    const folder = join(target, name);
    const source = join(root, 'packages', name);
    const described = JSON.parse(readFileSync(join(source, 'package.json'), 'utf8')) as PackageJson;
    const fields =
      name === 'cli' ? await commandIn(folder) : await libraryIn(name, described, emitted, folder);
    const { name: fullName, version, license, engines } = described;
    const common = { name: fullName, version, description: DESCRIPTIONS[name], license, engines };
    writeFileSync(join(folder, 'package.json'), json({ ...common, ...fields, files: ['dist', '*.txt'] }));
    copyFileSync(join(root, 'LICENSE'), join(folder, 'LICENSE'));
    if (existsSync(join(source, 'README.md')))
      copyFileSync(join(source, 'README.md'), join(folder, 'README.md'));
  }
  rmSync(emitted, { recursive: true });
  return wanted;
}

const json = (value: unknown): string => `${JSON.stringify(value, undefined, 2)}\n`;

/**
 * Emits the declarations of all packages in one run. They import each other's sources, and tsc emits only for
 * included files.
 */
function emitTypes(emitted: string): void {
  const config = join(emitted, 'tsconfig.json');
  const packages = join(root, 'packages');
  const settings = {
    extends: join(root, 'tsconfig.json'),
    compilerOptions: {
      noEmit: false,
      // `npm run check` does the type checking, which would take most of the time here.
      noCheck: true,
      declaration: true,
      emitDeclarationOnly: true,
      stripInternal: true,
      rootDir: packages,
      outDir: emitted,
      tsBuildInfoFile: join(emitted, 'types.tsbuildinfo'),
      typeRoots: [join(root, 'node_modules', '@types')],
    },
    include: [join(packages, '*', 'src')],
    exclude: ['cli', '*/src/testing', '**/*.test.ts'].map((pattern) => join(packages, pattern)),
  };
  writeFileSync(config, JSON.stringify(settings));
  const tsc = join(root, 'node_modules', '.bin', process.platform === 'win32' ? 'tsc.cmd' : 'tsc');
  const { status, stdout } = spawnSync(tsc, ['-p', config], { cwd: root, encoding: 'utf8' });
  if (status !== 0) throw new Error(`the packages do not compile:\n${stdout}`);
}

/** Builds a library and returns the fields for its package.json. */
async function libraryIn(
  name: string,
  described: PackageJson,
  emitted: string,
  folder: string,
): Promise<object> {
  const dist = join(folder, 'dist');
  const modules = join(dist, 'modules');
  const { own, optional } = dependenciesOfOthers(root, name);
  const outside = Object.keys({ ...own, ...optional });
  const inputs = await bundlePackage(root, name, ['index'], modules, outside);
  writeFileSync(join(modules, 'package.json'), json({ type: 'module' }));
  writeCommonJs(modules, join(dist, 'commonjs'));
  const look = lookAtNode(described.name);
  writeFileSync(
    join(dist, 'index.js'),
    `'use strict';\n${look}module.exports = require('./commonjs/index.js');\n`,
  );
  // A user's bundle may run on another machine, so it needs the version check too. The check is a separate
  // module, because imports run before the importing file.
  writeFileSync(join(modules, 'node-version.js'), look);
  const index = join(modules, 'index.js');
  writeFileSync(index, `import './node-version.js';\n${readFileSync(index, 'utf8')}`);
  collectTypes(emitted, name, join(dist, 'types'), Object.keys(own));
  writeLicences(folder, inputs);
  const types = `./dist/types/${name}/index.d.ts`;
  return {
    main: './dist/index.js',
    types,
    exports: {
      '.': { types, module: './dist/modules/index.js', default: './dist/index.js' },
      './package.json': './package.json',
    },
    dependencies: own,
    optionalDependencies: optional,
  };
}

/** @param inputs the source files bundled into the package */
function writeLicences(folder: string, inputs: readonly string[]): void {
  const licences = licencesOf(root, inputs);
  if (licences !== '') writeFileSync(join(folder, 'LICENSES-OF-OTHERS.txt'), licences);
}

/** Returns code that checks the Node.js version. It runs on any version, before anything else loads. */
function lookAtNode(name: string): string {
  return `if (Number.parseInt(process.versions.node, 10) < ${NODE_NEEDED})
  throw new Error(
    '${name} needs Node.js ${NODE_NEEDED} or newer; this is ' + process.versions.node + ' (' + process.execPath + ').',
  );
`;
}

/**
 * Third-party packages that every broker loads at startup. They are bundled, because loading their many small
 * files would take longer than Moldau's own code.
 */
const PUT_INTO_COMMAND: ReadonlySet<string> = new Set(['commander', 'pino', 're2js']);

/** Builds the CLI and returns the fields for its package.json. */
async function commandIn(folder: string): Promise<object> {
  const dist = join(folder, 'dist');
  const { own, inherited, optional } = dependenciesOfOthers(root, 'cli');
  const dependencies = Object.fromEntries(
    Object.entries({ ...own, ...inherited }).filter(([name]) => !PUT_INTO_COMMAND.has(name)),
  );
  const outside = Object.keys({ ...dependencies, ...optional });
  writeLicences(folder, await bundlePackage(root, 'cli', ['main'], dist, outside));
  const file = join(dist, 'main.js');
  const code = readFileSync(file, 'utf8');
  writeFileSync(file, code.startsWith('#!') ? code : SHEBANG + code);
  chmodSync(file, 0o755);
  return {
    type: 'module',
    exports: { './package.json': './package.json' },
    bin: { moldau: './dist/main.js' },
    dependencies,
    optionalDependencies: optional,
  };
}

/** Packs each DIR/NAME into DIR/NAME.tgz and returns the paths. */
export function packPackages(target: string, names: readonly string[]): readonly string[] {
  const windows = process.platform === 'win32';
  const args = ['pack', '--silent', ...names.map((name) => `./${name}`)];
  const { status, stdout, stderr } = spawnSync(windows ? 'npm.cmd' : 'npm', args, {
    cwd: target,
    encoding: 'utf8',
    shell: windows,
  });
  if (status !== 0) throw new Error(`npm pack failed: ${stderr}`);
  // Drop the version from npm's file names, so that the documentation can refer to them.
  const packed = stdout.trim().split(/\s+/);
  return names.map((name, index) => {
    const tarball = join(target, `${name}.tgz`);
    renameSync(join(target, packed[index]!), tarball);
    return tarball;
  });
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const [folder] = parseArgs({ allowPositionals: true }).positionals;
  const target = resolve(folder ?? join(root, '.cache', 'packages'));
  for (const tarball of packPackages(target, await buildPackages(target)))
    process.stdout.write(`${tarball}\n`);
}
