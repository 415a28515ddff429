// The test of the migration guide. Apache Kafka runs on host-1 with TLS, SCRAM and ACLs, and Moldau on
// host-2.
import assert from 'node:assert/strict';
import { eventually, type ProgramProcess } from '@moldau/runtime/test-support';
import { NODE_CONFIGS } from '../../../harness/kafka-process.ts';
import { MIGRATION_GUIDE as PAGE } from '../blocks.ts';
import { POLLING } from '../fixture/host.ts';
import { SECURITY, type Site } from '../fixture/site.ts';
import { defineProcedure, type Procedure, SECURE } from '../procedure.ts';

const PASSWORD = 'a-long-password';
const KAFKA_CONFIGS = [
  'process.roles=broker,controller',
  'node.id=0',
  'listeners=SASL_SSL://:9092,PLAINTEXT://127.0.0.1:9093,CONTROLLER://127.0.0.1:9094',
  'advertised.listeners=SASL_SSL://kafka.example:9092,PLAINTEXT://127.0.0.1:9093',
  'listener.security.protocol.map=SASL_SSL:SASL_SSL,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT',
  'controller.listener.names=CONTROLLER',
  'controller.quorum.voters=0@127.0.0.1:9094',
  'log.dirs=/var/lib/kafka/data',
  'log.retention.hours=720',
  'ssl.keystore.type=PEM',
  'ssl.keystore.location=/root/kafka.pem',
  'sasl.enabled.mechanisms=SCRAM-SHA-512,PLAIN',
  // Kafka 4 rejects the SCRAM nonce of librdkafka before 2.6.1, which Debian's kcat uses.
  'listener.name.sasl_ssl.plain.sasl.jaas.config=' +
    `org.apache.kafka.common.security.plain.PlainLoginModule required user_billing="${PASSWORD}";`,
  'listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config=' +
    'org.apache.kafka.common.security.scram.ScramLoginModule required;',
  'authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'super.users=User:admin;User:ANONYMOUS',
  ...NODE_CONFIGS,
];

/** Starts Kafka with the users `admin` and `billing`, and writes its CA to kafka-ca.pem. */
async function startKafka(site: Site): Promise<ProgramProcess> {
  const { host } = site;
  for (const tool of ['kafka-storage.sh', 'kafka-server-start.sh'] as const)
    await site.installKafkaTool(tool);
  host.write('/root/server.properties', `${KAFKA_CONFIGS.join('\n')}\n`);
  const admin = `SCRAM-SHA-512=[name=admin,password=${PASSWORD}]`;
  await host.sh(`openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=kafka.example \\
      -addext subjectAltName=DNS:kafka.example -keyout kafka.pem -out kafka-ca.pem
    cat kafka-ca.pem >>kafka.pem
    kafka-storage.sh format -t migratemigratemigrateg -c server.properties -S '${admin}'`);
  const logging =
    'JAVA_TOOL_OPTIONS="-Xmx384m -Dorg.slf4j.simpleLogger.log.kafka.server.KafkaRaftServer=info"';
  return await host.start(`${logging} kafka-server-start.sh server.properties`, {
    readyPattern: /Kafka Server started/,
  });
}

