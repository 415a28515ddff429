import assert from 'node:assert/strict';
import test from 'node:test';
import { OwnConnections } from './own-connections.ts';

const at = (port: number) => ({ host: '127.0.0.1', port });

test('does not trust a connection from the same port to another broker', () => {
  const own = new OwnConnections();
  const opened = { local: at(40_000), remote: at(9092) };
  own.opened(opened);
  assert.equal(own.has({ remote: at(40_000), local: at(9092) }), true);
  assert.equal(own.has({ remote: at(40_000), local: at(9093) }), false);
  own.closed(opened);
  assert.equal(own.has({ remote: at(40_000), local: at(9092) }), false);
});
