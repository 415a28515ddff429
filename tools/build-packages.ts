// `npm run build:packages [-- DIR]`: builds the published packages, as plain JavaScript with types.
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
// The CLI and the server have only ES modules, directly in dist/. The CLI's package also exports the client,
// from a copy in client/. DIR defaults to .cache/packages, and its contents are replaced. Inside the
// repository, everything runs from source without a build.
//
// Invariants:
// - A published package makes npm install no other package of Moldau, because those peers are optional.
// - Test-only code is never included.
import { spawnSync } from 'node:child_process';
import {
  chmodSync,
  copyFileSync,
  cpSync,
  mkdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { readStarter, STARTER_FILE } from '../packages/apps/cli/src/init/starter.ts';
import { toNpmVersion } from '../packages/apps/cli/src/init/npm-version.ts';
import { buildWeb } from '../packages/apps/console/gen/build-web.ts';
import { bundlePackage, writeCommonJs } from './bundle-package.ts';
import { collectTypes } from './collect-types.ts';
import {
  allowPatchUpdates,
  collectLicenses,
  findCloudLibraries,
  findDuckDbPackages,
  findPackageDirectories,
  findThirdPartyDependencies,
} from './third-party.ts';
import { toNpmPage } from './release/published-pages.ts';
import { runNpm } from './run-npm.ts';
import { findPackage, toNpmName } from './packages.ts';

const root = dirname(dirname(fileURLToPath(import.meta.url)));

const DESCRIPTIONS = {
  client: 'The Kafka client for Node.js: producer, consumer, admin and transactions, without native code',
  kafkajs: 'The KafkaJS API on top of @moldau/client',
  testing: 'A real in-memory broker for tests, with a controllable clock and fault injection',
  testcontainers: 'A Testcontainers module that runs a Kafka-compatible Moldau broker',
  otel: 'OpenTelemetry for @moldau/client',
  registry: 'Avro, Protobuf and JSON Schema serdes for @moldau/client, and a schema registry client',
  streams: 'Stream processing with the semantics of Kafka Streams: windows, joins and exactly-once state',
  connect:
    'Connectors between Kafka topics and files, search engines and HDFS, compatible with Kafka ' +
    'Connect configs',
  cdc: 'PostgreSQL connectors for @moldau/connect: change data capture in the format of Debezium, and sinks',
  server: 'An embeddable Kafka-compatible server, with a schema registry, connectors and a web console',
  cli: 'The moldau CLI: a Kafka-compatible broker and tools for any Kafka cluster',
} as const;

type Published = keyof typeof DESCRIPTIONS;

/** The published packages. The other directories in `packages` are bundled into these. */
export const PUBLISHED = Object.keys(DESCRIPTIONS) as readonly Published[];

/** The packages whose objects each package receives. They must have its version. */
const PEERS: Partial<Record<Published, readonly Published[]>> = {
  testing: ['client'],
  otel: ['client'],
  registry: ['client'],
  streams: ['client'],
  connect: ['client'],
  cdc: ['client', 'connect'],
};

/**
 * The third-party packages of which a package must use the application's copy. OpenTelemetry's API silently
 * ignores an SDK that an older copy has registered. Version 1.3 added the metrics.
 */
const THIRD_PARTY_PEERS: Partial<Record<Published, Readonly<Record<string, string>>>> = {
  otel: { '@opentelemetry/api': '^1.3.0' },
};

/** In each built package, lists the directories of the bundled third-party packages. It is not packed. */
export const BUNDLED_PACKAGES_FILE = 'bundled-packages.json';

/** The entry points of `import ... from 'moldau'`, in the CLI's package. */
export const CLIENT_OF_CLI = {
  types: './client/types/client/index.d.ts',
  module: './client/modules/index.js',
  default: './client/index.js',
} as const;

/** Where a CLI that is not from a registry has the tarballs for `moldau init`, relative to its package. */
export const TARBALL_DIRECTORY = 'packages';

const SHEBANG = '#!/usr/bin/env node\n';

interface PackageJson {
  readonly name: string;
  readonly version: string;
  readonly license: string;
  /** `node` has the form `>=MAJOR` or `>=MAJOR.MINOR`. */
  readonly engines: { readonly node: string };
}

/**
 * Builds each package into `target`/NAME.
 * @param names if it has the CLI, the client must precede it
 * @param commit recorded as `gitHead` in each package.json, where `moldau --version` reads it
 */
export async function buildPackages(
  target: string,
  names: readonly Published[] = PUBLISHED,
  commit?: string,
): Promise<readonly Published[]> {
  rmSync(target, { recursive: true, force: true });
  const emitted = join(target, '.types');
  mkdirSync(emitted, { recursive: true });
  const repositoryUrl = readRepositoryUrl();
  const libraries = names.filter((name) => name !== 'cli');
  if (libraries.length > 0) emitTypes(emitted);
  for (const name of names) {
    const directory = join(target, name);
    const source = join(root, findPackage(name));
    const manifest = JSON.parse(readFileSync(join(source, 'package.json'), 'utf8')) as PackageJson;
    const fields =
      name === 'cli'
        ? await buildCli(directory, join(target, 'client'))
        : await (name === 'server' ? buildServer : buildLibrary)(name, manifest, emitted, directory);
    const { name: fullName, version, license, engines } = manifest;
    const common = {
      name: fullName,
      version: toNpmVersion(name, version),
      description: DESCRIPTIONS[name],
      license,
      homepage: repositoryUrl,
      repository: { type: 'git', url: `git+${repositoryUrl}.git`, directory: findPackage(name) },
      engines,
      gitHead: commit,
      ...declarePeers(name, version),
    };
    writeFileSync(
      join(directory, 'package.json'),
      json({ ...common, ...fields, files: ['dist', 'client', '*.txt', '*.schema.json'] }),
    );
    copyFileSync(join(root, 'LICENSE'), join(directory, 'LICENSE'));
    const readme = `${findPackage(name)}/README.md`;
    const page = toNpmPage(readme, readFileSync(join(root, readme), 'utf8'), repositoryUrl, version);
    writeFileSync(join(directory, 'README.md'), page);
  }
  rmSync(emitted, { recursive: true });
  return names;
}

const json = (value: unknown): string => `${JSON.stringify(value, undefined, 2)}\n`;

/** npm accepts provenance only from the repository that a package names. */
function readRepositoryUrl(): string {
  const { repository } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as {
    repository: string;
  };
  return `https://github.com/${repository.replace('github:', '')}`;
}

function declarePeers(name: Published, version: string): object {
  const peers = PEERS[name]?.map(toNpmName);
  return {
    peerDependencies: peers && {
      ...Object.fromEntries(peers.map((peer) => [peer, version])),
      ...THIRD_PARTY_PEERS[name],
    },
    peerDependenciesMeta: peers && Object.fromEntries(peers.map((peer) => [peer, { optional: true }])),
  };
}

/**
 * Makes `moldau init` of the CLI in `target` copy tarballs, instead of referring to a registry.
 * @param tarballDirectory absolute, or relative to the installed CLI
 */
export function setTarballDirectory(target: string, tarballDirectory: string): void {
  const file = join(target, 'cli', 'package.json');
  writeFileSync(file, json({ ...(JSON.parse(readFileSync(file, 'utf8')) as object), tarballDirectory }));
}

/**
 * Emits the declarations of all packages in one run. They import each other's sources, and tsc emits only for
 * included files.
 */
function emitTypes(emitted: string): void {
  const config = join(emitted, 'tsconfig.json');
  const packages = join(root, 'packages');
  const tsconfig = {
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
    include: [join(packages, '*', '*', 'src')],
    exclude: ['*/cli', '*/console', '*/storage-tools', '**/*.test.ts'].map((pattern) =>
      join(packages, pattern),
    ),
  };
  writeFileSync(config, JSON.stringify(tsconfig));
  const tsc = join(root, 'node_modules', 'typescript', 'bin', 'tsc');
  const { status, stdout } = spawnSync(process.execPath, [tsc, '--singleThreaded', '-p', config], {
    cwd: root,
    encoding: 'utf8',
  });
  if (status !== 0) throw new Error(`the packages do not compile:\n${stdout}`);
}

/** Builds a library and returns the fields for its package.json. */
async function buildLibrary(
  name: Published,
  manifest: PackageJson,
  emitted: string,
  directory: string,
): Promise<object> {
  const dist = join(directory, 'dist');
  const modules = join(dist, 'modules');
  // The dependencies in the registry's package.json are those of its server, which only the CLI and
  // @moldau/testing include. @moldau/streams bundles devalue, which has no CommonJS build, and leaves
  // compression to the application's client.
  const { direct, optional } =
    name === 'registry' || name === 'streams'
      ? { direct: {}, optional: {} }
      : findThirdPartyDependencies(root, name);
  const external = Object.keys({ ...direct, ...optional });
  const inputs = await bundlePackage(root, name, 'index', modules, external);
  writeFileSync(join(modules, 'package.json'), json({ type: 'module' }));
  const entry = writeCommonJs(modules, join(dist, 'commonjs'));
  writeFileSync(join(dist, 'index.js'), `'use strict';\n${nodeVersionCheck(manifest)}${entry}`);
  // A user's bundle may run on another machine, so it needs the version check too.
  importVersionCheck(modules, manifest);
  collectTypes(emitted, name, join(dist, 'types'), Object.keys(direct));
  writeLicenses(directory, inputs);
  const types = `./dist/types/${name}/index.d.ts`;
  const own = Object.entries(direct).filter(([other]) => THIRD_PARTY_PEERS[name]?.[other] === undefined);
  return {
    type: 'commonjs',
    main: './dist/index.js',
    types,
    exports: {
      '.': { types, module: './dist/modules/index.js', default: './dist/index.js' },
      './package.json': './package.json',
    },
    dependencies: allowPatchUpdates(Object.fromEntries(own)),
    optionalDependencies: allowPatchUpdates(optional),
  };
}

/** @param inputs the source files bundled into the package */
function writeLicenses(directory: string, inputs: readonly string[]): void {
  // `files` in package.json excludes this list. `npm run release` reads it for the SBOM.
  writeFileSync(join(directory, BUNDLED_PACKAGES_FILE), json(findPackageDirectories(inputs)));
  const licenses = collectLicenses(root, inputs);
  if (licenses !== '') writeFileSync(join(directory, 'LICENSES-OF-OTHERS.txt'), licenses);
}

/** The check is a separate module, because imports run before the importing file. */
function importVersionCheck(modules: string, manifest: PackageJson): void {
  writeFileSync(join(modules, 'node-version.js'), nodeVersionCheck(manifest));
  const index = join(modules, 'index.js');
  writeFileSync(index, `import './node-version.js';\n${readFileSync(index, 'utf8')}`);
}

/** Returns code that checks the Node.js version. It runs on any version, before anything else loads. */
function nodeVersionCheck({ name, engines }: PackageJson): string {
  const [, olderMajor = '0', olderMinor = '0', minimum] =
    /^(?:\^(\d+)\.(\d+) \|\| )?>=(\d+)$/.exec(engines.node) ?? [];
  if (minimum === undefined) throw new Error(`${name}: engines.node must look like >=24 or ^22.15 || >=24`);
  return `const [major, minor] = process.versions.node.split('.').map(Number);
if (major < ${minimum} && !(major === ${olderMajor} && minor >= ${olderMinor}))
  throw new Error(
    '${name} needs Node.js ${engines.node}; this is ' + process.versions.node + ' (' + process.execPath + ').',
  );
`;
}

/**
 * Every broker loads the first three at startup, and their many small files would take longer than Moldau's
 * own code. The server uses only a small part of Amazon's libraries, and nothing of devalue.
 */
const BUNDLED_INTO_SERVER: ReadonlySet<string> = new Set([
  'commander',
  'pino',
  're2js',
  '@aws-sdk/credential-provider-node',
  '@smithy/core',
  '@smithy/signature-v4',
  'devalue',
  'saxes',
]);

/**
 * Builds the CLI and returns the fields for its package.json.
 * @param client the directory of the built client
 */
async function buildCli(directory: string, client: string): Promise<object> {
  const fields = await bundleWithServer('cli', 'main', directory);
  const file = join(directory, 'dist', 'main.js');
  const code = readFileSync(file, 'utf8');
  writeFileSync(file, code.startsWith('#!') ? code : SHEBANG + code);
  chmodSync(file, 0o755);
  writeFileSync(join(directory, 'dist', STARTER_FILE), json(readStarter(root)));
  copyFileSync(join(root, 'packages/apps/cli/moldau.schema.json'), join(directory, 'moldau.schema.json'));
  cpSync(join(client, 'dist'), join(directory, 'client'), { recursive: true });
  writeFileSync(join(directory, 'client', 'package.json'), json({ type: 'commonjs' }));
  return {
    ...fields,
    main: CLIENT_OF_CLI.default,
    types: CLIENT_OF_CLI.types,
    exports: { '.': CLIENT_OF_CLI, './package.json': './package.json' },
    bin: { moldau: './dist/main.js' },
  };
}

/** Builds the server and returns the fields for its package.json. */
async function buildServer(
  name: string,
  manifest: PackageJson,
  emitted: string,
  directory: string,
): Promise<object> {
  const dist = join(directory, 'dist');
  const fields = await bundleWithServer(name, 'index', directory);
  importVersionCheck(dist, manifest);
  collectTypes(emitted, name, join(dist, 'types'), []);
  const types = `./dist/types/${name}/index.d.ts`;
  return {
    ...fields,
    exports: { '.': { types, default: './dist/index.js' }, './package.json': './package.json' },
  };
}

/** Bundles a package that contains the server, with its child processes and the console's page. */
async function bundleWithServer(name: string, entry: string, directory: string): Promise<object> {
  const dist = join(directory, 'dist');
  const webInputs = await buildWeb(join(dist, 'console-web'));
  const { dependencies, optional } = findServerDependencies(name, webInputs);
  const peers = { ...findDuckDbPackages(root), ...findCloudLibraries(root), kerberos: '*' };
  const external = Object.keys({ ...dependencies, ...optional, ...peers });
  writeLicenses(directory, [...(await bundlePackage(root, name, entry, dist, external)), ...webInputs]);
  return {
    type: 'module',
    dependencies: allowPatchUpdates(dependencies),
    optionalDependencies: allowPatchUpdates(optional),
    // An exact version would conflict with a project's own DuckDB. The first query checks the version.
    peerDependencies: Object.fromEntries(Object.keys(peers).map((name) => [name, '*'])),
    peerDependenciesMeta: Object.fromEntries(Object.keys(peers).map((name) => [name, { optional: true }])),
  };
}

/**
 * Returns the pinned versions of what npm must install for a package that contains the server.
 * @param webInputs the source files of the console's page, whose libraries are bundled
 */
export function findServerDependencies(
  name: string,
  webInputs: readonly string[],
): Record<'dependencies' | 'optional', Readonly<Record<string, string>>> {
  const { direct, inherited, optional } = findThirdPartyDependencies(root, name);
  const browserLibraries = findPackageDirectories(webInputs);
  const external = Object.entries({ ...direct, ...inherited }).filter(
    ([name]) => !BUNDLED_INTO_SERVER.has(name) && !browserLibraries.includes(`node_modules/${name}`),
  );
  return { dependencies: Object.fromEntries(external), optional };
}

/** Packs each DIR/NAME into DIR/NAME.tgz and returns the paths. */
export function packPackages(target: string, names: readonly string[]): readonly string[] {
  const stdout = runNpm(target, ['pack', '--loglevel=error', ...names.map((name) => `./${name}`)]);
  // Drop the version from npm's file names, so that the documentation can refer to them.
  const packed = stdout.trim().split(/\s+/);
  return names.map((name, index) => {
    const tarball = join(target, `${name}.tgz`);
    renameSync(join(target, packed[index]!), tarball);
    return tarball;
  });
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const [directory] = parseArgs({ allowPositionals: true }).positionals;
  const target = resolve(directory ?? join(root, '.cache', 'packages'));
  await buildPackages(target);
  setTarballDirectory(target, target);
  for (const tarball of packPackages(target, PUBLISHED)) process.stdout.write(`${tarball}\n`);
}
