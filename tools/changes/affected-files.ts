// Finds the source files that a change can affect, so that a contributor runs only their tests.
//
// A file is affected if it imports a changed or affected file, or names it in a relative path, as a test does
// with a program or a golden file. That alone would select nearly every test for any change in the broker,
// because most packages start a test broker:
//
//   broker/src/x.ts <-- testing/src/start-broker.ts <-/- streams/src/join.test.ts
//
// Those tests use the broker only through Kafka's protocol, which the broker's own tests and suites guard.
// The search therefore leaves @moldau/testing only for a change in that package. `.ci/run` runs them all.
import { posix } from 'node:path';
import type { Import, ImportGraph } from '../import-graph.ts';

const TEST_BROKER = 'packages/apps/testing/';
/** Every test runs with these files. */
const GLOBAL_FILES =
  /^(?:package(?:-lock)?\.json|tools\/(?:run\.mjs|(?:own-imports|packages|test)\.ts|test-runner\/.*))$/;
/** These tests scan the whole repository, for example for dead links and undocumented log events. */
const REPOSITORY_TESTS = /^tools\/[^/]+\.test\.ts$/;

/**
 * Returns the changed files and those that they can affect. All paths are relative to the repository root.
 * @param read returns the text of a file in the graph
 */
export function findAffectedFiles(
  changed: readonly string[],
  graph: ImportGraph,
  read: (file: string) => string,
): Set<string> {
  const files = [...graph.keys()];
  if (changed.some((file) => GLOBAL_FILES.test(file))) return new Set([...changed, ...files]);
  const users = findUsers(graph, read);
  const changesTestBroker = changed.some((file) => file.startsWith(TEST_BROKER));
  const affected = new Set(changed.length === 0 ? [] : files.filter((file) => REPOSITORY_TESTS.test(file)));
  for (const file of changed) {
    affected.add(file);
    // A manifest, a fixture or a worker is loaded by a computed path, so any file nearby may use it.
    if (users.has(file) || file.endsWith('.test.ts') || file.endsWith('.md')) continue;
    const directory = /^(?:packages\/[^/]+\/[^/]+|test\/[^/]+\/[^/]+|examples\/[^/]+)\//.exec(file)?.[0];
    for (const other of files)
      if (directory !== undefined && other.startsWith(directory)) affected.add(other);
  }
  // The loop also visits the files that it adds.
  for (const file of affected) {
    const staysInside = file.startsWith(TEST_BROKER) && !changesTestBroker;
    for (const user of users.get(file) ?? [])
      if (!staysInside || user.startsWith(TEST_BROKER)) affected.add(user);
  }
  return affected;
}

/** Returns the files that a file imports, or names in a relative path. */
export function listUsedFiles(file: string, text: string, imports: readonly Import[]): Set<string> {
  const named = Array.from(text.matchAll(/'(\.\.?\/[^'\s]+\.\w+)'/g), ([, path]) =>
    posix.join(posix.dirname(file), path!),
  );
  return new Set([...named, ...imports.flatMap(({ target }) => target ?? [])]);
}

/** Maps each file to those that import it or name it. */
function findUsers(graph: ImportGraph, read: (file: string) => string): Map<string, string[]> {
  const users = new Map<string, string[]>();
  for (const [file, imports] of graph)
    for (const used of listUsedFiles(file, read(file), imports))
      if (users.has(used)) users.get(used)!.push(file);
      else users.set(used, [file]);
  return users;
}
