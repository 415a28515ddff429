import assert from 'node:assert/strict';
import test from 'node:test';
import fc from 'fast-check';
import { InProcessConnections } from './peers.ts';

test('trusts an accepted connection exactly while its other end is open in this process', () => {
  const address = fc.record({ host: fc.constantFrom('127.0.0.1', '::1'), port: fc.constantFrom(1, 11) });
  const ends = fc.record({ local: address, remote: address });
  fc.assert(
    fc.property(fc.array(fc.tuple(fc.constantFrom('add', 'remove'), ends)), ends, (changes, probe) => {
      const connections = new InProcessConnections();
      for (const [change, opened] of changes) connections[change](opened);
      const last = changes.findLast(([, opened]) => JSON.stringify(opened) === JSON.stringify(probe));
      assert.equal(connections.has({ local: probe.remote, remote: probe.local }), last?.[0] === 'add');
    }),
    { numRuns: 300 },
  );
});
