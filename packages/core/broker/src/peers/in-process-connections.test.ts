import assert from 'node:assert/strict';
import test from 'node:test';
import { InProcessConnections } from './peers.ts';

const address = (port: number) => ({ host: '127.0.0.1', port });

test('does not trust a connection from the same port to another broker', () => {
  const connections = new InProcessConnections();
  const opened = { local: address(40_000), remote: address(9092) };
  connections.add(opened);
  assert.equal(connections.has({ remote: address(40_000), local: address(9092) }), true);
  assert.equal(connections.has({ remote: address(40_000), local: address(9093) }), false);
  connections.remove(opened);
  assert.equal(connections.has({ remote: address(40_000), local: address(9092) }), false);
});
