// Tests of standby.md, and of the runbook's entries for mirrors.
import assert from 'node:assert/strict';
import { eventually } from '@moldau/runtime/test-support';
import type { Block } from '../blocks.ts';
import { type Host, POLLING } from '../fixture/host.ts';
import type { Site } from '../fixture/site.ts';
import { defineProcedure, type Procedure } from '../procedure.ts';

const PAGE = 'standby.md';
const PASSWORD = 'a-long-password';
const CONFIRM = { append: '--yes' };
/** Exchanges the two machines in a command. */
const EXCHANGED = { replace: { 'host-1': 'OTHER', 'host-2': 'host-1', OTHER: 'host-2' } };

const SETUP = {
  user: `${PAGE}#creating-the-standby users set`,
  flags: `${PAGE}#creating-the-standby MOLDAU_FLAGS`,
  certificate: `${PAGE}#creating-the-standby certificates renew`,
  create: `${PAGE}#creating-the-standby mirror create`,
};

/** An application that knows only the name kafka.example, and the password that it got on host-1. */
class Application {
  readonly kcat: string;
  readonly #site: Site;

  constructor(site: Site) {
    this.#site = site;
    this.kcat = site.kcatAs('billing', PASSWORD, { broker: 'kafka.example' });
  }

  produce(...values: string[]): Promise<void> {
    return this.#site.produce('orders', values, this.kcat);
  }

  readAll(): Promise<string[]> {
    return this.#site.consume('orders', this.kcat);
  }

  /** Returns the records that the group `billing` has not committed yet, and commits them. */
  resume(): Promise<string[]> {
    return this.#site.consumeAsGroup('billing', 'orders', this.kcat);
  }

  async moveTo({ name }: Host): Promise<void> {
    await this.#site.host.sh(`sed -i 's/ kafka.example//; s/ ${name} /&kafka.example /' /etc/hosts`);
  }
}

/** Starts a primary whose application has consumed the first of three records, and creates its standby. */
async function createStandby(site: Site, blocks: Readonly<Record<keyof typeof SETUP, Block>>) {
  const { host: primary } = site;
  const [standby] = await Promise.all([site.addHost('host-2'), site.startBroker()]);
  const clusterId = /^Cluster (\S+)/m.exec(await primary.run(blocks.user))![1]!;
  standby.write('/root/mirror.password', primary.read('/root/mirror.password'));
  await site.installUnit(standby);
  await site.copySecurityFiles(standby);
  const flags = blocks.flags.text.replace('CLUSTER_ID', clusterId);
  standby.write('/etc/moldau/moldau.env', `${flags}\n`);
  await site.restartBroker(standby);
  for (const host of [primary, standby]) await host.run(blocks.certificate);

  await primary.sh(`echo ${PASSWORD} >billing.password; moldau users set billing --password-file billing.password
    moldau acls add billing may read,write topic orders; moldau acls add billing may read group billing
    moldau topics create orders --partitions 1`);
  const application = new Application(site);
  await eventually(() => application.produce('one'), POLLING);
  assert.deepEqual(await application.resume(), ['one']);
  await application.produce('two', 'three');
  await standby.run(blocks.create);
  return { primary, standby, application };
}

async function assertPrints(host: Host, script: string, expected: RegExp): Promise<void> {
  await eventually(async () => assert.match(await host.sh(script), expected), POLLING);
}

const plannedSwitch = defineProcedure({
  name: 'switch-to-a-standby',
  modes: ['local-secure'],
  blocks: {
    ...SETUP,
    status: `${PAGE}#monitoring`,
    inspect: `${PAGE}#rehearsing --dry-run`,
    drill: `${PAGE}#rehearsing drill-1`,
    fence: `${PAGE}#switching-without-loss acls add`,
    promote: `${PAGE}#switching-without-loss mirror promote`,
    reverse: `${PAGE}#reversing-the-mirror`,
  },
  async run(site, blocks) {
    const { primary, standby, application } = await createStandby(site, blocks);
    await primary.sh(`moldau topics create drill-1
      echo reminder | moldau produce orders --delay 1h --schedule-id cart-42
      echo '"string"' >order.avsc; moldau schemas register orders-value order.avsc`);
    await assertPrints(standby, 'moldau mirror status from-host-1', /^_schedules[^]*^_schemas[^]*^drill-1 /m);
    assert.match(
      await standby.run(blocks.status),
      /^from-host-1 +following .* 0$[^]*^orders +0 +running +3 +3 /m,
    );
    assert.match(await standby.run(blocks.inspect), /^one\ntwo\nthree\n[^]*still responding/);
    await standby.run(blocks.drill.commands[0]!, CONFIRM);
    await standby.run(blocks.drill.commands[1]!);
    for (const host of [primary, standby]) await host.sh('moldau topics delete drill-1 --yes');

    await application.produce('four');
    await primary.run(blocks.fence);
    await site.assertFails(`${application.kcat} -P -t orders`, /authorization failed/);
    const promoted = await standby.run(blocks.promote);
    assert.match(promoted, /The ACL "User:\* deny write topic \* from \*" is not copied/);
    assert.doesNotMatch(promoted, /Restart the/);
    await primary.run(blocks.reverse);
    await application.moveTo(standby);
    await application.produce('five');
    assert.deepEqual(await application.resume(), ['two', 'three', 'four', 'five']);
    assert.match(await standby.sh('moldau schemas get orders-value'), /string/);
    await standby.sh('moldau schedules deliver orders cart-42');
    const records = ['one', 'two', 'three', 'four', 'five', 'reminder'];
    await eventually(async () => assert.deepEqual(await application.readAll(), records), POLLING);

    await standby.run(blocks.fence);
    await primary.run(blocks.promote, EXCHANGED);
    await standby.run(blocks.reverse, EXCHANGED);
    await application.moveTo(primary);
    await application.produce('six');
    assert.deepEqual(await application.resume(), ['reminder', 'six']);
    assert.deepEqual(await application.readAll(), [...records, 'six']);
    await assertPrints(standby, 'moldau consume orders --exit', /reminder\nsix\n$/);
  },
});

