// Tests of backup-and-restore.md and continuous-backup.md, and of the migration in cluster.md.
import assert from 'node:assert/strict';
import { eventually } from '@moldau/runtime/test-support';
import { UPLOAD_LARGE_BATCHES } from '../../../harness/services.ts';
import { POLLING } from '../fixture/host.ts';
import { DATA, DATABASE_URL } from '../fixture/site.ts';
import { CLUSTER, defineProcedure, type Procedure } from '../procedure.ts';
import { assertShows } from './runbook.ts';

const PAGE = 'backup-and-restore.md';
/** The second record is stored in an object, and the first in PostgreSQL. */
const ORDERS = ['small', 'large'.padEnd(500_000, '.')];

const singleProcess = defineProcedure({
  name: 'restore-a-single-process',
  modes: ['local-secure', 'local'],
  blocks: { backup: `${PAGE}#a-single-process tar -czf`, restore: `${PAGE}#a-single-process tar -xzf` },
  async run(site, { backup, restore }) {
    await site.startBroker();
    await site.produce('orders', ['saved']);
    await site.host.run(backup);
    await site.waitUntilReady();
    await site.produce('orders', ['lost']);
    await site.host.run(restore);
    await site.waitUntilReady();
    await site.produce('orders', ['new']);
    assert.deepEqual(await site.consume('orders'), ['saved', 'new']);
  },
});

const continuous = defineProcedure({
  name: 'back-up-continuously',
  modes: ['local'],
  blocks: {
    start: 'continuous-backup.md#starting-the-backup',
    restore: 'continuous-backup.md#restoring moldau restore s3:',
    resume: 'continuous-backup.md#restoring shop-2',
    diagnosis: 'runbook.md#moldaubackupstale',
    recover: 'continuous-backup.md#bringing-back-a-deleted-topic moldau restore',
    mirror: 'continuous-backup.md#bringing-back-a-deleted-topic moldau mirror',
  },
  async run(site, blocks) {
    const { host } = site;
    const kcat = 'kcat -q -m 30 -b 127.0.0.1:9092';
    await site.startServices();
    const original = await host.start(blocks.start);
    await site.produce('orders', ['saved'], kcat);
    await eventually(async () => {
      await host.sh('rm -rf drill; moldau restore s3://my-backups/shop --data drill --topic orders');
      await host.sh('grep -rq saved drill/logs');
    }, POLLING);
    const beforeDeletion = new Date().toISOString();
    await host.sh('moldau topics delete orders --yes');

    const [recover, serve] = blocks.recover.commands;
    await host.run(recover!, { replace: { '-10m': beforeDeletion } });
    const second = await host.start(serve!);
    await host.run(blocks.mirror);
    await second.terminate();
    await site.produce('orders', ['lost'], kcat);
    assert.deepEqual(await site.consume('orders', kcat), ['saved', 'lost']);
    await original.terminate();

    await host.run(blocks.restore, { replace: { '2027-01-05T09:30Z': beforeDeletion } });
    const intruder = await host.start(blocks.resume, { replace: { 'shop-2': 'shop' } });
    await assertShows(site, blocks.diagnosis, /another data directory/, { replace: { HOST: '127.0.0.1' } });
    await intruder.terminate();
    const restored = await host.start(blocks.resume);
    await site.produce('orders', ['new'], kcat);
    assert.deepEqual(await site.consume('orders', kcat), ['saved', 'new']);
    await restored.terminate();
    await host.sh('moldau restore s3://my-backups/shop-2 --data again && grep -rq new again/logs/orders-0');
  },
});

