import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import test from 'node:test';
import { toCliHint } from './command-failure.ts';

const CONNECTION = fileURLToPath(new URL('../../../../core/client/src/connection', import.meta.url));

/** Returns every string in the client's connection code that mentions a backquoted `tls` or `sasl` option. */
function findLibraryHints(): string[] {
  return (
    readdirSync(CONNECTION, { recursive: true, encoding: 'utf8' })
      .filter((name) => name.endsWith('.ts') && !name.endsWith('.test.ts'))
      .flatMap((name) =>
        readFileSync(join(CONNECTION, name), 'utf8')
          .replaceAll(/'\s*\+\s*'/g, '')
          .split('\n'),
      )
      .filter((line) => !/^\s*(?:\/\/|\*|\/\*)/.test(line))
      .flatMap((line) => line.match(/'(?:[^'\\]|\\.)*'|"(?:[^"\\]|\\.)*"/g) ?? [])
      .map((literal) => literal.slice(1, -1))
      .filter((text) => /`(?:tls|sasl)\b/.test(text))
      // These messages report options of the wrong type, which the CLI never passes.
      .filter((text) => !text.startsWith('`') && !text.includes('custom mechanism'))
  );
}

test('no translated connection hint mentions a library option', () => {
  const hints = findLibraryHints();
  assert.ok(hints.length >= 6, `only ${hints.length} hints were found`);
  for (const hint of hints) assert.doesNotMatch(toCliHint(hint), /`/, hint);
});

test('translates a library option to CLI flags', () => {
  assert.equal(
    toCliHint('The cluster requires a trusted client certificate. Set `tls: { cert, key }` (PEM).'),
    'The cluster requires a trusted client certificate. Pass --tls-cert and --tls-key.',
  );
});

test('the connection-refused hint mentions "moldau serve" and --brokers', () => {
  const hintMatch = readFileSync(join(CONNECTION, 'connection-errors.ts'), 'utf8').match(
    /'(Check that the broker is running.*)'/,
  );
  assert.match(toCliHint(hintMatch![1]!), /"moldau serve".*--brokers/);
});