const failover = defineProcedure({
  name: 'fail-over-to-a-standby',
  modes: ['local-secure'],
  blocks: {
    ...SETUP,
    failover: `${PAGE}#failing-over`,
    compare: `${PAGE}#failing-back --dry-run`,
    save: `${PAGE}#failing-back divergent.jsonl`,
    discard: `${PAGE}#failing-back --discard-divergent`,
    fence: `${PAGE}#switching-without-loss acls add`,
    promote: `${PAGE}#switching-without-loss mirror promote`,
  },
  async run(site, blocks) {
    const { primary, standby, application } = await createStandby(site, blocks);
    await assertPrints(standby, 'moldau groups lag billing', /orders +0 +1 +3 /);
    await standby.sh('ip link set eth0 down');
    await application.produce('lost');
    await primary.sh('systemctl kill --signal=KILL moldau; systemctl stop moldau');
    await standby.sh('ip link set eth0 up');
    const [failOver, remove] = blocks.failover.commands;
    assert.match(
      await standby.run(failOver!, CONFIRM),
      /\[missing-records\] Records that the source received/,
    );
    await standby.run(remove!);
    await application.moveTo(standby);
    await application.produce('new');
    assert.deepEqual(await application.resume(), ['two', 'three', 'new']);

    await site.restartBroker(primary);
    const divergent = /\[divergent-records\] orders-0: The offsets 3 to 3 of this cluster/;
    assert.match(await primary.run(blocks.compare, { status: 1 }), divergent);
    await primary.run(blocks.save, { replace: { '1200': '3' } });
    await standby.sh('moldau produce -F json', { input: primary.read('/root/divergent.jsonl') });
    await primary.run(blocks.discard);
    await standby.run(blocks.fence);
    assert.match(await primary.run(blocks.promote, EXCHANGED), /another id than in the source: orders/);
    await application.moveTo(primary);
    assert.deepEqual(await application.readAll(), ['one', 'two', 'three', 'new', 'lost']);
    assert.deepEqual(await application.resume(), ['lost']);
  },
});

const problems = defineProcedure({
  name: 'runbook-mirrors',
  modes: ['local-secure'],
  blocks: {
    ...SETUP,
    lagging: 'runbook.md#moldaumirrorlagging',
    raiseLimit: 'runbook.md#moldaumirrorlagging --rate-limit',
    stopped: 'runbook.md#moldaumirrorstopped',
    incomplete: 'runbook.md#moldaumirrorincomplete',
    copyAgain: `${PAGE}#stopped-partitions`,
  },
  async run(site, blocks) {
    const { primary, standby, application } = await createStandby(site, blocks);
    const named = { replace: { ' old': ' from-host-1' } };
    const assertShows = (block: Block, expected: RegExp): Promise<void> =>
      eventually(async () => assert.match(await standby.run(block, named), expected), POLLING);
    await standby.run(blocks.raiseLimit, named);
    await primary.sh('systemctl stop moldau; cp -a /var/lib/moldau backup');
    await assertShows(blocks.lagging, /^\[stalled\] orders-0: /m);
    await site.restartBroker(primary);
    await application.produce('four');
    await assertShows(blocks.stopped, /^orders +0 +running +4 /m);

    await primary.sh('systemctl stop moldau; rm -r /var/lib/moldau; cp -a backup /var/lib/moldau');
    await site.restartBroker(primary);
    await assertShows(blocks.stopped, /^\[diverged\] orders-0: /m);
    assert.match(await standby.sh('moldau consume orders --exit'), /four/);
    await standby.run(blocks.copyAgain, CONFIRM);
    await assertShows(blocks.stopped, /^orders +0 +running +3 /m);

    for (const host of [standby, primary]) await host.sh('moldau topics create audit');
    await assertShows(blocks.incomplete, /^\[topic-skipped\] audit: /m);
    await standby.sh('moldau topics delete audit --yes');
    await assertShows(blocks.incomplete, /^audit +1 +running /m);
    await primary.sh('moldau topics delete audit --yes');
    await assertShows(blocks.stopped, /^\[deleted\] audit-0: /m);
    await standby.sh(
      'moldau mirror failover from-host-1 --topics audit --yes; echo kept | moldau produce audit',
    );
  },
});

export const STANDBY_PROCEDURES: readonly Procedure[] = [plannedSwitch, failover, problems];
