// Tests of the standby in recovery.md, and of the runbook's entries for mirrors.
import assert from 'node:assert/strict';
import { NodeClock } from '@moldau/runtime/node';
import { eventually } from '@moldau/runtime/test-support';
import type { Block } from '../blocks.ts';
import { type Host, POLLING } from '../fixture/host.ts';
import type { Site } from '../fixture/site.ts';
import { defineProcedure, type Procedure } from '../procedure.ts';

const PAGE = 'recovery.md';
const PASSWORD = 'a-long-password';
const CONFIRM = { append: '--yes' };

const SETUP = {
  token: `${PAGE}#adding-a-standby standby token`,
  flags: `${PAGE}#adding-a-standby MOLDAU_STANDBY_FLAGS`,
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
  await primary.sh('sudo -u moldau moldau certificates renew --data /var/lib/moldau --host kafka.example');
  await primary.sh(`echo ${PASSWORD} >billing.password; moldau users set billing --password-file billing.password
    moldau acls add billing may read,write topic orders; moldau acls add billing may read group billing
    moldau topics create orders --partitions 1`);
  const application = new Application(site);
  await eventually(() => application.produce('one'), POLLING);
  assert.deepEqual(await application.resume(), ['one']);
  await application.produce('two', 'three');

  await primary.run(blocks.token);
  await site.installUnit(standby);
  standby.write('/etc/moldau/join.token', primary.read('/etc/moldau/join.token'));
  await standby.sh('cat >>/etc/moldau/moldau.env', { input: blocks.flags.text });
  await site.restartBroker(standby);
  // The first round copies the offsets last, after the topics, users and ACLs.
  await assertPrints(standby, 'moldau groups lag billing', /orders +0 +1 +3 /);
  return { primary, standby, application };
}

async function assertPrints(host: Host, script: string, expected: RegExp): Promise<void> {
  await eventually(async () => assert.match(await host.sh(script), expected), POLLING);
}

/** A failover returns to the standby's point, which can be older than the records that it already shows. */
async function awaitPoint(standby: Host): Promise<void> {
  const sinceMs = new NodeClock().now();
  await eventually(async () => {
    const status = await standby.sh('moldau mirror status standby');
    assert(Date.parse(/\[consistent-point\].* (\S+Z)/.exec(status)?.[1] ?? '') >= sinceMs, status);
  }, POLLING);
}

const plannedSwitch = defineProcedure({
  name: 'switch-to-a-standby',
  modes: ['local-secure'],
  blocks: {
    ...SETUP,
    status: `${PAGE}#adding-a-standby mirror status`,
    switch: `${PAGE}#taking-over`,
    remove: `${PAGE}#removing-a-standby`,
  },
  async run(site, blocks) {
    const { primary, standby, application } = await createStandby(site, blocks);
    await primary.sh(`echo reminder | moldau produce orders --delay 1h --schedule-id cart-42
      echo '"string"' >order.avsc; moldau schemas register orders-value order.avsc`);
    await eventually(
      async () => assert.match(await standby.run(blocks.status), /^orders +0 +running +3 +3 /m),
      POLLING,
    );

    await application.produce('four');
    assert.doesNotMatch(await standby.run(blocks.switch), /Restart the/);
    // The name still leads to the former primary.
    await application.produce('five');
    assert.deepEqual(await application.resume(), ['two', 'three', 'four', 'five']);
    await application.moveTo(standby);
    assert.match(await standby.sh('moldau schemas get orders-value'), /string/);
    await standby.sh('moldau schedules deliver orders cart-42');
    const records = ['one', 'two', 'three', 'four', 'five', 'reminder'];
    await eventually(async () => assert.deepEqual(await application.readAll(), records), POLLING);

    await primary.sh('moldau topics create refunds; moldau acls add billing may read topic refunds');
    for (const kind of ['topics', 'acls']) assert.match(await standby.sh(`moldau ${kind} list`), /refunds/);
    await assertPrints(primary, 'moldau mirror status standby', /^refunds /m);
    await primary.sh('moldau topics delete refunds --yes');
    assert.doesNotMatch(await standby.sh('moldau topics list'), /refunds/);
    // The deletion of a copy must not reach the primary.
    await primary.sh('moldau mirror delete-copy standby orders refunds --yes');
    await primary.run(blocks.switch);
    await application.moveTo(primary);
    await application.produce('six');
    assert.deepEqual(await application.resume(), ['reminder', 'six']);
    assert.deepEqual(await application.readAll(), [...records, 'six']);
    await primary.sh('moldau schemas register refunds-value order.avsc');
    await assertPrints(standby, 'moldau mirror status', /^standby +following .* 0$/m);

    await standby.sh('systemctl stop moldau');
    await site.restartBroker(primary);
    assert.match(await primary.sh('moldau takeover --dry-run'), /standby .* has not responded/);
    await primary.run(blocks.remove);
    assert.match(await primary.sh('moldau takeover --dry-run'), /is not a drill/);
  },
});

