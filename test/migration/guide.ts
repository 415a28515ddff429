// Extracts the properties file and the commands from the migration guide, so that the suite tests what a
// reader would copy.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { root } from '../harness/install-cache.ts';
import { runCommand } from '../harness/run-command.ts';

const PAGE = 'docs/guides/migrating-from-kafka.md';

export class Guide {
  readonly kafka: string;
  readonly moldau: string;
  readonly #text: string;

  /** The arguments replace the guide's two example addresses. Nothing else is changed. */
  constructor(kafka: string, moldau: string) {
    this.kafka = kafka;
    this.moldau = moldau;
    this.#text = readFileSync(join(root, PAGE), 'utf8')
      .replaceAll('kafka.example:9092', kafka)
      .replaceAll('moldau.example:9092', moldau);
  }

  get properties(): string {
    const properties = /^```properties\n(.*?)^```/ms.exec(this.#text)?.[1];
    assert.ok(properties !== undefined, `${PAGE} has no properties block`);
    return properties;
  }

  /** Runs the only `moldau` command line that contains all `words`, and returns its output. */
  async run(...words: string[]): Promise<string> {
    const lines = this.#text
      .split('\n')
      .filter((line) => /^ *moldau \w/.test(line) && words.every((word) => line.includes(word)));
    assert.equal(lines.length, 1, `${PAGE} must have exactly one command with "${words.join('" and "')}"`);
    const env = { PATH: [join(root, 'node_modules', '.bin'), process.env['PATH']].join(delimiter) };
    return await runCommand('bash', ['-o', 'pipefail', '-c', lines[0]!], { env });
  }
}
