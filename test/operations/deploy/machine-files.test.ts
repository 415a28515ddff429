// Checks that the files for a machine with systemd agree with each other and with `moldau serve`. The suites
// `procedures` and `three-machines` run them.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseEnv } from 'node:util';
import { parse } from 'yaml';
import type { Strings } from './resources.ts';
import { readDeployFile, SECRET, serveSetup } from './serve-setup.ts';

const UNIT = readDeployFile('systemd/moldau.service');
const APPLY_UNIT = readDeployFile('systemd/moldau-apply.service');
const ENVIRONMENT = readDeployFile('systemd/moldau.env');

const directive = (name: string, unit = UNIT): string => new RegExp(`^${name}=(.*)$`, 'm').exec(unit)![1]!;
/** Gives each placeholder of a template its own name as the value. */
const readTemplate = (file: string): string =>
  readDeployFile(`three-machines/${file}`).replaceAll(/\$\{(\w+)}/g, (_, name: string) =>
    name.toLowerCase().replace('_', '-'),
  );

/** Starts the unit with an environment file. */
function startUnit(text: string) {
  const variables = parseEnv(text) as Strings;
  const words = directive('ExecStart').split(' ').slice(1);
  const isInCommand = (name: string): boolean => words.includes(`$${name}`);
  return serveSetup({
    args: words.flatMap((word) =>
      word.startsWith('$') ? (variables[word.slice(1)]?.split(' ') ?? []) : word,
    ),
    environment: Object.fromEntries(Object.entries(variables).filter(([name]) => !isInCommand(name))),
    files: { '/etc/moldau/backup.key': SECRET, '/etc/moldau/server.properties': '' },
  });
}

test('the unit stores its data durably in its private state directory, and accepts only local clients', () => {
  const { data, options, addresses } = startUnit(ENVIRONMENT);
  assert.equal(data, `/var/lib/${directive('StateDirectory')}`);
  assert.equal(options.durability, undefined);
  assert.deepEqual(
    new Set([options.listen!, ...Object.values(addresses)].map(({ host }) => host)),
    new Set(['127.0.0.1']),
  );
  // The second directory has the passwords of the services.
  for (const unit of [UNIT, APPLY_UNIT]) {
    assert.equal(directive('StateDirectoryMode', unit), '0700');
    assert.ok(readDeployFile('systemd/moldau.sysusers').startsWith(`u ${directive('User', unit)} `));
  }
});

test('each example of moldau.env is valid, and one that accepts other machines requires a login', () => {
  const examples = Array.from(ENVIRONMENT.matchAll(/^#(MOLDAU_.*)$/gm), ([, line]) => line!);
  const cluster = examples.find((line) => line.startsWith('MOLDAU_CLUSTER='));
  for (const line of examples) {
    const needsCluster = /^MOLDAU_(?:BUCKET|PROCESSES)=/.test(line);
    const { options } = startUnit([ENVIRONMENT, needsCluster ? cluster : '', line].join('\n'));
    assert.ok(options.secure === true || options.listen?.host !== '0.0.0.0', line);
  }
});

test("the unit reads the file that the guide installs, and survives a child's lack of memory", () => {
  assert.ok(ENVIRONMENT.includes(`Install it as ${directive('EnvironmentFile').replace(/^-/, '')} `));
  assert.equal(directive('OOMPolicy'), 'continue');
});

test('the project is applied after each start of the broker, and no deletion is confirmed', () => {
  for (const name of ['After', 'WantedBy']) assert.equal(directive(name, APPLY_UNIT), 'moldau.service');
  assert.doesNotMatch(directive('ExecStart', APPLY_UNIT), /--yes/);
});

interface Patroni {
  readonly restapi: Strings;
  readonly bootstrap: { readonly dcs: Readonly<Record<string, number | boolean>> };
  readonly postgresql: { readonly parameters: Strings; readonly pg_hba: readonly string[] };
}

const PATRONI = parse(readTemplate('patroni.yml')) as Patroni;

test('on three machines, a failover of PostgreSQL loses no acknowledged commit', () => {
  const { dcs } = PATRONI.bootstrap;
  assert.deepEqual([dcs['synchronous_mode'], dcs['synchronous_mode_strict']], [true, true]);
  assert.ok(Number(dcs['ttl']) >= Number(dcs['loop_wait']) + 2 * Number(dcs['retry_timeout']));
  // patroni.yml says why it must not use `etcd3`.
  assert.ok('etcd' in PATRONI && !('etcd3' in PATRONI));
  assert.equal(parseEnv(readTemplate('etcd.env'))['ETCD_ENABLE_V2'], 'true');
});

test('on three machines, a broker can reach each server, and every connection is authenticated', () => {
  const { options } = startUnit(readTemplate('moldau.env'));
  const { hostname, username, pathname, searchParams } = new URL(options.cluster!);
  const { parameters, pg_hba: rules } = PATRONI.postgresql;
  assert.deepEqual(
    [options.secure, options.advertise?.host, hostname],
    [true, 'host', 'host-1,host-2,host-3'],
  );
  assert.deepEqual(Object.fromEntries(searchParams), {
    sslmode: 'verify-full',
    sslrootcert: parameters['ssl_cert_file'],
  });
  assert.ok(rules.some((rule) => rule.startsWith(`hostssl ${pathname.slice(1)} ${username} `)));
  for (const rule of rules) assert.match(rule, /^local .* peer$|^(?:local|hostssl) .* scram-sha-256$/);
  const etcd = parseEnv(readTemplate('etcd.env'));
  assert.deepEqual(
    [etcd['ETCD_CLIENT_CERT_AUTH'], etcd['ETCD_PEER_CLIENT_CERT_AUTH'], PATRONI.restapi['verify_client']],
    ['true', 'true', 'required'],
  );
});
