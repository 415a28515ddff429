// Checks the structure of the source tree for `npm run check`.
//
// Invariants:
// - A package imports only its own group and the groups below it: apps, services, core, base.
// - Only apps use both the broker and the client. Everything else on the client works with any Kafka.
// - In a package that lists its modules, a module imports only itself and the modules below it.
// - Product code never imports tests or `test-support/`.
// - There are no import cycles between files or between packages. Type-only and dynamic imports count.
// - A directory has at most MAX_FILES_PER_DIRECTORY source files, not counting tests and generated code.
import { posix } from 'node:path';
import type { Import, ImportGraph } from './import-graph.ts';
import { findPackage, GROUPS } from './packages.ts';

const MAX_FILES_PER_DIRECTORY = 25;

/** The packages that contain the broker. */
const BROKER_PACKAGES: readonly string[] = ['broker', 'storage-tools'];

/** Each package's modules, top first. A module is a directory or a file in `src/`. The last match counts. */
const modules: Record<string, readonly string[]> = {
  broker: [
    'index.ts',
    'entry-points',
    'process', // startup and shutdown, which wire everything together
    'undelete',
    'backup',
    'network',
    'monitoring', // read the state of lower modules: consumer lag and state metrics
    'api',
    'owner', // whether this node owns its history, or is a drill
    'share', // share partitions and sessions
    'coordinator',
    'peers', // broker-to-broker requests
    'partition',
    'metadata', // the controller and the metadata stores
    'security',
    'config',
    'metadata-image',
    'storage',
    'instrumentation', // the logger and the counters, which higher modules call
    'resources', // memory budgets and cooperative scheduling
  ],
  cdc: [
    'index.ts',
    'verify', // the commands that inspect a source without running it
    'sink', // a replica reads the boundaries in the source's offsets
    'source',
    'database', // connections, which the source and the sinks share
  ],
  client: [
    'index.ts',
    'entry-points',
    'queue',
    'service',
    'record-lines',
    'kafka.ts',
    'outbox',
    'exactly-once',
    'share',
    'admin',
    'consumer',
    'producer',
    'cluster',
    'connection',
    'diagnostics',
    'record.ts',
    'topic.ts',
    'serde',
    'errors',
  ],
  connect: [
    'index.ts',
    'entry-points',
    'process',
    'rest',
    'worker',
    'lifecycle', // opens, verifies and closes one connector
    'erasure',
    'plan',
    'connectors',
    'archive',
    'exports',
    'stores',
    'sink',
    'source',
    'runtime', // what the tasks of sinks and sources share
    'transforms',
    'converters',
    'toolkit', // what connectors are built from
    'api',
    'config',
  ],
  mirror: [
    'mirror-service.ts',
    'mirror-metrics.ts',
    'join.ts',
    'move.ts',
    'operations',
    'running-mirror.ts',
    'files',
    'follow',
    'copy',
    'compare',
    'site',
    'admin.ts',
    'finding.ts',
  ],
  server: [
    'index.ts',
    'broker-process.ts', // the programs of the child processes
    'connect-process.ts',
    'console-process.ts',
    'start-server.ts',
    'check-server.ts',
    'server-plan.ts',
    'secure',
    'http', // the listener, which mounts the three services below
    'console',
    'connect',
    'registry',
    'processes', // brokers in child processes
    'check-server-options.ts',
    'serve-flags.ts',
    'server-options.ts',
    'memory-plan.ts',
    'brokers', // brokers in this process
    'supervisor',
    'program-path.ts',
    'version.ts',
    'wiring', // shared with @moldau/testing
  ],
  sql: [
    'index.ts',
    'result-format.ts',
    'process',
    'engine',
    'sql-text.ts',
    'tables',
    'columns',
    'tables/table.ts', // the interface of all tables
    'source',
    'query-error.ts',
    'query.ts',
  ],
  streams: [
    'index.ts',
    'admin.ts',
    'application.ts',
    'test-driver.ts',
    'runtime',
    'config.ts',
    'dsl',
    'task',
    'operators',
    'time',
    'topology',
    'state',
    'api',
    'arguments.ts',
    'streams-error.ts',
  ],
};

const isTestCode = (file: string): boolean => file.endsWith('.test.ts') || file.includes('/test-support/');

