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
export async function testStories(
  golden: URL,
  names: readonly string[],
  tell: (name: string) => Promise<string>,
): Promise<void> {
  const told = async (name: string): Promise<string> => `## ${name}\n${await tell(name)}\n`;
  if (process.env['UPDATE_GOLDEN'] === '1') {
    const stories: string[] = [];
    for (const name of names) stories.push(await told(name));
    writeFileSync(golden, stories.join('\n'));
  }
  const expected = new Map(
    readFileSync(golden, 'utf8')
      .split(/^(?=## )/m)
      .map((story) => [story.slice(3, story.indexOf('\n')), story.trimEnd()]),
  );
  for (const name of names) {
    void test(name, async () => {
      assert.equal((await told(name)).trimEnd(), expected.get(name));
    });
  }
}
