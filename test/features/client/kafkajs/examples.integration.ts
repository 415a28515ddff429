// Runs rewritten versions of all KafkaJS documentation examples with both libraries and compares the results.

import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import * as ours from '@moldau/kafkajs';

import { clusterForFile } from '../cluster-under-test.ts';
import { skipUnlessSupported, type RequiredApis } from '../skip-unless-supported.ts';
import * as administration from './examples/administration.ts';
import * as assigning from './examples/assigning.ts';
import * as connecting from './examples/connecting.ts';
import * as consuming from './examples/consuming.ts';
import * as control from './examples/consumer-control.ts';
import * as producing from './examples/producing.ts';
import * as transactions from './examples/transactions.ts';
import { loadKafkajs, createExampleFixture, type Example, type Library } from './example-fixture.ts';

const EXAMPLES: Record<string, Record<string, Example>> = {
  connecting,
  producing,
  consuming,
  assigning,
  control,
  transactions,
  administration,
};

/** The API versions that individual examples require. */
const REQUIRED_APIS: Readonly<Record<string, RequiredApis>> = {
  'administration: topics': { AlterPartitionReassignments: 0 },
};

/** Removes undefined values, in which the two libraries may differ. */
const plain = (value: unknown): unknown => JSON.parse(JSON.stringify(value ?? null));

const real = await loadKafkajs();
const cluster = await clusterForFile();

describe('KafkaJS examples with only the import changed', () => {
  async function runExample(example: Example, lib: Library): Promise<unknown> {
    const fixture = createExampleFixture(lib, cluster);
    const began = performance.now();
    try {
      return plain(await example(fixture));
    } finally {
      await fixture[Symbol.asyncDispose]();
      if (process.env['KAFKAJS_EXAMPLE_TIMES'] !== undefined)
        console.log(lib === ours ? 'ours' : 'kafkajs', Math.round(performance.now() - began), 'ms');
    }
  }

  for (const [area, examples] of Object.entries(EXAMPLES)) {
    for (const [name, example] of Object.entries(examples)) {
      it(`${area}: ${name}`, async (t) => {
        if (await skipUnlessSupported(t, cluster.brokers, REQUIRED_APIS[`${area}: ${name}`] ?? {})) return;
        const result = await runExample(example, ours);
        assert.notEqual(result, null);
        assert.deepEqual(result, await runExample(example, real));
      });
    }
  }
});
