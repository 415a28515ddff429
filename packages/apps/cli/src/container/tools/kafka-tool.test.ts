// Tier: ci, because it is slow.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import test from 'node:test';
import { promisify } from 'node:util';
import { createCa, issueCertificate } from '@moldau/broker/certificates';
import { connect } from '@moldau/client';
import { createTestCa, freePort } from '@moldau/runtime/test-support';
import { CLI } from '../../../test-support/cli-file.ts';
import { serveFromEnvironment } from '../../../test-support/container-environment.ts';
import { createTempDirectory } from '../../../test-support/serve-process.ts';
import { KAFKA_TOOLS, translateKafkaTool } from './kafka-tool.ts';

function translate(line: string): string {
  const [script, ...args] = line.split(' ');
  const { invocations, brokers, file } = translateKafkaTool(script!, args);
  const commands = invocations.map(({ argv, environment = {} }) =>
    [...argv, ...Object.values(environment)].join(' '),
  );
  return [commands.join('; '), brokers, file].filter((part) => part !== undefined).join(' @ ');
}

test('translates the health checks and init commands of compose files', () => {
  const acl = '--principal User:a --host *';
  for (const [line, expected] of Object.entries({
    'kafka-topics.sh --bootstrap-server localhost:9092 --list': 'topics list --quiet @ localhost:9092',
    'kafka-topics --create --if-not-exists --topic a --partitions=3 --config x=1 --config y=2':
      'topics create --if-not-exists --partitions 3 --config x=1 --config y=2 a',
    'kafka-topics --describe --command-config c': 'topics describe * @ c',
    'kafka-topics --alter --topic a --partitions 3': 'topics add-partitions --yes --total 3 a',
    'kafka-broker-api-versions --bootstrap-server=a:1': 'brokers describe @ a:1',
    'kafka-metadata-quorum.sh --bootstrap-server a:1 describe --status': 'brokers quorum @ a:1',
    'kafka-console-consumer.sh --topic a --from-beginning --max-messages 1':
      'consume --from start --count 1 a',
    'cub kafka-ready -b a:1 1 20 -c c -s SSL': 'kafka-ready 1 20 @ a:1 @ c',
    'ub kafka-ready 1 20 --bootstrap-servers=a:1': 'kafka-ready 1 20 @ a:1',
    'kafka-configs --alter --entity-type topics --entity-name a --add-config x=1,y=[2,3] --delete-config z':
      'configs set topic a x=1 y=2,3; configs unset topic a z',
    'kafka-configs --alter --entity-type brokers --entity-default --add-config x=1':
      'configs set brokers x=1',
    'kafka-configs --describe --topic a --all': 'configs get topic a --all',
    'kafka-configs --alter --user a --add-config SCRAM-SHA-256=[iterations=8192,password=b,c],producer_byte_rate=1':
      'users set a --mechanism SCRAM-SHA-256 --keep-static-password ' +
      '--password-env MOLDAU_NEW_PASSWORD --iterations 8192 b,c; ' +
      'quotas set --user a --quota producer_byte_rate=1',
    'kafka-acls --add --allow-principal User:a --consumer --topic t --group g': `acls add --topic t ${acl} --operation read,describe; acls add --group g ${acl} --operation read`,
    'kafka-acls --add --deny-principal User:a --topic t --resource-pattern-type PREFIXED': `acls add --topic t --prefixed ${acl} --deny --operation all`,
    'kafka-acls --add --allow-principal User:* --deny-principal User:a --topic t': `acls add --topic t ${acl} --deny --operation all; acls add --topic t --principal User:* --host * --operation all`,
  }))
    assert.equal(translate(line), expected);
});

