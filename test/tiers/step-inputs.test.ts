import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseImports } from '../../tools/import-graph.ts';
import { type Fingerprint, StepInputs } from './step-inputs.ts';
import { selectSteps, type SuiteEntry, type Suites } from './tiers.ts';

const suite = (program: string, more: Partial<SuiteEntry> = {}): SuiteEntry => ({
  program,
  description: '',
  runs: [['wide', 1, '']],
  ...more,
});
const SUITES: Suites = {
  unit: suite('../tools/test.ts', {
    script: 'test',
    runs: [
      ['quick', 1, ''],
      ['wide', 1, 'test/hdfs.test.ts'],
    ],
  }),
  crash: suite('crash/main.ts', { unaffectedBy: ['packages/sql/'] }),
  nested: suite('crash/nested/main.ts'),
  deploy: suite('deploy/main.ts', { owns: ['deploy/helm/'] }),
};
const FILES: Readonly<Record<string, string>> = {
  'deploy/helm/values.yaml': '',
  'docs/helm.md': '',
  'packages/log/log.ts': '',
  'packages/log/log.test.ts': '',
  'packages/sql/sql.ts': '',
  'packages/apps/cli/src/main.ts': "import '../../../sql/sql.ts';",
  'test/crash/Copier.java': '',
  'test/crash/java.ts': '',
  'test/crash/main.ts': "// See README.md.\nimport '../harness/broker.ts';",
  'test/crash/nested/main.ts': "import '../java.ts';",
  'test/deploy/main.ts': "read('docs/helm.md');",
  'test/harness/broker.ts': "spawn('./agent.ts', '../../packages/apps/cli/src/main.ts');",
  'test/harness/agent.ts': '',
  'test/hdfs.test.ts': '// Tier: wide',
  'test/other.test.ts': '// Tier: wide',
  'test/services/s3.sh': '',
  'tools/test.ts': '',
};

function fingerprints(files: Readonly<Record<string, string>>): Fingerprint[] {
  const sources = Object.entries(files).filter(([file]) => file.endsWith('.ts'));
  const inputs = new StepInputs(SUITES, {
    files: Object.keys(files),
    graph: new Map(sources.map(([file, text]) => [file, parseImports(file, text)])),
    read: (file) => Buffer.from(files[file]!),
  });
  return selectSteps(SUITES, 'wide').map((step) => inputs.fingerprint(step));
}

/** Returns the steps whose hash changes if the file changes or is added. */
function changedBy(file: string, hash: keyof Fingerprint): string {
  const before = fingerprints(FILES);
  const after = fingerprints({ ...FILES, [file]: `${FILES[file] ?? ''}\n` });
  const names = ['quick', 'hdfs', 'crash', 'nested', 'deploy'];
  return names.filter((_, index) => before[index]![hash] !== after[index]![hash]).join(' ');
}

for (const [what, file, steps] of [
  ['the product', 'packages/log/log.ts', 'quick hdfs crash nested deploy'],
  ['a file of a new kind', 'test/services/new.conf', 'quick hdfs crash nested deploy'],
  ['a part of the product that a suite never runs', 'packages/sql/sql.ts', 'quick hdfs nested deploy'],
  ["a check's config", 'knip.jsonc', 'quick'],
  ['a test file', 'packages/log/log.test.ts', 'quick'],
  ['a wide test file', 'test/hdfs.test.ts', 'quick hdfs'],
  ['a page', 'docs/helm.md', 'quick deploy'],
  ['a suite', 'test/deploy/main.ts', 'quick deploy'],
  ['a file beside the code that another suite imports', 'test/crash/Copier.java', 'quick crash nested'],
  ['a program that the harness starts', 'test/harness/agent.ts', 'quick crash'],
  ['the runner of test files', 'tools/test-runner/test-process.ts', 'quick hdfs crash nested deploy'],
] as const)
  test(`a change of ${what} repeats: ${steps}`, () => assert.equal(changedBy(file, 'inputs'), steps));

test('a page is an input of a step whose program is a tool that reads pages', () => {
  const suites = { docs: suite('../tools/site.ts') };
  const inputs = new StepInputs(suites, {
    files: ['docs/helm.md', 'tools/site.ts'],
    graph: new Map([['tools/site.ts', []]]),
    read: () => Buffer.from("glob('docs/*.md');"),
  });
  assert.ok(inputs.inputs(selectSteps(suites, 'wide')[0]!).includes('docs/helm.md'));
});

test("a step's own files are its directory, the paths that it owns, or its test file", () => {
  assert.equal(changedBy('test/crash/Copier.java', 'own'), 'crash');
  assert.equal(changedBy('test/crash/nested/new.ts', 'own'), 'nested');
  assert.equal(changedBy('deploy/helm/values.yaml', 'own'), 'deploy');
  assert.equal(changedBy('test/hdfs.test.ts', 'own'), 'hdfs');
  assert.equal(changedBy('test/other.test.ts', 'own'), '');
  assert.equal(changedBy('packages/log/log.ts', 'own'), '');
});
