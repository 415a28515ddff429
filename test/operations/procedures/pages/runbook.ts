// Tests of runbook.md. Each causes the problem of an entry, checks that the diagnosis shows it, and applies
// the fix. The monitoring suite checks that the alerts fire and clear.
import assert from 'node:assert/strict';
import { eventually } from '@moldau/runtime/test-support';
import { root } from '../../../harness/install-cache.ts';
import { serviceScripts } from '../../../harness/services.ts';
import type { Command } from '../blocks.ts';
import { POLLING, type RunOptions } from '../fixture/host.ts';
import { DATA, SECURITY, type Site } from '../fixture/site.ts';
import { CLUSTER, defineProcedure, EVERY_MODE, type Procedure, SECURE } from '../procedure.ts';
import { UPGRADE_BLOCKS, upgradeCluster } from './deployment.ts';
import { servedCertificate } from './security.ts';

const CONFIRM = { append: '--yes' };

/** Runs a diagnosis on host-1, with the changes that the runbook's introduction prescribes. */
function diagnose(site: Site, block: Command, options: RunOptions = {}): Promise<string> {
  const credentials = `--cacert ${SECURITY}/ca.pem --user "admin:$(cat ${SECURITY}/admin.password)"`;
  const secured = site.isSecure && { 'http://HOST': `${credentials} https://host-1` };
  const replace = { ...secured, '--watch': '--watch --rounds 1', ...options.replace };
  return site.host.run(block, { ...options, replace });
}

/** Repeats a diagnosis until its output matches. */
export async function assertShows(
  site: Site,
  block: Command,
  pattern: RegExp,
  options?: RunOptions,
): Promise<void> {
  await eventually(async () => assert.match(await diagnose(site, block, options), pattern), POLLING);
}

/** The outages, a lost broker and an upgrade share a test, because starting a cluster is much of its cost. */
const cluster = defineProcedure({
  name: 'operate-a-cluster',
  modes: CLUSTER,
  blocks: {
    postgres: 'runbook.md#moldaupostgresunavailable',
    standby: 'runbook.md#moldaupostgresnosynchronousstandby',
    snapshot: 'runbook.md#moldaupostgressnapshotold',
    capacity: 'runbook.md#moldaupostgrescapacity',
    lease: 'runbook.md#moldauleaselost',
    store: 'runbook.md#moldauobjectstorageunavailable',
    produceErrors: 'runbook.md#moldauproduceerrors',
    maintenance: 'runbook.md#moldaumaintenancefailing',
    latency: 'runbook.md#moldauproducelatencyhigh',
    clusterDown: 'runbook.md#moldauclusterdown',
    unreachable: 'runbook.md#moldaubrokerunreachable',
    processDown: 'runbook.md#moldauprocessdown',
    underReplicated: 'runbook.md#moldauunderreplicatedpartitions',
    failovers: 'runbook.md#moldaurepeatedfailovers',
    eventLoop: 'runbook.md#moldaueventloopsaturated',
    elect: 'runbook.md#moldaueventloopsaturated elect-leaders',
    ...UPGRADE_BLOCKS,
  },
  async run(site, blocks) {
    const service = (command: string): Promise<string> =>
      site.database.sh(`"${serviceScripts()}"/${command}`);
    await site.startBroker();
    await site.produce('payments', ['one']);
    await service('postgres.sh stop');
    await assertShows(site, blocks.postgres.commands[0]!, /"id": ?"postgres"/);
    await assertShows(site, blocks.postgres.commands[1]!, /no response/, { status: 2 });
    await assertShows(site, blocks.lease.commands[0]!, /"id": ?"lease"/);
    await service('postgres.sh start');
    await assertShows(site, blocks.standby.commands[0]!, /"id": ?"postgres_standby"/);
    await assertShows(site, blocks.standby.commands[1]!, /\(0 rows\)/);
    await service('postgres.sh start-replica');
    await assertShows(site, blocks.standby.commands[1]!, /streaming +\| sync/);
    await assertShows(site, blocks.lease.commands[0]!, /"status": ?"ok"/);
    await assertShows(site, blocks.snapshot.commands[0]!, /"status": ?"ok"/);
    await assertShows(site, blocks.capacity.commands[0]!, /"status": ?"ok"/);
    await assertShows(site, blocks.lease.commands[1]!, /host-1:9092/);
    await site.produce('payments', ['two']);

    await service('s3.sh stop');
    for (const { commands } of [blocks.store, blocks.produceErrors]) {
      await assertShows(site, commands[0]!, /"id": ?"object_storage"/);
      await assertShows(site, commands[1]!, /s3:\/\/my-records|object stor/i, { status: 1 });
    }
    await site.produce('payments', ['three']);
    await service('s3.sh start');
    for (const block of [blocks.maintenance, blocks.latency])
      await assertShows(site, block, /All checks passed|^0 failed/m);
    assert.deepEqual(await site.consume('payments'), ['one', 'two', 'three']);

    const other = await site.addHost('host-2');
    await site.startBroker(other);
    await site.host.sh('moldau topics create orders --partitions 2 --replication-factor 2');
    await site.produce('orders', ['one']);
    await other.sh('systemctl kill --signal=KILL moldau; systemctl stop moldau');
    await site.assertBrokers(['host-1:9092']);
    await eventually(async () => {
      assert.doesNotMatch(await diagnose(site, blocks.processDown), /host-2/);
      assert.doesNotMatch(await diagnose(site, blocks.underReplicated), /host-2:9092 +live/);
      await diagnose(site, blocks.failovers);
    }, POLLING);
    assert.match(await site.host.journal(), /cluster\.(?:broker_disconnected|lease_expired)/);
    assert.deepEqual(await site.consume('orders'), ['one']);

    await site.restartBroker(other);
    await site.assertBrokers(['host-1:9092', 'host-2:9092']);
    await assertShows(site, blocks.unreachable, /health +no broker reports a problem/);
    await diagnose(site, blocks.elect);
    await assertShows(site, blocks.eventLoop, /^ +\d +1 +\d+ +1,0 +[01],[01] /m);
    assert.match(
      await site.host.sh(`${site.kcat()} -L -t orders`),
      /leader 0,[^]*leader 1,|leader 1,[^]*leader 0,/,
    );
    await assertShows(site, blocks.clusterDown, /(?:All checks passed|^0 failed)[^]*HTTP\/1.1 200/m);

    await upgradeCluster(site, [site.host, other], blocks);
  },
});

