import assert from 'node:assert/strict';
import { test } from 'node:test';
import { coordinatorPartition, javaHashCode } from './coordinator-partition.ts';

void test("javaHashCode matches Java's String.hashCode", () => {
  // Expected values come from OpenJDK.
  assert.equal(javaHashCode(''), 0);
  assert.equal(javaHashCode('a'), 97);
  assert.equal(javaHashCode('hello'), 99_162_322);
  assert.equal(javaHashCode('polygenelubricants'), -2_147_483_648);
  assert.equal(javaHashCode('그룹'), 1_427_969);
});

void test('maps every group to a partition, including a hash code of Integer.MIN_VALUE', () => {
  assert.equal(coordinatorPartition('polygenelubricants', 50), 0);
  assert.equal(coordinatorPartition('hello', 50), 22);
  assert.equal(coordinatorPartition('', 50), 0);
});
