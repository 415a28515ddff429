// The layering check. This file lists the packages and, for the broker and the client, their modules
// (directories) from top to bottom. An import that goes upwards fails `npm run check`.
import { globSync, readFileSync } from 'node:fs';
import { dirname, join, relative, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';

const root = dirname(dirname(fileURLToPath(import.meta.url)));

/** The packages that each package may import. */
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

/** Additional packages that tests may import, for an in-memory broker and a test database. */
const packagesInTests: Record<string, readonly string[]> = { connect: ['testing', 'broker'] };

/** The broker's modules, top first. A module may import itself and the modules below it. */
const brokerModules = [
  'dump', // like `repair`, `migrate` and `adopt`, an offline tool that may use all of the broker
  'status', // cluster status
  'recovery', // cluster takeover and verify
  'repair',
  'migrate',
  'adopt',
  'broker', // broker.ts and the other top-level files, which wire everything together
  'server',
  'handlers',
  'share', // share partitions and sessions
  'coordinator',
  'peers', // broker-to-broker requests
  'partition',
  'metadata',
  'security',
  'settings',
  'image', // the metadata image, which all higher layers read
  'log',
  'database', // PostgreSQL, for the cluster engine
  'time', // the clocks that deletion relies on
  'telemetry',
  'fairness', // cooperative scheduling and memory budgets
];

/**
 * The client's modules, top first, with the same rule. `client` stands for the top-level files that are not
 * listed separately.
 */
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

/**
 * Packages that must not import node: modules. The protocol's compression code is exempt, because a browser
 * build replaces it.
 */
const noNodeImports = ['protocol'];

function findImports(text: string): string[] {
  const found = text.matchAll(/^\s*(?:import|export)\s(?:[^'";]*?from\s*)?['"]([^'"]+)['"]/gm);
  const dynamic = text.matchAll(/\bimport\(\s*['"]([^'"]+)['"]/g);
  return [...found, ...dynamic].map((match) => match[1] ?? '');
}

/** The packages with internal layers, and how to map a file to its module. */
const layered: Record<string, { modules: readonly string[]; getModule: (path: string) => string }> = {
  broker: {
    modules: brokerModules,
    getModule: (path) => topDirectory(path) ?? 'broker',
  },
  client: {
    modules: clientModules,
    getModule: (path) =>
      topDirectory(path) ?? (clientModules.includes(path.slice(0, -3)) ? path.slice(0, -3) : 'client'),
  },
};

function topDirectory(path: string): string | undefined {
  const slash = path.indexOf('/');
  return slash < 0 ? undefined : path.slice(0, slash);
}

/** Returns every import that violates a rule, as `file: reason`. */
export function findLayerViolations(): string[] {
  const violations: string[] = [];
  for (const file of globSync('packages/*/src/**/*.ts', { cwd: root })) {
    const [, name = '', , ...rest] = file.split('/');
    const inPackage = rest.join('/');
    const isTest = /(?:\.test|-fixture)\.ts$/.test(file) || inPackage.startsWith('testing/');
    for (const specifier of findImports(readFileSync(join(root, file), 'utf8'))) {
      const violation = checkImport(name, inPackage, specifier, isTest);
      if (violation !== undefined) violations.push(`${file}: ${violation}`);
    }
  }
  return violations;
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
  const { modules, getModule } = layers;
  const from = modules.indexOf(getModule(inPackage));
  const to = modules.indexOf(getModule(target));
  if (from < 0 || to < 0)
    return `module ${getModule(from < 0 ? inPackage : target)} is not in the list of tools/layers.ts`;
  return to >= from ? undefined : `module ${getModule(inPackage)} may not import upwards: ${specifier}`;
}
