import assert from 'node:assert/strict';
import { it } from 'node:test';

import fc from 'fast-check';

import { AssignerProtocol } from './assigner-protocol.ts';

const bytes = (hex: string): Buffer => Buffer.from(hex.replaceAll(' ', ''), 'hex');

it('encodes and decodes the same bytes as KafkaJS', () => {
  const metadata = bytes('0000 00000001 0001 74 00000000');
  assert.deepEqual(AssignerProtocol.MemberMetadata.encode({ version: 0, topics: ['t'] }), metadata);
  assert.deepEqual(AssignerProtocol.MemberMetadata.decode(metadata), {
    version: 0,
    topics: ['t'],
    userData: Buffer.alloc(0),
  });
  const assignment = bytes('0000 00000001 0001 74 00000002 00000000 00000005 00000000');
  const value = { version: 0, assignment: { t: [0, 5] }, userData: Buffer.alloc(0) };
  assert.deepEqual(AssignerProtocol.MemberAssignment.encode(value), assignment);
  assert.deepEqual(AssignerProtocol.MemberAssignment.decode(assignment), value);
});

it('decodes an empty assignment buffer as null', () => {
  assert.equal(AssignerProtocol.MemberAssignment.decode(Buffer.alloc(0)), null);
});

it('round-trips any assignment', () => {
  const assignments = fc.dictionary(fc.string({ maxLength: 9 }), fc.array(fc.nat(1_000), { maxLength: 5 }));
  fc.assert(
    fc.property(assignments, (assignment) => {
      const encoded = AssignerProtocol.MemberAssignment.encode({ version: 1, assignment });
      const decoded = AssignerProtocol.MemberAssignment.decode(encoded);
      assert.deepEqual({ ...decoded!.assignment }, { ...assignment });
    }),
  );
});
