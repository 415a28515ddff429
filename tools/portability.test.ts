// Finds code that works only in some paths, on some platforms or on an idle machine.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import { findFiles } from './find-files.ts';

const root = dirname(import.meta.dirname);
const sources = findFiles(root, '{packages,tools,bench,test,examples}/**/*.{ts,mjs}')
  .filter((path) => !path.includes('/generated/') && path !== 'tools/portability.test.ts')
  .map((path) => ({ path, text: readFileSync(join(root, path), 'utf8') }));
const quickTests = sources.filter(
  ({ path, text }) => path.endsWith('.test.ts') && !text.startsWith('// Tier:'),
);
const packageSources = sources.filter(({ path }) =>
  /^packages\/[^/]+\/[^/]+\/src\/(?!.*\.test\.ts)/.test(path),
);

/** The files that may use a timer to pause, each for its reason. */
const MAY_SLEEP = [
  // These implement the waits and `stimulusDelay`, or sample a process.
  /^packages\/base\/runtime\/test-support\/(?:poll|program-process)\.ts/,
  /^test\/harness\/(?:stimulus-delay|process-tree|services)\.ts/,
  /^test\/robustness\/hostile\/control-client-process\.ts/,
  // The timers are the subject.
  /^tools\/test-runner\/test-time\.test\.ts/,
  // These run outside the checkout, so they cannot import the harness. They only poll, or pace a load.
  /\/(?:kafkajs-mirror-agent|release\/streams-program)\.ts/,
  // These outlast a timer inside Apache Kafka or its client, which a test cannot observe.
  /^test\/compatibility\/(?:oracle\/|conformance\/test-brokers\.ts)/,
  /^packages\/core\/broker\/test-support\/coordinator\/\w+\/kafka-/,
];
const testSources = sources.filter(({ path }) => /^test\/|\/test-support\/|\.test\.ts$/.test(path));

const RULES = [
  {
    name: 'no code uses the pathname of a file URL, which is percent-encoded',
    pattern: /import\.meta\.(?:url|resolve\([^)]*\))\)\.pathname/,
    example: "new URL('main.ts', import.meta.url).pathname",
    files: sources,
  },
  {
    name: 'no code passes a path to --import, which needs a URL on Windows',
    pattern: /--import(?:=\$\{|', )join\(/,
    example: "['--import', join(root, 'a.ts')]",
    files: sources,
  },
  {
    name: 'no code starts a program through a shell that gets its arguments without quotes',
    pattern: /\bshell: (?:true|process|\w*[wW]indows)|\bexecSync\(/,
    example: 'spawn(npm, args, { shell: true })',
    files: sources,
  },
  {
    name: 'no package uses a built-in of JavaScript that Node.js 22 lacks',
    pattern:
      /\b(?:RegExp\.escape|Promise\.try|Math\.f16round|Intl\.DurationFormat|SuppressedError)\b|Float16/,
    example: 'RegExp.escape(text)',
    files: packageSources,
  },
  {
    name: 'no quick test has a timeout of its own',
    pattern: /\b(?:test|it|describe)\(\s*['`].*['`],\s*\{[^}]*\btimeout:/,
    example: "test('a', { timeout: 30_000 }, async (t) => {})",
    files: quickTests,
  },
  {
    name: 'no package or quick test uses a clock that test-time.ts does not replace',
    pattern: /process\.hrtime|\bsetTimeout\b.* from 'node:timers'/,
    example: "import { setTimeout } from 'node:timers';",
    files: [...quickTests, ...packageSources],
  },
  {
    name: 'no quick test sleeps',
    pattern: /\bsetTimeout\b.* from 'node:timers\/promises'|\bstimulusDelay\(/,
    example: "import { setTimeout as sleep } from 'node:timers/promises';",
    files: quickTests,
  },
  {
    name: 'no test or suite sleeps: it waits for a condition, or names the duration with stimulusDelay',
    pattern:
      /\b(?:setTimeout|scheduler)\b.* from 'node:timers\/promises'|\((\w+)\) =>\s+(?:void )?setTimeout\(\1,|\.waitForTimeout\(/,
    example: 'await new Promise((resolve) => setTimeout(resolve, 100));',
    files: testSources.filter(({ path }) => !MAY_SLEEP.some((allowed) => allowed.test(path))),
  },
];

for (const { name, pattern, example, files } of RULES)
  test(name, () => {
    assert.match(example, pattern);
    assert.ok(files.length > 100, 'the files were found');
    assert.deepEqual(
      files.filter(({ text }) => pattern.test(text)).map(({ path }) => path),
      [],
    );
  });