const consumers = defineProcedure({
  name: 'runbook-consumers',
  modes: EVERY_MODE,
  blocks: {
    stuck: 'runbook.md#moldauconsumergroupstuck',
    skip: 'runbook.md#moldauconsumergroupstuck groups seek',
    lagging: 'runbook.md#moldauconsumergrouplagging',
    stopped: 'runbook.md#moldauconsumergroupstopped',
    retire: 'runbook.md#moldauconsumergroupstopped groups delete',
    hanging: 'runbook.md#moldautransactionhanging',
    abort: 'runbook.md#moldautransactionhanging TRANSACTIONAL_ID',
    deadLetters: 'runbook.md#moldaudeadlettersfailing',
  },
  async run(site, blocks) {
    const { host } = site;
    const kcat = site.kcat();
    const consumeOne = (): Promise<string> =>
      host.sh(`${kcat} -G billing -X auto.offset.reset=earliest -c 1 orders`);
    await site.startBroker();
    await host.sh('moldau topics create orders --partitions 4');
    await host.sh(`echo first | ${kcat} -P -t orders -p 3`);
    assert.equal(await consumeOne(), 'first\n');
    await host.sh(`printf 'poison\\nthird\\n' | ${kcat} -P -t orders -p 3`);
    for (const block of [blocks.stuck, blocks.lagging, blocks.stopped])
      assert.match(await diagnose(site, block), /^billing +orders +3 +1 +3 +2\b/m);
    await diagnose(site, blocks.skip, CONFIRM);
    assert.equal(await consumeOne(), 'third\n');
    await diagnose(site, blocks.retire, CONFIRM);
    assert.equal(await consumeOne(), 'first\n');

    // kcat sends nothing until it has read a full buffer.
    const transaction = '-X transactional.id=checkout -X transaction.timeout.ms=900000';
    const producer = await host.start(
      `echo READY now; { seq 5000; cat; } | ${kcat} -P -t orders -p 0 ${transaction}`,
    );
    await host.sh(`${kcat} -C -t orders -p 0 -c 1 -X isolation.level=read_uncommitted`);
    await producer.kill();
    await site.produce('orders', ['blocked']);
    assert.deepEqual(await site.consume('orders'), []);
    assert.match(await diagnose(site, blocks.hanging), /^checkout +.*Ongoing/m);
    await diagnose(site, blocks.abort, { ...CONFIRM, replace: { TRANSACTIONAL_ID: 'checkout' } });
    await eventually(async () => assert.deepEqual(await site.consume('orders'), ['blocked']), POLLING);

    await host.sh('moldau configs set group mailers errors.deadletterqueue.topic.name=dlq.mails');
    assert.match(await diagnose(site, blocks.deadLetters), /errors.deadletterqueue.topic.name +dlq.mails/);
  },
});

