// Tests of installing.md, systemd.md and upgrading.md, and of the processes in cluster.md.
import assert from 'node:assert/strict';
import { cpSync } from 'node:fs';
import { basename } from 'node:path';
import { CLEAN_EXIT, eventually } from '@moldau/runtime/test-support';
import { buildPackedRelease } from '../../../harness/release-builds.ts';
import type { Block } from '../blocks.ts';
import { type Host, POLLING } from '../fixture/host.ts';
import { DATA, generatedPassword, type Site } from '../fixture/site.ts';
import { CLUSTER, defineProcedure, LOCAL, type Procedure } from '../procedure.ts';

const RECORDS = ['one', 'two', 'three'];
const NEW_VERSION = { replace: { NEW_VERSION: 'next' } };

const install = defineProcedure({
  name: 'install',
  modes: ['local'],
  blocks: { unpack: 'installing.md#installing sha256sum' },
  async run(site, { unpack }) {
    const { host } = site;
    cpSync(await buildPackedRelease(), host.path('/root'), { recursive: true });
    await host.sh('umount /opt/moldau-* && rm -r /opt/moldau* /usr/local/bin/moldau');
    assert.match(
      await host.run(unpack, { replace: { 'linux-x64': `linux-${process.arch}` } }),
      /: OK$[^]*^\d+\.\d+\.\d+/m,
    );
    await site.startBroker();
    await site.produce('orders', RECORDS);
    assert.deepEqual(await site.consume('orders'), RECORDS);
  },
});

const systemd = defineProcedure({
  name: 'systemd',
  modes: ['local-secure'],
  blocks: {
    install: 'systemd.md#installing',
    flags: 'systemd.md#configuring MOLDAU_FLAGS=',
    restart: 'systemd.md#configuring systemctl restart',
    users: 'systemd.md#configuring',
    override: 'systemd.md#configuring BindPaths',
  },
  async run(site, blocks) {
    const { host } = site;
    const property = async (name: string): Promise<string> =>
      (await host.sh(`systemctl show moldau --value -p ${name}`)).trim();
    await host.run(blocks.install);
    const local = 'kcat -q -m 60 -b 127.0.0.1:9092';
    await host.sh('until curl -fs 127.0.0.1:9080/readyz; do sleep 0.2; done');
    await site.produce('orders', RECORDS, local);
    await site.assertFails('kcat -b host-1:9092 -L', /Connection refused/);
    const pid = await host.brokerPid();
    assert.match(host.read(`/proc/${pid}/status`), /^CapBnd:\t0+\n[^]*^NoNewPrivs:\t1\nSeccomp:\t2$/m);
    await site.assertFails(`nsenter -t ${pid} -m touch /etc/changed`, /Read-only file system/);

    host.write('/etc/moldau/moldau.env', `${host.read('/etc/moldau/moldau.env')}${blocks.flags.text}\n`);
    await host.run(blocks.restart);
    await site.waitUntilReady();
    const password = generatedPassword(await host.run(blocks.users));
    await host.sh(
      `${site.kcatAs('billing', password, { ca: '/etc/moldau/ca.pem' })} -b kafka.example:9092 -L`,
    );

    await host.sh('systemctl kill --signal=KILL moldau');
    await eventually(async () => assert.equal(await property('NRestarts'), '1'), POLLING);
    await eventually(() => site.waitUntilReady(), POLLING);
    await host.sh('systemctl stop moldau');
    assert.equal(await property('ExecMainStatus'), '0');

    host.write('/etc/systemd/system/moldau.service.d/override.conf', blocks.override.text);
    await host.sh(`cp -a ${DATA} /mnt/records && rm -r ${DATA}/{logs,metadata} && systemctl daemon-reload`);
    await site.restartBroker();
    assert.deepEqual(await site.consume('orders'), RECORDS);

    host.write('/etc/moldau/moldau.env', 'MOLDAU_FLAGS=--no-such-flag\n');
    await host.sh('systemctl restart moldau');
    await eventually(async () => assert.equal(await property('SubState'), 'failed'), POLLING);
  },
});

/** Both versions are this build. The operations suite upgrades from the previous release. */
function unpackNewVersion(site: Site, host: Host): Promise<string> {
  const next = '/opt/moldau-next-linux-x64';
  return host.sh(`mkdir ${next} && mount --bind /opt/${basename(site.release)} ${next}`);
}

async function assertRunsNewVersion(host: Host): Promise<void> {
  assert.match(await host.sh(`ps -o args= -p ${await host.brokerPid()}`), /^\/opt\/moldau-next-/);
}