const migrate = defineProcedure({
  name: 'migrate-from-kafka',
  modes: SECURE,
  blocks: {
    identify: `${PAGE}#1-prepare-both-clusters brokers list`,
    serve: `${PAGE}#1-prepare-both-clusters moldau serve`,
    users: `${PAGE}#1-prepare-both-clusters users set`,
    create: `${PAGE}#2-create-the-mirror mirror create`,
    update: `${PAGE}#2-create-the-mirror mirror update`,
    status: `${PAGE}#3-wait-for-the-copy`,
    fence: `${PAGE}#4-promote-the-mirror acls add`,
    promote: `${PAGE}#4-promote-the-mirror --dry-run`,
    finish: `${PAGE}#5-move-the-clients`,
    rollBack: `${PAGE}#rolling-back`,
    adopt: `${PAGE}#adopting-a-stopped-node`,
    dump: `${PAGE}#inspecting-log-files-with-dump-log`,
  },
  async run(site, blocks) {
    const { host } = site;
    const [kafka, target] = await Promise.all([startKafka(site), site.addHost('host-2')]);
    target.write('/root/kafka-ca.pem', host.read('/root/kafka-ca.pem'));
    for (const user of ['kafka-admin', 'billing', 'mirror']) target.write(`/root/${user}.password`, PASSWORD);
    const onKafka = site.kcatAs('billing', PASSWORD, {
      broker: 'kafka.example',
      ca: 'kafka-ca.pem',
      mechanism: 'PLAIN',
    });
    const onMoldau = site.kcatAs('billing', PASSWORD, { broker: 'moldau.example', ca: 'ca.pem' });
    const resume = (kcat: string): Promise<string[]> => site.consumeAsGroup('billing', 'orders', kcat);
    const dump = (kcat: string): Promise<string> => host.sh(`${kcat} -C -e -t orders -f '%p %o %T %s\\n'`);

    const clusterId = /^Cluster (\S+)/m.exec(await target.run(blocks.identify))![1]!;
    await target.sh(`moldau topics create orders --partitions 1 --profile kafka
      moldau acls add billing may read,write topic orders --profile kafka
      moldau acls add billing may read group billing --profile kafka
      moldau acls add billing may write transactional-id checkout --profile kafka`);
    // The marker takes an offset, so a copy that renumbered the records would differ.
    await site.produce('orders', ['one', 'two'], `${onKafka} -X transactional.id=checkout`);
    assert.deepEqual(await resume(onKafka), ['one', 'two']);

    await target.start(blocks.serve.commands[0]!, { replace: { CLUSTER_ID: clusterId } });
    host.write('/root/ca.pem', target.read(`${SECURITY}/ca.pem`));
    await target.run(blocks.users);
    await target.run(blocks.create);
    await target.run(blocks.update);
    await site.produce('orders', ['three'], onKafka);
    await eventually(async () => assert.equal(await dump(onMoldau), await dump(onKafka)), POLLING);
    assert.match(await target.run(blocks.status), /^orders +1 +running +0 /m);
    assert.match(await target.sh('moldau configs get topic orders'), /^retention.ms +30d /m);
    await site.assertFails(`${onMoldau} -P -t orders`, /Policy violation/);
    assert.deepEqual(await resume(onKafka), ['three']);

    const producer = await host.start(
      `echo READY now; while sleep 0.2; do echo late | ${onKafka} -P -t orders; done`,
    );
    const blocked = await target.run(blocks.promote.commands[1]!, { status: 1, append: '--yes' });
    assert.match(blocked, /\[still-writing\] orders/);
    await target.run(blocks.fence);
    await producer.exited;
    assert.doesNotMatch(await target.run(blocks.promote, { append: '--yes' }), /Restart/);
    await target.run(blocks.finish);
    assert.equal(await dump(onMoldau), await dump(onKafka));
    await site.produce('orders', ['new'], `${onMoldau} -X transactional.id=checkout`);
    const records = await site.consume('orders', onMoldau);
    assert.equal(records.at(-1), 'new');
    assert.deepEqual(await resume(onMoldau), records.slice(3));

    await target.run(blocks.rollBack);
    assert.deepEqual(await site.consume('orders', onKafka), records);

    await kafka.terminate();
    await host.sh('unset MOLDAU_CLUSTER MOLDAU_BUCKET');
    await host.run(blocks.adopt);
    assert.match(await host.run(blocks.dump), /three/);
    const serve = 'moldau serve --data data --listen 0.0.0.0:9092 --advertise host-1:9092';
    await site.assertFails(serve, /without ACLs/);
    await host.start(`${serve} --reset-security`);
    const adopted = 'kcat -q -m 30 -b host-1:9092';
    assert.deepEqual(await site.consume('orders', adopted), records);
    assert.deepEqual(await resume(adopted), records.slice(3));
  },
});

export const MIGRATION_PROCEDURES: readonly Procedure[] = [migrate];