const stuckGroups = defineProcedure({
  name: 'runbook-stuck-groups',
  modes: EVERY_MODE,
  blocks: {
    neverCommitted: 'runbook.md#moldauconsumergroupnevercommitted',
    shareStuck: 'runbook.md#moldausharegroupstuck',
    shareLagging: 'runbook.md#moldausharegrouplagging',
    lost: 'runbook.md#moldaujobslost',
    dead: 'runbook.md#moldaujobsdead queues dead',
    redrive: 'runbook.md#moldaujobsdead queues redrive',
  },
  async run(site, { neverCommitted, shareStuck, shareLagging, lost, dead, redrive }) {
    const { host } = site;
    await site.startBroker();
    await site.produce('orders', ['one', 'two']);
    const member = `${site.kcat()} -u -G billing -X auto.offset.reset=earliest -X enable.auto.commit=false orders`;
    await host.start(member, { readyPattern: /^two$/ });
    await assertShows(site, neverCommitted, /Stable[^]*orders/);

    // This member releases its first record, and then leaves.
    await host.sh('moldau configs set group mailers share.auto.offset.reset=earliest');
    await site.installKafkaTool('kafka-console-share-consumer.sh');
    const secured = site.isSecure ? `--command-config ${SECURITY}/java.properties` : '';
    await host.sh(`kafka-console-share-consumer.sh --bootstrap-server host-1:9092 ${secured} \\
      --group mailers --topic orders --max-messages 1 --release`);
    await assertShows(site, shareStuck, /^mailers +Empty +share /m);
    await assertShows(site, shareLagging, /^mailers +orders +0 +0 +2 +2\b/m);
    await assertShows(site, lost, /^mailers +active +0 +2 /m);

    await host.sh(`moldau topics create dlq.mailers
      moldau configs set topic dlq.mailers errors.deadletterqueue.group.enable=true
      moldau configs set group mailers errors.deadletterqueue.topic.name=dlq.mailers \\
        errors.deadletterqueue.copy.record.enable=true
      kafka-console-share-consumer.sh --bootstrap-server host-1:9092 ${secured} \\
        --group mailers --topic orders --max-messages 1 --reject`);
    const replace = { QUEUE: 'mailers' };
    await assertShows(site, dead, /dead .* one /, { replace });
    assert.match(await diagnose(site, redrive, { replace, append: '--to orders --yes' }), /1 job redriven/);
  },
});

const schedules = defineProcedure({
  name: 'runbook-schedules',
  modes: EVERY_MODE,
  blocks: {
    late: 'runbook.md#moldauscheduleddeliverylate',
    failed: 'runbook.md#moldauschedulesfailed schedules list',
    deliver: 'runbook.md#moldauschedulesfailed schedules deliver',
  },
  async run(site, { late, failed, deliver }) {
    const { host } = site;
    const value = 'x'.repeat(200);
    await site.startBroker();
    await host.sh('moldau topics create mails');
    await host.sh(`echo ${value} | moldau produce mails --delay 10s --schedule-id reminder-42`);
    await host.sh('moldau configs set topic mails max.message.bytes=150');
    await assertShows(site, late, /^mails +0 +1 /m);
    await assertShows(site, failed, /^reminder-42 .* failed .*max.message.bytes/m);
    await host.sh('moldau configs set topic mails max.message.bytes=1000');
    await diagnose(site, deliver);
    await eventually(async () => assert.deepEqual(await site.consume('mails'), [value]), POLLING);
  },
});

const resources = defineProcedure({
  name: 'runbook-resources',
  modes: EVERY_MODE,
  blocks: {
    connections: 'runbook.md#moldauconnectionsrejected',
    openFiles: 'runbook.md#moldauopenfilesnearlimit',
    heap: 'runbook.md#moldauheapnearlimit',
    metrics: 'runbook.md#moldaumetricsincomplete',
  },
  async run(site, blocks) {
    const { host } = site;
    await site.startBroker(host, '--set moldau.metrics.max.series=2000 --set max.connections=40');
    const leak = 'for i in $(seq 40); do exec {fd}<>/dev/tcp/host-1/9092; done; echo READY now; cat';
    const client = await host.start(leak);
    await site.assertFails(`${site.kcat().replace(' -q', '')} -L`, /Disconnected|SSL|reset/);
    assert.match(await diagnose(site, blocks.connections), /(?:^.*10\.0\.0\.1:9092 .*\n){30}/m);
    const replace = { PID: await host.brokerPid() };
    assert.ok(Number.parseInt(await diagnose(site, blocks.openFiles, { replace }), 10) > 40);
    await client.kill();
    await eventually(() => site.produce('orders', ['one']), POLLING);

    await host.sh('moldau topics create unused --partitions 500');
    assert.match(await diagnose(site, blocks.heap), /^unused +500 /m);
    await assertShows(site, blocks.metrics, /^moldau_metrics_truncated_series\{.*\} [1-9]/m);
    await host.sh('moldau topics delete unused --yes');
    await assertShows(site, blocks.metrics, /^moldau_metrics_dropped_series 0$/m);
  },
});

