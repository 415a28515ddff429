// The layering check: every import goes downwards. Packages and, inside the broker, modules (folders) are listed here in one
// place; an import that is not allowed by this table fails `npm run check` with the file and the reason.
import { globSync, readFileSync } from 'node:fs';
import { dirname, join, relative, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';

const root = dirname(dirname(fileURLToPath(import.meta.url)));

/** What each package may import. */
const packages: Record<string, readonly string[]> = {
  protocol: [],
  runtime: [],
  primitives: [],
  broker: ['primitives', 'protocol', 'runtime'],
  client: ['protocol', 'runtime'],
  testing: ['broker', 'protocol', 'runtime'],
  kafkajs: ['client', 'protocol', 'runtime'],
  otel: ['client'],
  connect: ['client', 'primitives', 'runtime'],
  cli: ['broker', 'client', 'connect', 'primitives', 'protocol', 'runtime', 'testing'],
};

/** What its tests may import besides: a real broker in memory, and a database for them. */
const packagesInTests: Record<string, readonly string[]> = { connect: ['testing', 'broker'] };

/** The broker's modules, top first: a module may import those below it in this list, and itself. */
const brokerModules = [
  'dump', // and `repair`, `migrate`, `adopt`: tools beside the broker that know all of its files
  'status', // of a cluster
  'recovery', // of a cluster: takeover and verify
  'repair',
  'migrate',
  'adopt',
  'broker', // broker.ts and the other files at the top: they put everything together
  'server',
  'handlers',
  'share', // share groups: who works on which records
  'coordinator',
  'peers', // requests from broker to broker
  'partition',
  'metadata',
  'security',
  'settings',
  'image', // the metadata as data: everyone reads it, the settings too
  'log',
  'database', // PostgreSQL, for the cluster engine
  'time', // the clocks that deletion may trust
  'telemetry',
  'fairness', // how the event loop and the memory are shared between clients
];

/** The client's modules, top first, by the same rule. `client` are the files at its top, but for those named here. */
const clientModules = [
  'client',
  'exactly-once',
  'share',
  'admin',
  'consumer',
  'producer',
  'cluster',
  'connection',
  'diagnostics',
  'group-position',
  'record',
  'topic',
  'serde',
  'errors',
];

/** Who may import node: modules beside the runtime: protocol only where it compresses (a browser build replaces those). */
const noNodeImports = ['protocol'];

function importsOf(text: string): string[] {
  const found = text.matchAll(/^\s*(?:import|export)\s(?:[^'";]*?from\s*)?['"]([^'"]+)['"]/gm);
  const dynamic = text.matchAll(/\bimport\(\s*['"]([^'"]+)['"]/g);
  return [...found, ...dynamic].map((match) => match[1] ?? '');
}

/** The packages that have layers inside, and how the module of a file is named. */
const layered: Record<string, { modules: readonly string[]; moduleOf: (path: string) => string }> = {
  broker: {
    modules: brokerModules,
    moduleOf: (path) => folderOf(path) ?? 'broker',
  },
  client: {
    modules: clientModules,
    moduleOf: (path) =>
      folderOf(path) ?? (clientModules.includes(path.slice(0, -3)) ? path.slice(0, -3) : 'client'),
  },
};

function folderOf(path: string): string | undefined {
  const slash = path.indexOf('/');
  return slash < 0 ? undefined : path.slice(0, slash);
}

/** Every import that breaks a rule, as `file: why`. */
export function layerProblems(): string[] {
  const problems: string[] = [];
  for (const file of globSync('packages/*/src/**/*.ts', { cwd: root })) {
    const [, name = '', , ...rest] = file.split('/');
    const inPackage = rest.join('/');
    const isTest = /(?:\.test|-fixture)\.ts$/.test(file) || inPackage.startsWith('testing/');
    for (const specifier of importsOf(readFileSync(join(root, file), 'utf8'))) {
      const problem = checkImport(name, inPackage, specifier, isTest);
      if (problem !== undefined) problems.push(`${file}: ${problem}`);
    }
  }
  return problems;
}

function checkImport(
  name: string,
  inPackage: string,
  specifier: string,
  isTest: boolean,
): string | undefined {
  if (specifier.startsWith('@moldau/')) {
    const target = specifier.split('/')[1] ?? '';
    const allowed = [...(packages[name] ?? []), ...(isTest ? (packagesInTests[name] ?? []) : [])];
    if (target !== name && !allowed.includes(target))
      return `package ${name} may not import ${specifier} (allowed: ${allowed.join(', ') || 'nothing'})`;
    return undefined;
  }
  if (specifier.startsWith('node:')) {
    const allowed = isTest || !noNodeImports.includes(name) || inPackage.startsWith('compression/');
    return allowed
      ? undefined
      : `${specifier}: the protocol package must run in a browser (only compression/ may use node:)`;
  }
  if (!specifier.startsWith('.')) return undefined;
  const source = join(root, 'packages', name, 'src');
  const target = relative(source, resolve(dirname(join(source, inPackage)), specifier));
  if (target.startsWith('..')) return isTest ? undefined : `${specifier} reaches outside the package`;
  const layers = layered[name];
  if (layers === undefined || isTest) return undefined;
  const { modules, moduleOf } = layers;
  const from = modules.indexOf(moduleOf(inPackage));
  const to = modules.indexOf(moduleOf(target));
  if (from < 0 || to < 0)
    return `module ${moduleOf(from < 0 ? inPackage : target)} is not in the list of tools/layers.ts`;
  return to >= from ? undefined : `module ${moduleOf(inPackage)} may not import upwards: ${specifier}`;
}
