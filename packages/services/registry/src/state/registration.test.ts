import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { avroRecord, MemoryRegistry } from '../../test-support/memory-registry.ts';
import { COMPATIBILITY_LEVELS } from './model.ts';

const REGISTER = 'POST /subjects/a/versions';

const usesOrder = (subject: string, version: number): object => ({
  schema: '{"type":"array","items":"Order"}',
  references: [{ name: 'Order', subject, version }],
});

describe('registration', () => {
  it('gives equal schemas one id in each context, also for concurrent requests', async () => {
    const registry = new MemoryRegistry();
    const spaced = { schema: JSON.stringify(JSON.parse(avroRecord('x').schema), null, 2) };
    const ids = await Promise.all([registry.register('a', avroRecord('x')), registry.register('a', spaced)]);
    assert.deepEqual([...ids, await registry.register('b', spaced)], [1, 1, 1]);
    assert.equal(await registry.register('c', avroRecord('y')), 2);
    assert.equal(await registry.register(':.eu:c', avroRecord('y')), 1);
    assert.deepEqual(await registry.ok('GET /subjects/a/versions'), [1]);
  });

  it('gives a soft-deleted schema its id and a new version', async () => {
    const registry = new MemoryRegistry();
    await registry.register('a', avroRecord('x'));
    await registry.ok('DELETE /subjects/a');
    assert.partialDeepStrictEqual(await registry.ok(REGISTER, avroRecord('x')), { id: 1, version: 2 });
  });

  // The history is {a}, then {a?, b?}. Each row lists the levels that accept the new schema.
  const verdicts: [fields: string[], accepted: RegExp][] = [
    [['a', 'c?'], /./],
    [['a', 'c'], /NONE|FORWARD/],
    [['a', 'b'], /NONE|FORWARD|^BACKWARD$|^FULL$/],
    [['b?'], /NONE|BACKWARD|^FORWARD$|^FULL$/],
  ];
  for (const level of COMPATIBILITY_LEVELS) {
    it(`applies the level ${level} to a check and to a registration`, async () => {
      for (const [fields, accepted] of verdicts) {
        const registry = new MemoryRegistry();
        await registry.register('a', avroRecord('a'));
        await registry.register('a', avroRecord('a?', 'b?'));
        await registry.ok('PUT /config/a', { compatibility: level });
        const body = avroRecord(...fields);
        const expected = accepted.test(level);
        const check = await registry.ok('POST /compatibility/subjects/a/versions', body);
        assert.deepEqual(check, { is_compatible: expected }, fields.join());
        assert.equal(await registry.errorCode(REGISTER, body), expected ? undefined : 409, fields.join());
      }
    });
  }

  it('names the field, the fix and the version in a rejection, and ignores deleted versions', async () => {
    const registry = new MemoryRegistry();
    await registry.register('a', avroRecord('x'));
    const body = avroRecord('x', 'price');
    const { messages } = await registry.ok('POST /compatibility/subjects/a/versions/1?verbose=true', body);
    assert.match(messages[0], /price.*default.*BACKWARD against version 1/);
    assert.ok((await registry.request(REGISTER, body)).json.message.includes(messages[0]));
    await registry.ok('DELETE /subjects/a/versions/1');
    await registry.register('a', body);
  });

  it('allows an optional JSON property only with the LENIENT policy', async () => {
    const registry = new MemoryRegistry();
    const body = (properties: object): object => ({
      schemaType: 'JSON',
      schema: JSON.stringify({ type: 'object', properties }),
    });
    await registry.register('a', body({ a: { type: 'string' } }));
    const next = body({ a: { type: 'string' }, b: { type: 'string' } });
    assert.equal(await registry.errorCode(REGISTER, next), 409);
    await registry.ok('PUT /config', { compatibilityPolicy: 'LENIENT' });
    await registry.register('a', next);
  });

  it('compares only the versions of the same compatibility group', async () => {
    const registry = new MemoryRegistry();
    await registry.ok('PUT /config/a', { compatibilityGroup: 'major' });
    const body = (major: string, field: string): object => ({
      ...avroRecord(field),
      metadata: { properties: { major } },
    });
    await registry.register('a', body('1', 'x'));
    await registry.register('a', body('2', 'y'));
    assert.equal(await registry.errorCode(REGISTER, body('1', 'z')), 409);
    assert.equal((await registry.ok('GET /subjects/a/metadata?key=major&value=1')).version, 1);
    assert.equal(await registry.errorCode('GET /subjects/a/metadata?key=major&value=3'), 40403);
  });

  it('merges and inherits metadata and rules, and matches a request that has none', async () => {
    const registry = new MemoryRegistry();
    const rule = { name: 'positive', kind: 'CONDITION', type: 'CEL', expr: 'message.x > 0' };
    await registry.ok('PUT /config/a', {
      defaultMetadata: { properties: { team: 'default', tier: 'default' } },
      overrideMetadata: { properties: { region: 'eu' } },
    });
    const first = {
      ...avroRecord('x'),
      metadata: { properties: { team: 'shop', region: 'us', 'confluent:version': '0' } },
      ruleSet: { domainRules: [rule] },
    };
    await registry.register('a', first);
    const second = await registry.ok(REGISTER, avroRecord('x', 'y?'));
    const properties = { team: 'shop', tier: 'default', region: 'eu', 'confluent:version': '2' };
    assert.deepEqual([second.metadata, second.ruleSet], [{ properties }, first.ruleSet]);
    assert.deepEqual(
      [await registry.register('a', first), await registry.register('a', avroRecord('x'))],
      [1, 1],
    );
    const third = await registry.ok(REGISTER, { ruleSet: {} });
    assert.deepEqual([third.id, third.schema, third.ruleSet], [3, second.schema, undefined]);
    assert.equal((await registry.ok('GET /schemas?ruleType=CEL')).length, 2);
    assert.equal(await registry.errorCode(REGISTER, { ...avroRecord('x', 'z?'), version: 3 }), 42201);
  });

  it('resolves references in their context, and pins the latest version', async () => {
    const registry = new MemoryRegistry();
    await registry.register(':.eu:order', avroRecord('x'));
    assert.equal(await registry.errorCode(REGISTER, usesOrder('order', 1)), 42201);
    await registry.register(':.eu:a', usesOrder('order', -1));
    const { references } = await registry.ok('GET /subjects/:.eu:a/versions/1?referenceFormat=qualified');
    assert.deepEqual(references, [{ name: 'Order', subject: ':.eu:order', version: 1 }]);
    assert.match(
      (await registry.request('GET /subjects/:.eu:a/versions/1/schema?format=resolved')).text,
      /"x"/,
    );
    assert.deepEqual(await registry.ok('GET /subjects/:.eu:order/versions/1/referencedby'), [2]);
  });

  it('rejects a cycle in stored references', async () => {
    const key = JSON.stringify({ keytype: 'SCHEMA', subject: 'loop', version: 1, magic: 1 });
    const registry = new MemoryRegistry({
      records: [{ key, value: JSON.stringify({ id: 1, ...usesOrder('loop', 1) }) }],
    });
    assert.match((await registry.request(REGISTER, usesOrder('loop', 1))).text, /42201.*refers to itself/);
  });

  it('protects a referenced version from deletion', async () => {
    const registry = new MemoryRegistry();
    await registry.register('order', avroRecord('x'));
    await registry.register('a', usesOrder('order', 1));
    assert.equal(await registry.errorCode('DELETE /subjects/order'), 42206);
    await registry.ok('DELETE /subjects/a');
    await registry.ok('DELETE /subjects/order/versions/1');
    assert.equal(await registry.errorCode('POST /subjects/b/versions', usesOrder('order', 1)), 42201);
    assert.equal(await registry.errorCode('DELETE /subjects/order?permanent=true'), 42206);
    await registry.ok('DELETE /subjects/a?permanent=true');
    await registry.ok('DELETE /subjects/order?permanent=true');
  });

  it('imports ids, versions, GUIDs and texts as they are, and never replaces them', async () => {
    const registry = new MemoryRegistry();
    const guid = '01234567-89ab-cdef-0123-456789abcdef';
    const body = { schema: ` ${avroRecord('x').schema}`, id: 50, version: 4, guid };
    assert.equal(await registry.errorCode(REGISTER, body), 42205);
    await registry.ok('PUT /mode', { mode: 'IMPORT' });
    assert.equal(await registry.errorCode(REGISTER, avroRecord('x')), 42205);
    await registry.register('a', body);
    await registry.register('a', body);
    await registry.register('a', { ...avroRecord('incompatible'), id: 20, version: 2 });
    assert.partialDeepStrictEqual(await registry.ok('GET /subjects/a/versions/latest'), body);
    assert.deepEqual(await registry.ok('GET /subjects/a/versions'), [2, 4]);
    assert.equal(
      await registry.errorCode('POST /subjects/b/versions', { ...avroRecord('y'), id: 50 }),
      42205,
    );
    assert.equal(await registry.errorCode(REGISTER, { ...avroRecord('y'), id: 51, version: 4 }), 42207);
    assert.equal(await registry.errorCode(REGISTER, { ...avroRecord('y'), id: 51, guid }), 42205);
    await registry.ok('PUT /mode', { mode: 'READWRITE' });
    assert.equal(await registry.errorCode('PUT /mode', { mode: 'IMPORT' }), 42205);
    assert.equal(await registry.register('b', avroRecord('x')), 50);
    assert.partialDeepStrictEqual(await registry.ok(REGISTER, avroRecord('x', 'y?')), { id: 51, version: 5 });
  });

  it('rejects a registration after the highest id', async () => {
    const registry = new MemoryRegistry();
    await registry.ok('PUT /mode/b', { mode: 'IMPORT' });
    await registry.register('b', { ...avroRecord('x'), id: 2 ** 31 - 1 });
    assert.equal(await registry.errorCode(REGISTER, avroRecord('y')), 42205);
  });
});
