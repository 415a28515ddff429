// Compares the transcripts of coordinator scenarios with a golden file.
//
// Apache Kafka 4.3.1 (4.4.0 for streams groups) produces identical transcripts; see kafka-*-scenarios.ts. A
// change to a golden file is therefore a change in client-visible behaviour.
//
//   ## scenario name
//   requests and responses
//
// Set UPDATE_GOLDEN=1 to regenerate the files.
import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { test } from 'node:test';

/** Registers one test per scenario. `run` returns the scenario's transcript. */
export async function testGoldenScenarios(
  golden: URL,
  names: readonly string[],
  run: (name: string) => Promise<string>,
): Promise<void> {
  const render = async (name: string): Promise<string> => `## ${name}\n${await run(name)}\n`;
  if (process.env['UPDATE_GOLDEN'] === '1') {
    const sections: string[] = [];
    for (const name of names) sections.push(await render(name));
    writeFileSync(golden, sections.join('\n'));
  }
  const expected = new Map(
    readFileSync(golden, 'utf8')
      .split(/^(?=## )/m)
      .map((section) => [section.slice(3, section.indexOf('\n')), section.trimEnd()]),
  );
  for (const name of names) {
    void test(name, async () => {
      assert.equal((await render(name)).trimEnd(), expected.get(name));
    });
  }
}