/** Returns every import in a package's `src/` that violates a layering rule, as `file: reason`. */
export function findLayerViolations(graph: ImportGraph): string[] {
  const violations: string[] = [];
  for (const [file, imports] of graph) {
    const name = findOwner(file);
    if (name === undefined) continue;
    for (const imported of imports) {
      const violation = checkImport(name, file, imported);
      if (violation !== undefined) violations.push(`${file}: ${violation}`);
    }
  }
  return violations;
}

/** Returns the name of the package whose `src/` contains the file. */
function findOwner(file: string): string | undefined {
  return /^packages\/[^/]+\/([^/]+)\/src\//.exec(file)?.[1];
}

const findGroup = (name: string): string => findPackage(name).split('/')[1]!;

function checkPackageImport(name: string, imported: string): string | undefined {
  const order: readonly string[] = GROUPS;
  const from = findGroup(name);
  const to = findGroup(imported);
  if (order.indexOf(to) < order.indexOf(from))
    return `package ${name} (${from}) may not import ${imported} from the higher group ${to}`;
  if (
    from === 'apps' ||
    to === 'base' ||
    BROKER_PACKAGES.includes(name) === BROKER_PACKAGES.includes(imported)
  )
    return undefined;
  return `package ${name} may not import ${imported}: only apps use both the broker and the client`;
}

function checkImport(name: string, file: string, { specifier, target }: Import): string | undefined {
  // A test may start a broker or any service.
  if (isTestCode(file)) return undefined;
  if (isTestCode(target ?? specifier)) return `product code may not import test code: ${specifier}`;
  if (specifier.startsWith('@moldau/')) return checkPackageImport(name, specifier.split('/')[1]!);
  const source = `${findPackage(name)}/src/`;
  // A browser build replaces the compression code, so that directory is exempt.
  if (name === 'protocol' && specifier.startsWith('node:') && !file.startsWith(`${source}compression/`))
    return `${specifier}: the protocol package must run in a browser (only compression/ may use node:)`;
  if (target === undefined) return undefined;
  if (!target.startsWith(source)) return `${specifier} is outside the package's src/ directory`;
  const order = modules[name];
  if (order === undefined) return undefined;
  const from = findModule(order, file.slice(source.length));
  const to = findModule(order, target.slice(source.length));
  if (from === undefined || to === undefined)
    return `${from === undefined ? file : target} is in no known module; add its module to tools/layers.ts`;
  return order.indexOf(to) >= order.indexOf(from)
    ? undefined
    : `module ${from} may not import the higher module ${to}: ${specifier}`;
}

function findModule(order: readonly string[], path: string): string | undefined {
  return order.findLast((module) => path === module || path.startsWith(`${module}/`));
}

/** Returns the cycles between files and between packages, as `a -> b -> a`. Empty only if there is none. */
export function findImportCycles(graph: ImportGraph): string[] {
  const packageGraph = new Map<string, Import[]>();
  for (const [file, imports] of graph) {
    const name = findOwner(file);
    if (name === undefined || isTestCode(file)) continue;
    const others = imports
      .map(({ specifier, target }) => ({ specifier, target: findOwner(target ?? '') }))
      .filter(({ target }) => target !== undefined && target !== name);
    packageGraph.set(name, [...(packageGraph.get(name) ?? []), ...others]);
  }
  return [...findCycles(graph), ...findCycles(packageGraph)];
}

function findCycles(graph: ImportGraph): string[] {
  const cycles = new Set<string>();
  const finished = new Set<string>();
  const path: string[] = [];
  const visit = (file: string): void => {
    if (finished.has(file)) return;
    const start = path.indexOf(file);
    if (start >= 0) {
      cycles.add([...path.slice(start), file].join(' -> '));
      return;
    }
    path.push(file);
    for (const { target } of graph.get(file) ?? []) if (target !== undefined) visit(target);
    path.pop();
    finished.add(file);
  };
  for (const file of graph.keys()) visit(file);
  return [...cycles];
}

/** Returns a message for each directory that has too many source files. */
export function findOversizedDirectories(files: Iterable<string>): string[] {
  const sources = [...files].filter((file) => !file.endsWith('.test.ts') && !file.includes('/generated/'));
  return [...Map.groupBy(sources, (file) => posix.dirname(file))]
    .filter(([, { length }]) => length > MAX_FILES_PER_DIRECTORY)
    .map(
      ([directory, { length }]) =>
        `${directory} has ${length} source files (limit ${MAX_FILES_PER_DIRECTORY}); merge or group them`,
    );
}
