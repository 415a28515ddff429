import assert from 'node:assert/strict';
import { test } from 'node:test';
import { inspect } from 'node:util';
import { SECOND, SimulatedConnect } from '../../test-support/simulated-connect.ts';
import { workerAccess } from '../plan/connector-access.ts';
import { defineSink, RetriableError } from '../api/connector.ts';
import { configRecord } from '../worker/config-store.ts';
import { nonEmptyString, oneOf, secret } from './config-def.ts';
import { createValueMask } from './resolved-values.ts';

test('masks a value that a message quotes entirely, in parts or escaped', () => {
  const mask = createValueMask(['https://app:p%40ssw0rd@Db7.example/x', 'a "b" c\n']);
  assert.equal(mask('POST https://app:p%40ssw0rd@Db7.example/x failed'), 'POST ******** failed');
  assert.equal(mask('ENOTFOUND db7.example'), 'ENOTFOUND ********.********');
  assert.equal(mask('"p@ssw0rd" of app is not applied'), '"p@********" of ******** is not applied');
  assert.equal(mask(JSON.stringify('a "b" c\n')), '"********"');
});

test('keeps the common words of an address readable, unless they are a whole value or a password', () => {
  const message = 'The schema registry returned 409';
  const mask = createValueMask(['http://db7:8081/schema-registry']);
  assert.equal(mask(message), message);
  assert.equal(mask('GET http://db7:8081/schema-registry failed at db7'), 'GET ******** failed at ********');
  for (const value of ['registry', 'http://app:registry@db7/schema', 'http://db7/schema?password=registry'])
    assert.equal(createValueMask([value])(message), 'The schema ******** returned 409');
});

test('the traces and dead letters of a worker do not show the value of a placeholder', () =>
  SimulatedConnect.run(async (simulation) => {
    const sink = defineSink({
      name: 'own',
      doc: '',
      configDef: { token: nonEmptyString(''), fails: oneOf('', ['open', 'write', 'retry', 'record']) },
      open({ config: { token, fails } }) {
        const error = new (fails === 'retry' ? RetriableError : Error)(`${token} is wrong`);
        if (fails === 'open') throw error;
        return {
          write: async (records, { reject }) =>
            fails === 'record' ? reject(records[0]!, error) : Promise.reject(error),
        };
      },
    });
    await simulation.createTopic('clicks');
    await simulation.produce('clicks', 1);
    const access = workerAccess({ TOKEN: 'hunter2' }, { env: ['TOKEN'] }, []);
    const worker = await simulation.startWorker([sink], { access });
    const config = {
      'connector.class': 'own',
      topics: 'clicks',
      token: '${env:TOKEN}',
      'errors.tolerance': 'all',
      'errors.deadletterqueue.topic.name': 'letters',
    };
    for (const fails of ['open', 'write', 'retry', 'record'])
      await worker.writeConfigs(configRecord(fails, { ...config, fails }));
    await simulation.sleep(10 * SECOND);
    const texts = ['open', 'write', 'retry'].map((name) => worker.states.task(name, 0)!.trace!);
    const assign = [{ topic: 'letters', partition: 0 }];
    const { value: letter } = await simulation.kafka.consumer({ assign, from: 'earliest' }).records().next();
    texts.push([...letter!.headers].map(([, value]) => Buffer.from(value!).toString()).join());
    for (const text of texts) {
      assert.match(text, /\*{8} is wrong/);
      assert.doesNotMatch(text, /hunter2/);
    }
  }));

test('the status topic and the log do not show a password that an error quotes', () =>
  SimulatedConnect.run(async (simulation) => {
    const failures = ['open', 'write', 'retry'];
    const sink = defineSink({
      name: 'own',
      doc: '',
      configDef: { word: secret(nonEmptyString('')), url: nonEmptyString(''), fails: oneOf('', failures) },
      open({ config: { word, url, fails }, logger }) {
        const err = new (fails === 'retry' ? RetriableError : Error)(`${word} is wrong for ${url}`);
        logger.warn({ event: 'own.failed', err }, 'login failed');
        if (fails === 'open') throw err;
        return { write: () => Promise.reject(err) };
      },
    });
    await simulation.createTopic('clicks');
    await simulation.produce('clicks', 1);
    const worker = await simulation.startWorker([sink]);
    const config = { 'connector.class': 'own', topics: 'clicks', word: 'hunter2', url: 'db://a:hunter3@db7' };
    for (const fails of failures) await worker.writeConfigs(configRecord(fails, { ...config, fails }));
    await simulation.sleep(10 * SECOND);
    for (const value of [simulation.logged, ...failures.map((name) => worker.states.task(name, 0))]) {
      const text = inspect(value, { depth: null, maxArrayLength: null });
      assert.match(text, /\*{8} is wrong for db:\/\/a:\*{8}@db7/);
      assert.doesNotMatch(text, /hunter/);
    }
  }));