const expiringCertificate = defineProcedure({
  name: 'runbook-certificate',
  modes: SECURE,
  blocks: {
    show: 'runbook.md#moldaucertificateexpiring',
    renew: 'runbook.md#moldaucertificateexpiring certificates renew',
  },
  async run(site, { show, renew }) {
    const { host } = site;
    await site.startBroker();
    const before = await servedCertificate(host);
    const expiry = /^notAfter=(.*)$/m.exec(await diagnose(site, show))![1]!;
    assert.ok(before.includes(`Not After : ${expiry}`));
    await diagnose(site, renew);
    await eventually(async () => assert.notEqual(await servedCertificate(host), before), POLLING);
    await site.produce('orders', ['one']);
    await site.restartBroker();
    assert.deepEqual(await site.consume('orders'), ['one']);
  },
});

const connectors = defineProcedure({
  name: 'runbook-connectors',
  modes: EVERY_MODE,
  blocks: {
    failed: 'runbook.md#moldauconnectorfailed',
    restart: 'runbook.md#moldauconnectorfailed connect restart',
    stalled: 'runbook.md#moldauconnectorstalled',
    deadLetters: 'runbook.md#moldauconnectordeadletters',
    refused: 'runbook.md#moldaucollectorrefusesevents',
  },
  async run(site, { failed, restart, stalled, deadLetters, refused }) {
    const { host } = site;
    await site.startBroker();
    await host.start('moldau connect serve', { readyPattern: /8083/ });
    const archive = { 'connector.class': 'webhook', topics: 'orders', 'http.url': 'http://127.0.0.1:8000/' };
    const collect = { 'connector.class': 'http', topic: 'clicks' };
    host.write('/root/moldau.yaml', JSON.stringify({ connectors: { archive, collect } }));
    await host.sh('export MOLDAU_CONNECT_URL=http://127.0.0.1:8083');
    await eventually(() => host.sh('moldau apply'), POLLING);
    await assertShows(site, stalled, /topic.*orders/i);
    await host.sh('curl -s -X PUT http://127.0.0.1:9070/collect');
    await assertShows(site, refused, /collect +0 +method +1/);
    // No sink skips a change of a table, so its rejection fails the connector.
    await site.produce('orders', ['{"op":"c","before":null,"after":{"id":1},"source":{}}']);
    await assertShows(site, stalled, /ECONNREFUSED|refused/);

    const respond = `response.writeHead(fs.existsSync('${DATA}.accept') ? 200 : 422).end()`;
    const destination = `http.createServer((_, response) => ${respond}).listen(8000, () => console.log('READY now'))`;
    await host.start(`/opt/moldau/libexec/node -e "${destination}"`);
    await assertShows(site, failed, /FAILED[^]*422/);
    host.write(`${DATA}.accept`, '');
    await diagnose(site, restart);
    await eventually(
      () => host.sh('moldau groups lag connect-archive --max 0 | grep "orders  *0  *1  *1 "'),
      POLLING,
    );
    await site.produce('orders', ['malformed']);
    await assertShows(site, deadLetters, /Dead letters/);
  },
});

const streamProcessing = defineProcedure({
  name: 'runbook-streams',
  modes: ['local'],
  blocks: { late: 'runbook.md#moldaustreamsrecordslate', held: 'runbook.md#moldaustreamswatermarkheld' },
  async run(site, { late, held }) {
    await site.startBroker();
    const program = `
      import { connect } from '@moldau/client';
      import { startHeldApplication } from './test/harness/held-application.ts';
      await startHeldApplication(connect({ brokers: ['localhost:9092'] }), 'unpaid');
      console.log('READY now');`;
    await site.host.start(`env -C '${root}' /opt/moldau/libexec/node --input-type=module -e "${program}"`);
    await assertShows(site, late, /inputs +unpaid-orders, unpaid-payments[^]*unpaid-orders-1 +\d{4}-/);
    await assertShows(site, held, /unpaid-orders-0 +\S+ +unpaid-payments-0[^]*unpaid-payments +0 +1 +1 /);
  },
});

export const RUNBOOK_PROCEDURES: readonly Procedure[] = [
  cluster,
  consumers,
  stuckGroups,
  schedules,
  resources,
  expiringCertificate,
  connectors,
  streamProcessing,
];
