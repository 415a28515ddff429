import assert from 'node:assert/strict';
import { test } from 'node:test';
import { StepRecord } from './step-record.ts';

const COMMAND = 'npm run suite -- crash --kills 2';
const FILES = { own: 'a1', inputs: 'b1' };

function passedRecord(): StepRecord {
  const record = new StepRecord('');
  record.setResult(COMMAND, FILES, true);
  return new StepRecord(record.toString());
}

test('a pass counts only for the same command and inputs', () => {
  const record = passedRecord();
  assert.equal(record.hasPassed(COMMAND, FILES), true);
  assert.equal(record.hasPassed(COMMAND, { ...FILES, inputs: 'b2' }), false);
  assert.equal(record.hasPassed('npm run suite -- crash', FILES), false);
});

test("tells a change of a step's own files from other changes", () => {
  const record = passedRecord();
  assert.equal(record.hasPassedOwnFiles(COMMAND, { ...FILES, inputs: 'b2' }), true);
  assert.equal(record.hasPassedOwnFiles(COMMAND, { own: 'a2', inputs: 'b2' }), false);
  assert.equal(record.hasPassedOwnFiles('npm run suite -- crash', FILES), false);
});

test('a failure cancels an earlier pass with the same inputs', () => {
  const record = passedRecord();
  record.setResult(COMMAND, FILES, false);
  assert.equal(record.hasPassedOwnFiles(COMMAND, FILES), false);
});

test('a pass replaces the lines of both sides of a merge', () => {
  const record = new StepRecord(`passed a2 b2 ${COMMAND}\npassed a3 b3 ${COMMAND}\n`);
  record.setResult(COMMAND, FILES, true);
  assert.equal(record.toString(), passedRecord().toString());
});

test('forgets a removed step, but remembers a repeated case', () => {
  const record = passedRecord();
  assert.equal(record.addRepeat(`${COMMAND} --only kill`), true);
  record.retain(['npm test']);
  const later = new StepRecord(record.toString());
  assert.equal(later.hasPassed(COMMAND, FILES), false);
  assert.equal(later.addRepeat(`${COMMAND} --only kill`), false);
});