const failover = defineProcedure({
  name: 'fail-over-to-a-standby',
  modes: ['local-secure'],
  blocks: {
    ...SETUP,
    takeover: `${PAGE}#taking-over`,
    replay: `${PAGE}#after-a-failover`,
  },
  async run(site, blocks) {
    const { primary, standby, application } = await createStandby(site, blocks);
    const register = (host: Host, type: string): Promise<string> =>
      host.sh(`echo '"${type}"' >type.avsc; moldau schemas register ${type}-value type.avsc`);
    await register(primary, 'int');
    await assertPrints(standby, 'moldau schemas list', /int-value/);
    await awaitPoint(standby);
    await standby.sh('ip link set eth0 down');
    await application.produce('lost');
    await register(primary, 'long');
    await primary.sh('systemctl kill --signal=KILL moldau; systemctl stop moldau');
    await standby.sh('ip link set eth0 up');
    assert.match(await standby.run(blocks.takeover, CONFIRM), /\[missing-records\] /);
    await application.moveTo(standby);
    await application.produce('new');
    await register(standby, 'string');
    assert.deepEqual(await application.resume(), ['two', 'three', 'new']);

    await site.restartBroker(primary);
    await assertPrints(primary, 'moldau mirror status standby', /^\[saved-records\] /m);
    await primary.run(blocks.replay);
    assert.doesNotMatch(await primary.run(blocks.takeover), /another id/);
    await application.moveTo(primary);
    assert.deepEqual(await application.readAll(), ['one', 'two', 'three', 'new', 'lost']);
    assert.deepEqual(await application.resume(), ['lost']);
    assert.deepEqual((await primary.sh('moldau schemas list')).match(/\w+-value/g), [
      'int-value',
      'long-value',
      'string-value',
    ]);
  },
});

const problems = defineProcedure({
  name: 'runbook-mirrors',
  modes: ['local-secure'],
  blocks: {
    ...SETUP,
    lagging: 'runbook.md#moldaumirrorlagging',
    raiseLimit: 'runbook.md#moldaumirrorlagging --rate-limit',
    stopped: 'runbook.md#moldaumirrorstopped mirror status',
    incomplete: 'runbook.md#moldaumirrorincomplete',
    copyAgain: 'runbook.md#moldaumirrorstopped delete-copy',
  },
  async run(site, blocks) {
    const { primary, standby, application } = await createStandby(site, blocks);
    const named = { replace: { ' old': ' standby' } };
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
    await standby.run(blocks.copyAgain, { ...named, ...CONFIRM });
    await assertShows(blocks.stopped, /^orders +0 +running +3 /m);

    for (const host of [standby, primary]) await host.sh('moldau topics create audit');
    await assertShows(blocks.incomplete, /^\[topic-skipped\] audit: /m);
    await standby.sh('moldau topics delete audit --yes');
    await assertShows(blocks.incomplete, /^audit +1 +running /m);
    await primary.sh('moldau topics delete audit --yes');
    await assertShows(blocks.stopped, /^\[deleted\] audit-0: /m);
    await standby.sh('moldau mirror failover standby --topics audit --yes; echo kept | moldau produce audit');
  },
});

export const STANDBY_PROCEDURES: readonly Procedure[] = [plannedSwitch, failover, problems];
