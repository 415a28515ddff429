// Runs every example in docs/ and the READMEs against its own broker, and compares the output with the page.
// Each runs a second time on that broker, where only numbers such as offsets may differ.
// The test includes the examples of earlier releases that today's pages no longer have.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { globSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { stripTypeScriptTypes } from 'node:module';
import { join } from 'node:path';
import { after, describe, it } from 'node:test';
import { promisify } from 'node:util';

import { startBroker } from '@moldau/testing';

import { extractReleasedDocs, RELEASED_DOCS } from '../../../harness/guides/released-docs.ts';
import { OWN_IMPORTS } from '../../../harness/serve-command.ts';
import { type Example, extractExamples } from './examples.ts';

const root = join(import.meta.dirname, '../../../..');
/** The directory is inside the repository, so that the examples can import the packages by name. */
const directory = join(root, '.cache', `docs-examples-${process.pid}`);
const run = promisify(execFile);
const RUN_TIMEOUT_MS = 300_000;
/** Some examples fail a record on purpose. Any other output on stderr fails the test. */
const EXPECTED_WARNINGS = ['handler_failed', 'record_skipped', 'record_dead_lettered'].map(
  (event) => `--disable-warning=consumer.${event}`,
);
/** The example of this page prints a plan, which is empty the second time. */
const PRINTS_A_PLAN = 'docs/guides/client/admin.md';

after(() => rmSync(directory, { recursive: true, force: true }));
mkdirSync(directory, { recursive: true });

const pages = readPages(root);
for (const commit of RELEASED_DOCS) {
  const known = new Set(pages.values().flatMap((examples) => examples.map(identify)));
  await extractReleasedDocs(commit, join(directory, commit));
  for (const [page, examples] of readPages(join(directory, commit)))
    pages.set(
      `${commit}/${page}`,
      examples.filter((example) => !known.has(identify(example))),
    );
}

const files: string[] = [];
for (const [page, examples] of pages) {
  if (examples.length === 0) continue;
  describe(page, () => {
    const programs = examples.map((example) => {
      const file = join(directory, `${page.replace('.md', '').replaceAll('/', '-')}-${example.line}.ts`);
      files.push(file);
      writeFileSync(file, example.program);
      return { ...example, file };
    });
    for (const { line, file, program, expectedOutput } of programs.filter((example) => example.run)) {
      it(`the example at line ${line} prints the documented output`, async () => {
        await using broker = await startBroker();
        const withBroker = program.replaceAll('localhost:9092', broker.brokers[0] ?? '');
        const source = withBroker.replaceAll('http://localhost:8081', broker.schemaRegistryUrl);
        // Loading the type stripper would take longer than most examples run.
        const script = `${file}.mjs`;
        writeFileSync(script, stripTypeScriptTypes(source));
        const stdout = await runScript(script);
        if (expectedOutput === undefined) return;
        assert.equal(stdout, expectedOutput);
        if (RELEASED_DOCS.some((commit) => page.startsWith(commit)) || withBroker === program) return;
        const again = await runScript(script);
        if (page !== PRINTS_A_PLAN) assert.equal(again.replace(/\d+/g, 'N'), stdout.replace(/\d+/g, 'N'));
      });
    }
  });
}

it('all examples type-check', async () => {
  const config = join(directory, 'tsconfig.json');
  writeFileSync(
    config,
    JSON.stringify({
      extends: join(root, 'tsconfig.json'),
      compilerOptions: {
        noUnusedLocals: false,
        tsBuildInfoFile: join(directory, 'types.tsbuildinfo'),
      },
      // The sources of @moldau/server need the declarations of packages that have none.
      include: [join(root, 'packages/*/*/src/**/*.d.ts')],
      files,
    }),
  );
  const tsc = join(root, 'node_modules', '.bin', 'tsc');
  await run(tsc, ['--singleThreaded', '-p', config], { cwd: root }).catch((error: { stdout: string }) =>
    assert.fail(error.stdout),
  );
});

async function runScript(script: string): Promise<string> {
  const { stdout, stderr } = await run(process.execPath, [OWN_IMPORTS, ...EXPECTED_WARNINGS, script], {
    timeout: RUN_TIMEOUT_MS,
    cwd: root,
  });
  assert.equal(stderr, '');
  return stdout;
}

function readPages(cwd: string): Map<string, Example[]> {
  const paths = globSync(['README.md', 'docs/**/*.md', 'packages/*/*/README.md'], { cwd }).sort();
  return new Map(paths.map((page) => [page, extractExamples(readFileSync(join(cwd, page), 'utf8'))]));
}

function identify({ program, expectedOutput }: Example): string {
  return JSON.stringify([program, expectedOutput]);
}