const cluster = defineProcedure({
  name: 'restore-a-cluster',
  modes: CLUSTER,
  blocks: {
    dump: `${PAGE}#backing-up-a-cluster pg_dump`,
    grace: `${PAGE}#backing-up-a-cluster configs set`,
    restore: `${PAGE}#the-restore-drill pg_restore`,
    verify: `${PAGE}#the-restore-drill moldau cluster verify`,
    drill: `${PAGE}#the-restore-drill --read-only`,
    cleanUp: `${PAGE}#the-restore-drill dropdb`,
    preview: `${PAGE}#restoring-from-a-backup moldau takeover`,
    takeover: `${PAGE}#restoring-from-a-backup takeover --accept-data-loss`,
  },
  async run(site, blocks) {
    const { host } = site;
    await site.startBroker(host, UPLOAD_LARGE_BATCHES.join(' '));
    for (const value of ORDERS) await site.produce('orders', [value]);
    await host.run(blocks.grace);
    await host.run(blocks.dump);
    await site.produce('orders', ['lost', 'lost']);

    await host.run(blocks.restore);
    await host.run(blocks.verify);
    const [serve, consume] = blocks.drill.commands;
    const drill = await host.start(serve!);
    assert.equal(await host.run(consume!), `${ORDERS.join('\n')}\n`);
    await site.assertFails('kcat -b 127.0.0.1:19092 -P -t orders', /Policy violation/);
    await assert.rejects(host.run(blocks.takeover), /running|in use/);
    await drill.terminate();
    await host.run(blocks.cleanUp);
    assert.deepEqual(await site.consume('orders'), [...ORDERS, 'lost', 'lost']);

    await host.sh('systemctl stop moldau');
    await host.run(blocks.restore);
    assert.match(await host.run(blocks.preview, { status: 2 }), /^orders +0 +2 +3 +2 /m);
    await host.run(blocks.takeover);
    const replacement = await site.addHost('host-2');
    await site.installUnit(replacement);
    await replacement.sh(
      `sed -i 's|${DATABASE_URL}|postgres://moldau@db.internal/restored|' /etc/moldau/moldau.env`,
    );
    if (site.isSecure) await site.copySecurityFiles(replacement);
    await site.restartBroker(replacement);
    const kcat = `${site.kcat()} -b host-2:9092`;
    await site.produce('orders', ['new'], kcat);
    assert.deepEqual(await site.consume('orders', kcat), [...ORDERS, 'new']);
    assert.match(await replacement.sh('moldau configs get brokers'), /deletion.grace.ms +259200000/);
  },
});

const secrets = defineProcedure({
  name: 'back-up-the-secrets',
  modes: ['cluster-secure'],
  fullFormOnly: true,
  blocks: {
    copy: `${PAGE}#secrets-that-a-new-machine-needs mkdir`,
    verify: `${PAGE}#secrets-that-a-new-machine-needs --data secrets`,
  },
  async run(site, { copy, verify }) {
    const { host } = site;
    await site.startBroker();
    await site.produce('orders', ['one']);
    await host.run(verify, { status: 1 });
    await host.run(copy);
    await host.run(verify);
    await host.sh('systemctl stop moldau');

    const replacement = await site.addHost('host-2');
    await site.installUnit(replacement);
    const files = (await host.sh('ls secrets/security')).trim().split('\n');
    await site.copySecurityFiles(replacement, { files, from: '/root/secrets/security' });
    await site.restartBroker(replacement);
    assert.deepEqual(await site.consume('orders', `${site.kcat()} -b host-2:9092`), ['one']);
  },
});

const migrate = defineProcedure({
  name: 'migrate-to-a-cluster',
  modes: CLUSTER,
  fullFormOnly: true,
  blocks: { migrate: 'cluster.md#migrating-to-or-from-a-cluster' },
  async run(site, blocks) {
    const { host } = site;
    const serve = `moldau serve ${site.secureFlag} --listen 0.0.0.0:9092 --advertise host-1:9092`;
    const next = (): Promise<string> =>
      host.sh(`${site.kcat()} -G billing -X auto.offset.reset=earliest -c 1 orders`);
    const source = await host.start(`unset MOLDAU_CLUSTER MOLDAU_BUCKET; ${serve} --data ${DATA}`);
    await site.produce('orders', ['first']);
    assert.equal(await next(), 'first\n');
    await site.produce('orders', ['second']);
    await source.terminate();
    await host.sh(`mv ${DATA} data`);

    await host.run(blocks.migrate);
    await site.installUnit();
    if (site.isSecure) await site.copySecurityFiles(host, { from: '/root/data/security' });
    await site.restartBroker();
    assert.deepEqual(await site.consume('orders'), ['first', 'second']);
    assert.equal(await next(), 'second\n');
  },
});

export const BACKUP_PROCEDURES: readonly Procedure[] = [cluster, singleProcess, continuous, secrets, migrate];
