import assert from 'node:assert/strict';
import { it } from 'node:test';
import { normalizeConfig } from './normalize-config.ts';

void it('enables TLS for any text but an empty one, as KafkaJS does', () => {
  const normalized = ['true', 'false', '', null].map((ssl) => normalizeConfig({ ssl }).ssl);
  assert.deepEqual(normalized, [true, true, undefined, undefined]);
});

void it('reads a frozen config, and the getters of a class', () => {
  class Config {
    readonly #timeout = '5';
    get requestTimeout(): string {
      return this.#timeout;
    }
  }
  assert.equal(normalizeConfig(new Config()).requestTimeout, 5);
  assert.deepEqual({ ...normalizeConfig(Object.freeze({ retries: '3' })) }, { retries: 3 });
});
