import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import {
  type ConfigDefinition,
  indexByName,
  int,
  listDefinitions,
  oneOf,
  readTable,
  string,
} from './config-definition.ts';
import { ConfigSource } from './config-resource.ts';
import { BROKER_CONFIG_DEFS, GROUP_CONFIG_DEFS } from './definitions/all-configs.ts';
import { validateGroupConfig } from './group-config.ts';
import { resolveBrokerConfig } from './resolve-config.ts';

const doc = 'A config.';

describe('a config table', () => {
  const table = {
    delayMs: int('delay.seconds', 1, { doc }).map((seconds) => seconds * 1000),
    node: { rack: string('rack', null, { doc }) },
  };

  it('gives an object with the fields and types of its keys', () => {
    const config = readTable(table, ({ name }) => (name === 'delay.seconds' ? 2 : undefined));
    assert.deepEqual(config satisfies { delayMs: number }, { delayMs: 2000, node: { rack: undefined } });
    // @ts-expect-error: the field is misspelled.
    void config.delayMS;
    // @ts-expect-error: a key without a default may have no value.
    void (config.node.rack satisfies string);
    // @ts-expect-error: the default has the wrong type.
    int('a', true, { doc });
    // @ts-expect-error: the range is malformed.
    int('a', 1, { doc, valid: '[1..]' });
    // @ts-expect-error: the default is not one of the choices.
    oneOf('a', 'z', { doc, choices: ['x', 'y'] });
  });

  it('rejects a name that is declared twice', () => {
    assert.throws(() => indexByName(listDefinitions(table, table.node)), /rack is declared twice/);
  });

  it('keeps the unit of a synonym that is resolved under its own name', () => {
    const hours = BROKER_CONFIG_DEFS.get('log.retention.hours') as ConfigDefinition;
    const layer = { source: ConfigSource.STATIC_BROKER_CONFIG, configs: new Map([[hours.name, '2']]) };
    assert.equal(resolveBrokerConfig(hours, [layer])?.text, '2');
  });

  it('enforces every bound that a group config declares', () => {
    for (const { name, min, max } of GROUP_CONFIG_DEFS.values()) {
      if (min === undefined && max === undefined) continue;
      const outside = max === undefined ? Number(min?.default) - 1 : Number(max.default) + 1;
      const [error = ''] = validateGroupConfig(new Map([[name, String(outside)]]), []);
      assert.match(error, /must be (in the range|\w+ than or equal to)/, name);
    }
  });
});
