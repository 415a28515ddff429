// Checks every log call of the broker, the storage tools, the CLI, the client and the services that are
// built on it. A call must have the form
// `logger.warn({ event: 'area.what_happened', …fields }, 'constant message')`.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { findFiles } from './find-files.ts';

const root = join(import.meta.dirname, '..');

const CALL = /[lL]ogger\??\.(trace|debug|info|warn|error|fatal)(?:\?\.)?\(/g;
const COMMENT = /^\s*(?:\/\/|\/?\*).*$/gm;
const STRING_OR_PARENTHESIS = /'(?:[^'\\\n]|\\.)*'|[()]/g;
const ARGUMENTS = /^\s*\{\s*event: '([a-z_]+\.[a-z_]+)'[^]*\},\s*'([^'\n]*[^'\n.])',?\s*$/;

/** Returns the log calls in a source text. `event` and `message` are undefined if the call is malformed. */
function findLogCalls(source: string): { level: string; text: string; event?: string; message?: string }[] {
  const code = source.replaceAll(COMMENT, '');
  return Array.from(code.matchAll(CALL), (call) => {
    const rest = code.slice(call.index + call[0].length);
    let depth = 1;
    const end = rest
      .matchAll(STRING_OR_PARENTHESIS)
      .find(([token]) => (token === '(' ? ++depth : token === ')' ? --depth : depth) === 0);
    const text = rest.slice(0, end?.index);
    const match = ARGUMENTS.exec(text);
    return { level: call[1]!, text, ...(match && { event: match[1]!, message: match[2]! }) };
  });
}

const PACKAGES =
  'broker,storage-tools,server,cli,client,connect,cdc,registry,scheduler,mirror,streams,metrics,migrations';
const calls = findFiles(root, `packages/*/{${PACKAGES}}/src/**/*.ts`)
  .filter((file) => !file.endsWith('.test.ts'))
  .flatMap((file) => findLogCalls(readFileSync(join(root, file), 'utf8')).map((call) => ({ file, ...call })));

test('recognizes well-formed and malformed log calls', () => {
  const source = [
    "this.#logger?.error?.({ event: 'a.b_c', at: f(1) }, 'it failed :-(');",
    '// logger.warn(inComment);',
    'logger.warn(message);',
    "logger.warn({ err }, 'no event');",
    "logger.warn({ event: 'a.camelCase' }, 'bad name');",
    "logger.warn({ event: 'a.b' }, `variable ${text}`);",
    "logger.warn({ event: 'a.b' }, 'joined ' + 'text');",
    "logger.warn({ event: 'a.b' }, 'A full stop.');",
  ].join('\n');
  assert.deepEqual(
    findLogCalls(source).map(({ message }) => message),
    ['it failed :-(', ...Array.from({ length: 6 }, () => undefined)],
  );
});

test('every log call has an event name and a constant message', () => {
  assert.ok(calls.length > 50, 'the log calls were found');
  assert.deepEqual(
    calls.filter(({ event }) => event === undefined),
    [],
  );
});

test('each event has one level and one message', () => {
  const variants = new Set(calls.map(({ event, level, message }) => `${event} ${level} ${message}`));
  const byEvent = Map.groupBy(variants, (variant) => variant.split(' ')[0]);
  assert.deepEqual(
    [...byEvent.values()].filter(({ length }) => length > 1),
    [],
  );
});

test('the reference lists exactly the warn, error and fatal events, with a meaning and an action', () => {
  const page = readFileSync(join(root, 'docs/reference/log-events.md'), 'utf8');
  const rows = page.matchAll(/^\| `(\S+)` \| (warn|error|fatal) \| \S.* \| \S.* \|$/gm);
  const logged = calls.filter(({ level }) => ['warn', 'error', 'fatal'].includes(level));
  assert.deepEqual(
    Array.from(rows, ([, event, level]) => `${event} ${level}`).sort(),
    [...new Set(logged.map(({ event, level }) => `${event} ${level}`))].sort(),
  );
});
