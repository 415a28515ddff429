import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { kafkaRelease } from './release.ts';

void describe('kafkaRelease', () => {
  for (const [version, artifact, metadata, needsNewerZookeeper] of [
    ['2.1.1', 'kafka_2.12', 'zookeeper', true],
    ['2.3.1', 'kafka_2.12', 'zookeeper', true],
    ['2.4.1', 'kafka_2.13', 'zookeeper', true],
    ['2.8.2', 'kafka_2.13', 'zookeeper', false],
    ['3.2.3', 'kafka_2.13', 'zookeeper', false],
    ['3.3.2', 'kafka_2.13', 'kraft', false],
    ['4.0.2', 'kafka_2.13', 'kraft', false],
    ['4.10.0', 'kafka_2.13', 'kraft', false],
  ] as const)
    void it(version, () =>
      assert.deepEqual(kafkaRelease(version), { version, artifact, metadata, needsNewerZookeeper }),
    );

  for (const version of ['', '4', '4.0', 'v4.0.2', '4.0.2/x', '2.0.1', '1.1.1'])
    void it(`rejects '${version}'`, () => assert.throws(() => kafkaRelease(version), Error));
});
