// Runs rewritten versions of all KafkaJS documentation examples with both libraries and compares the results.
// If KafkaJS is not installed (`npm ci` in bench/clients), only the assertions in the examples apply.

import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';

import * as ours from '@moldau/kafkajs';

import { clusterUnderTest, type ClusterUnderTest } from '../cluster-under-test.ts';
import { skipWithout, type Needs } from '../skip-without.ts';
import * as administration from './examples/administration.ts';
import * as assigning from './examples/assigning.ts';
import * as connecting from './examples/connecting.ts';
import * as consuming from './examples/consuming.ts';
import * as control from './examples/consumer-control.ts';
import * as producing from './examples/producing.ts';
import * as transactions from './examples/transactions.ts';
import { realKafkajs, sceneOf, type Example, type Library } from './scene.ts';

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
const NEEDS: Readonly<Record<string, Needs>> = {
  'administration: topics': { AlterPartitionReassignments: 0 },
};

/** Removes undefined values, in which the two libraries may differ. */
const plain = (value: unknown): unknown => JSON.parse(JSON.stringify(value ?? null));

describe('KafkaJS examples with only the import changed', () => {
  const real = realKafkajs();
  let cluster: ClusterUnderTest;
  before(async () => {
    cluster = await clusterUnderTest();
  });
  after(() => cluster.close());

  async function resultOf(example: Example, lib: Library): Promise<unknown> {
    const scene = sceneOf(lib, cluster);
    const began = performance.now();
    try {
      return plain(await example(scene));
    } finally {
      await scene.close();
      if (process.env['KAFKAJS_EXAMPLE_TIMES'] !== undefined)
        console.log(lib === ours ? 'ours' : 'kafkajs', Math.round(performance.now() - began), 'ms');
    }
  }

  for (const [area, examples] of Object.entries(EXAMPLES)) {
    for (const [name, example] of Object.entries(examples)) {
      it(`${area}: ${name}`, { timeout: 60_000 }, async (t) => {
        if (await skipWithout(t, cluster.brokers, NEEDS[`${area}: ${name}`] ?? {})) return;
        const result = await resultOf(example, ours);
        assert.notEqual(result, null);
        if (real !== undefined) assert.deepEqual(result, await resultOf(example, real));
      });
    }
  }
});