const upgradeSingleProcess = defineProcedure({
  name: 'upgrade-single-process',
  modes: LOCAL,
  blocks: {
    stop: 'upgrading.md#a-single-process systemctl stop',
    link: 'upgrading.md#a-single-process ln -sfn',
    ready: 'upgrading.md#a-single-process moldau health',
  },
  async run(site, { stop, link, ready }) {
    const { host } = site;
    await site.startBroker();
    await site.produce('orders', RECORDS);
    await unpackNewVersion(site, host);
    await host.run(stop);
    await host.run(ready, { status: 1 });
    await host.run(link, NEW_VERSION);
    await host.sh('systemctl start moldau');
    await eventually(() => host.run(ready), POLLING);
    await assertRunsNewVersion(host);
    assert.deepEqual(await site.consume('orders'), RECORDS);
  },
});

export const UPGRADE_BLOCKS = {
  status: 'upgrading.md#a-cluster moldau cluster status',
  restart: 'upgrading.md#a-cluster ln -sfn',
  ready: 'upgrading.md#a-cluster moldau health',
};

/** Upgrades the running brokers of host-1 and host-2 under load. */
export async function upgradeCluster(
  site: Site,
  hosts: readonly Host[],
  { status, restart, ready }: Readonly<Record<keyof typeof UPGRADE_BLOCKS, Block>>,
): Promise<void> {
  await site.host.sh('moldau topics create invoices --partitions 1 --replication-factor 2');
  // The producer writes until the file exists, and then prints the number of records.
  const load = 'while [ ! -e /tmp/done ]; do echo $((++n)); sleep 0.05; done; echo $n >/tmp/count';
  const producer = await site.host.start(
    `echo READY now; { ${load}; } | ${site.kcat()} -b host-1:9092,host-2:9092 -E -P -t invoices -X enable.idempotence=true`,
  );
  await eventually(() => site.host.run(status), POLLING);
  for (const host of hosts) {
    await unpackNewVersion(site, host);
    await host.run(restart, NEW_VERSION);
    await eventually(() => host.run(ready), POLLING);
    await assertRunsNewVersion(host);
  }
  site.host.write('/tmp/done', '');
  assert.equal(await producer.exited, CLEAN_EXIT, producer.log);
  const written = Array.from({ length: Number(site.host.read('/tmp/count')) }, (_, index) => `${index + 1}`);
  assert.deepEqual(await site.consume('invoices'), written);
}

const everyCore = defineProcedure({
  name: 'every-core',
  modes: CLUSTER,
  blocks: { serve: 'cluster.md#using-every-core' },
  async run(site, { serve }) {
    const { host } = site;
    await host.start(serve, { append: `${site.secureFlag} --data ${DATA}` });
    const cores = Number(await host.sh('nproc'));
    const { brokers } = JSON.parse(await host.sh(`${site.kcat()} -L -J`)) as { brokers: { name: string }[] };
    // Too little memory lowers the number.
    assert.ok(brokers.length >= Math.min(cores, 2) && brokers.length <= cores, JSON.stringify(brokers));
    await site.assertBrokers(brokers.map((_, index) => `host-1:${9092 + index}`));
    await site.produce('orders', RECORDS);
    assert.deepEqual(await site.consume('orders'), RECORDS);
  },
});

const fewerDiskWrites = defineProcedure({
  name: 'fewer-disk-writes',
  modes: LOCAL,
  blocks: {},
  async run(site) {
    const configs = '--set moldau.log.direct.write.min.bytes=24000 --set moldau.log.commit.linger.ms=5';
    await site.host.start(`moldau serve ${configs} ${site.secureFlag} --data ${DATA}`);
    const kcat = `${site.kcat()} -b 127.0.0.1:9092`;
    const records: string[] = [];
    // The first records of a partition go to the write-ahead log, until the partition has a segment.
    await eventually(async () => {
      const name = `record-${records.length}-`;
      records.push(name.padEnd(30_000, '.'));
      await site.produce('orders', records.slice(-1), kcat);
      assert.match(await site.host.sh(`grep -rl ${name} ${DATA}/logs`), /^\S+\/orders-0\/0+\.log\n$/);
    }, POLLING);
    assert.deepEqual(await site.consume('orders', kcat), records);
  },
});

export const DEPLOYMENT_PROCEDURES: readonly Procedure[] = [
  install,
  systemd,
  upgradeSingleProcess,
  everyCore,
  fewerDiskWrites,
];
