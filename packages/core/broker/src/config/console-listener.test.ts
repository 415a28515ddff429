import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { BrokerConfig } from './broker-config.ts';
import { chooseConsoleListener } from './console-listener.ts';

const LISTENERS = {
  plain: {},
  internal: {},
  sasl: { sasl: {} },
  mtls: { tls: { clientAuth: 'required' } },
  saslAndMtls: { sasl: {}, tls: { clientAuth: 'required' } },
};

for (const [names, expected] of [
  [['plain', 'internal'], 'internal'],
  [['plain', 'mtls'], undefined],
  [['plain', 'sasl', 'internal'], 'sasl'],
  [['saslAndMtls', 'internal'], undefined],
  [['mtls'], undefined],
] as const)
  test(`the console uses ${expected ?? 'none'} of the listeners ${names.join(', ')}`, () => {
    const listeners = names.map((name) => ({ name, ...LISTENERS[name] }));
    const config = { listeners, peerListener: listeners.at(-1) } as unknown as BrokerConfig;
    assert.equal(chooseConsoleListener(config)?.name, expected);
  });