test('rejects what it cannot translate', () => {
  for (const [line, reason] of Object.entries({
    'kafka-topics.sh --list --zookeeper a': /not support --zookeeper/,
    'kafka-topics.sh --list --delete': /not support --delete/,
    'kafka-topics.sh --version': /supports only --list, --create/,
    'kafka-topics.sh --create --topic': /--topic needs a value/,
    'kafka-configs --alter --user a --client b --add-config x=1': /Specify one entity/,
    'kafka-configs --alter --topic a --add-config x=1,2': /must have the form/,
    'kafka-configs --alter --user a --add-config SCRAM-SHA-256=[password=b],SCRAM-SHA-512=[password=c]':
      /same password/,
    'kafka-configs --alter --entity-type users --entity-default --add-config SCRAM-SHA-256=[password=b]':
      /needs the name of a user/,
    'kafka-acls --add --topic a': /needs a resource, and --allow-principal/,
    'cub kafka-ready -z a:1 1 20': /not support -z/,
    constructor: /is not supported/,
  } satisfies Record<string, RegExp>))
    assert.throws(() => translate(line), reason, line);
});

test('the Dockerfile links every supported script', () => {
  const dockerfile = readFileSync(
    new URL('../../../../../../deploy/docker/Dockerfile', import.meta.url),
    'utf8',
  );
  assert.deepEqual(/for tool in ([^;]+);/.exec(dockerfile)![1]!.split(/[\s\\]+/), KAFKA_TOOLS);
});

const ca = createTestCa();

test("runs an init container's commands against a secured broker", { skip: ca === undefined }, async (t) => {
  const directory = createTempDirectory(t);
  const write = (name: string, content: string | Uint8Array): string => {
    writeFileSync(join(directory, name), content);
    return join(directory, name);
  };
  const validity = { nowMs: Date.now(), days: 1 };
  const brokerCa = createCa({ name: 'brokers', ...validity });
  const own = issueCertificate(brokerCa, { name: 'broker', hosts: ['another.example'], ...validity });
  const client = ca!.sign('/CN=client');
  const address = `127.0.0.1:${await freePort()}`;
  const properties = `security.protocol=SASL_SSL
sasl.mechanism=PLAIN
sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username="admin" password="secret";
ssl.truststore.location=${write('ca.pem', ca!.cert + brokerCa.certificate)}
ssl.keystore.location=${write('client.p12', ca!.toPkcs12(client, 'store'))}
ssl.keystore.password=store
`;
  const anyHost = write('any-host.properties', `${properties}ssl.endpoint.identification.algorithm=\n`);
  const run = (line: string, file = anyHost) =>
    promisify(execFile)(process.execPath, [
      CLI,
      ...`kafka-tool ${line} --bootstrap-server SASL_SSL://${address}`.split(' '),
      `--command-config=${file}`,
    ]);
  const ready = run('cub kafka-ready 1 120');
  serveFromEnvironment(t, {
    KAFKA_CFG_LISTENERS: `SASL_SSL://${address}`,
    KAFKA_CFG_LOG_DIRS: join(directory, 'data'),
    KAFKA_CFG_SSL_KEYSTORE_LOCATION: write('broker.pem', own.key + own.certificate),
    KAFKA_CFG_AUTHORIZER_CLASS_NAME: 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    KAFKA_CFG_SUPER_USERS: 'User:admin',
    KAFKA_TLS_TRUSTSTORE_FILE: join(directory, 'ca.pem'),
    KAFKA_TLS_SASL_SSL_CLIENT_AUTH: 'required',
    KAFKA_CLIENT_USERS: 'admin',
    KAFKA_CLIENT_PASSWORDS: 'secret',
  });
  await ready;
  await assert.rejects(run('cub kafka-ready 2 1'), { code: 1 });
  await assert.rejects(run('kafka-topics --list', write('strict.properties', properties)), /certificate/);
  await run(
    'kafka-configs --alter --user app --add-config SCRAM-SHA-256=[password=pw],SCRAM-SHA-512=[password=pw]',
  );
  await run('kafka-acls --add --allow-principal User:app --producer --topic orders');
  await using kafka = connect({
    brokers: [address],
    tls: { ...client, rejectUnauthorized: false },
    sasl: { mechanism: 'SCRAM-SHA-256', username: 'app', password: 'pw' },
  });
  await kafka.admin.topics.create({ topic: 'orders' });
  await kafka.producer().send('orders', { value: 'x' });
  await assert.rejects(kafka.admin.topics.create({ topic: 'other' }), { code: 'TOPIC_AUTHORIZATION_FAILED' });
});
