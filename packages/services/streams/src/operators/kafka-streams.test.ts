// Replays the recorded outputs of Kafka Streams 4.4. See test/features/streams/README.md.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { it } from 'node:test';
import { gunzipSync } from 'node:zlib';
import {
  compareWithKafka,
  generateCase,
  ORDERINGS,
  type Outputs,
  RECORDED_CASES,
  runCase,
} from '../../test-support/index.ts';

/** The `streams` suite compares all cases with each ordering. */
const SAMPLES = { arrival: { cases: 150, minRecords: 7000 }, time: { cases: 40, minRecords: 1500 } };

for (const ordering of ORDERINGS)
  it(`emits the records and timestamps of Kafka Streams in the recorded cases, by ${ordering}`, async () => {
    const recorded = JSON.parse(gunzipSync(readFileSync(RECORDED_CASES)).toString()) as Outputs[];
    const { cases, minRecords } = SAMPLES[ordering];
    let equalRecords = 0;
    for (const [seed, theirs] of recorded.slice(0, cases).entries()) {
      const generated = generateCase(seed);
      const result = compareWithKafka(
        generated,
        ordering,
        await runCase(generated, ordering, seed % 3 === 0 ? 1 : undefined),
        theirs,
      );
      assert.equal(result.violation, undefined, `seed ${seed}: ${result.violation}`);
      equalRecords += result.equalRecords;
    }
    assert(equalRecords > minRecords, `only ${equalRecords} records were compared`);
  });
