import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import test from 'node:test';
import { hintText } from './hint-text.ts';

const CONNECTION = fileURLToPath(new URL('../../../client/src/connection', import.meta.url));

/** Returns every string in the client's connection code that mentions a backquoted `tls` or `sasl` option. */
function hintsOfTheLibrary(): string[] {
  return (
    readdirSync(CONNECTION, { recursive: true, encoding: 'utf8' })
      .filter((name) => name.endsWith('.ts') && !name.endsWith('.test.ts'))
      .flatMap((name) => readFileSync(join(CONNECTION, name), 'utf8').split('\n'))
      .filter((line) => !/^\s*(?:\/\/|\*|\/\*)/.test(line))
      .flatMap((line) => line.match(/'(?:[^'\\]|\\.)*'|"(?:[^"\\]|\\.)*"/g) ?? [])
      .map((literal) => literal.slice(1, -1))
      .filter((text) => /`(?:tls|sasl)\b/.test(text))
      // These messages report options of the wrong type, which the CLI never passes.
      .filter((text) => !text.startsWith('`'))
  );
}

test('no hint about connecting names an option of the library', () => {
  const hints = hintsOfTheLibrary();
  assert.ok(hints.length >= 6, `only ${hints.length} hints were found`);
  for (const hint of hints) assert.doesNotMatch(hintText(hint), /`/, hint);
});

test('a hint as the command gives it', () => {
  assert.equal(
    hintText('The cluster asks for a client certificate that it trusts: set `tls: { cert, key }` (PEM).'),
    'The cluster asks for a client certificate that it trusts: give --tls-cert and --tls-key.',
  );
});

test('who finds no broker is told how to run one, and how to name another', () => {
  const refused = readFileSync(join(CONNECTION, 'connect-error.ts'), 'utf8').match(
    /'(Check that the broker runs.*)'/,
  );
  assert.match(hintText(refused![1]!), /"moldau serve".*--brokers/);
});
