// Runs `moldau sql` as a user does: the guide's commands, pipes, files, signals, and the prompt.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { stripVTControlCharacters } from 'node:util';
import { freePort, waitUntil } from '@moldau/runtime/test-support';
import { startBroker } from '@moldau/testing';
import { root } from '../../harness/install-cache.ts';
import { requireCommand } from '../../harness/missing-tool.ts';
import { runCommand } from '../../harness/run-command.ts';
import { DEFAULT_TIMEOUT_MS } from '../../harness/wait.ts';
import type { PartContext } from './part.ts';

const ENDLESS = 'from range(1_000_000_000_000_000)';
const [CTRL_C, CTRL_D, UP] = ['\u0003', '\u0004', '\u001b[A'];

interface Shell {
  readonly cwd: string;
  readonly env: NodeJS.ProcessEnv;
}

export async function run({ directory, test }: PartContext): Promise<void> {
  await using broker = await startBroker();
  const temporary = join(directory, 'tmp');
  mkdirSync(temporary);
  const env = {
    PATH: [join(root, 'node_modules/.bin'), process.env.PATH].join(delimiter),
    MOLDAU_BROKERS: broker.brokers.join(),
    XDG_CONFIG_HOME: directory,
    TMPDIR: temporary,
    TERM: 'xterm',
  };
  const shell = { cwd: directory, env };
  const bash = (script: string): Promise<string> =>
    runCommand('bash', ['-o', 'pipefail', '-c', `exec 2>&1; ${script}`], { ...shell, awaitsData: true });
  const expect = async (script: string, exitCode: number, output: RegExp): Promise<void> => {
    const [text, code] = (await bash(`${script}; printf '\\0%s' $?`)).split('\0');
    assert.equal(Number(code), exitCode, `${script}\n${text}`);
    assert.match(text!, output);
  };

  await test('the commands of the guide print what it shows', async () => {
    const page = readFileSync(join(root, 'docs/guides/sql/README.md'), 'utf8');
    for (const [, script, expected] of page.matchAll(/^```sh\n(.*?)^```\n(?:\n```text\n(.*?)^```)?/gms)) {
      const output = await bash(`set -e; ${script}`);
      if (expected !== undefined) assert.equal(output, expected);
    }
  });

  await test('each failure has its exit code', async () => {
    await expect(
      'moldau sql "select totl from orders"',
      1,
      /totl[^]*\nLINE 1: select totl from orders\n {15}\^/,
    );
    await expect(`moldau sql "select sum(range) ${ENDLESS}" --max-time 1s`, 1, /--max-time/);
    await expect('moldau sql "from orders" -o parquet', 2, /--out/);
    await expect('moldau sql -f missing.sql', 2, /missing.sql/);
    await expect('moldau sql "from ordrs" -o json', 3, /^\{"error":.*ordrs/);
    await expect('moldau sql "from orders" -o json --max-rows 1', 4, /\n\{"notice":.*"kind":"limit"/);
    await expect(`moldau sql "from orders" -b 127.0.0.1:${await freePort()} --timeout 1s`, 5, /--brokers/);
  });

  await test("times are in the machine's zone, or in the given one", async () => {
    writeFileSync(join(directory, 'hour.sql'), '\uFEFFselect hour(to_timestamp(0)) as h; -- comment\n');
    await expect('TZ=Asia/Seoul moldau sql -f hour.sql -o csv', 0, /^h\n9\n$/);
    await expect('TZ=Asia/Seoul moldau sql -f hour.sql -o csv --time-zone utc', 0, /^h\n0\n$/);
  });

  await test('a closed pipe ends an endless result, and leaves no temporary files', async () => {
    for (const format of ['table', 'csv'])
      await expect(`moldau sql "${ENDLESS}" -o ${format} | head -2`, 0, /^range\s+0\n$/i);
    await waitUntil(() => !readdirSync(temporary).some((name) => /sql|query/.test(name)));
  });

  for (const file of ['kept.csv', 'kept.parquet'])
    await test(`a failed or interrupted query does not change ${file}`, async () => {
      writeFileSync(join(directory, file), 'previous');
      const before = readdirSync(directory);
      await expect(
        `moldau sql "select if(range < 300000, 1, error('late')) ${ENDLESS}" --out ${file}`,
        1,
        /late/,
      );
      const interrupt = 'until [ -s .moldau-sql-*/*result ]; do sleep 0.1; done; kill -INT $!; wait $!';
      await expect(`moldau sql "${ENDLESS}" --out ${file} & ${interrupt}`, 130, /^$/);
      assert.equal(readFileSync(join(directory, file), 'utf8'), 'previous');
      assert.deepEqual(readdirSync(directory), before);
    });

  await test('the prompt completes names, survives errors and Ctrl-C, and keeps its history', () =>
    usePrompt(shell));
}

async function usePrompt(shell: Shell): Promise<void> {
  using first = openPrompt(shell);
  await first.type('', /sql> $/);
  await first.type('from ord', /ord$/);
  await first.complete('ers');
  await first.type(' -- a comment;\r', /\.\.\.> $/);
  await first.type('select min(rest', /rest$/);
  await first.complete('aurant');
  await first.type(');\r', /Pasta Bar\s+1 row in .*\s+sql> $/);
  await first.type('select nonsense;\rselect 6 *\r7;\r', /moldau: .*nonsense[^]* 42\s[^]*sql> $/);
  await first.type(`select sum(range) ${ENDLESS}, orders;\rselect 'typed ahead';\r`, /sql {2}\[/);
  await first.type(CTRL_C, /\^C\s+sql> $/);
  await first.type("select 'open\rquote", /> quote$/);
  await first.type(CTRL_C, /\^C\s+sql> $/);
  assert.equal(await first.exit(CTRL_D), 0);

  using second = openPrompt(shell);
  await second.type('', /sql> $/);
  await second.type(UP.repeat(4), /sql> from orders select min\(restaurant\);$/);
  await second.type('\r', /Pasta Bar[^]*sql> $/);
  assert.equal(await second.exit('exit\r'), 0);
}

/** Node.js cannot create a pseudo-terminal, so Python does. */
function openPrompt(shell: Shell) {
  const python = requireCommand(['python3'], 'open a terminal');
  const program = 'import os, pty, sys; sys.exit(os.waitstatus_to_exitcode(pty.spawn(sys.argv[1:])))';
  const child = spawn(python, ['-c', program, 'sh', '-c', 'stty cols 100 rows 30; exec moldau sql'], shell);
  let output = '';
  child.stdout.setEncoding('utf8').on('data', (text: string) => (output += text));
  return {
    async type(keys: string, expected: RegExp): Promise<void> {
      output = '';
      child.stdin.write(keys);
      await waitUntil(() => expected.test(stripVTControlCharacters(output)), {
        timeoutMs: DEFAULT_TIMEOUT_MS,
        message: () =>
          `${JSON.stringify(keys)} did not give ${expected}: ${JSON.stringify(output.slice(-500))}`,
      });
    },
    /** On a busy machine, the first Tab can stop waiting for the names. */
    async complete(expected: string): Promise<void> {
      output = '';
      const isCompleted = (): boolean => {
        if (output.includes(expected)) return true;
        child.stdin.write('\t');
        return false;
      };
      await waitUntil(isCompleted, { timeoutMs: DEFAULT_TIMEOUT_MS, intervalMs: 7000 });
    },
    async exit(keys: string): Promise<unknown> {
      child.stdin.write(keys);
      return (await once(child, 'exit', { signal: AbortSignal.timeout(DEFAULT_TIMEOUT_MS) }))[0];
    },
    [Symbol.dispose]: () => void child.kill(),
  };
}
