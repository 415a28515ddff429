// Checks deploy/systemd/moldau.service without a running systemd. `systemd-analyze` verifies the unit. The
// unit's command then runs under strace, and every system call and socket family must be one that the unit
// allows.
import assert from 'node:assert/strict';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { CLEAN_EXIT, eventually, freePort, ProgramProcess, READY_LINE } from '@moldau/runtime/test-support';
import { root } from '../../harness/install-cache.ts';
import { runCommand } from '../../harness/run-command.ts';
import { childPid, type Mount, sandboxed, TIMEOUT_MS } from './programs.ts';
import { SHUTDOWN_SECONDS } from './serve-setup.ts';

const UNIT = readFileSync(join(root, 'deploy', 'systemd', 'moldau.service'), 'utf8');
const APPLY_UNIT = readFileSync(join(root, 'deploy', 'systemd', 'moldau-apply.service'), 'utf8');
const PROJECT = `name: shop
connectors: { copy: { connector.class: lines, topics: orders, file: orders.txt, value.converter: string } }
services: { api: { produces: [orders] } }
`;
/** The highest acceptable result of `systemd-analyze security`, from 0 to 100. */
const MAX_EXPOSURE = 15;

const directive = (name: string, unit = UNIT): string[] =>
  [...unit.matchAll(new RegExp(`^${name}=(.*)$`, 'gm'))].map((match) => match[1]!);

export async function checkSystemdUnit(directory: string, release: string): Promise<void> {
  const unit = join(directory, 'moldau.service');
  const applyUnit = join(directory, 'moldau-apply.service');
  // The verification fails if the program does not exist.
  writeFileSync(unit, UNIT.replace('ExecStart=/opt/moldau', `ExecStart=${release}`));
  writeFileSync(applyUnit, APPLY_UNIT.replace('ExecStart=/opt/moldau', `ExecStart=${release}`));
  // An unknown directive causes only a warning, so the output must be empty too.
  assert.equal(await runCommand('sh', ['-c', 'systemd-analyze verify "$0" "$1" 2>&1', unit, applyUnit]), '');
  await runCommand('systemd-analyze', ['security', '--offline=true', `--threshold=${MAX_EXPOSURE}`, unit]);

  // The promises of docs/operations/systemd.md. The suite procedures shows them on a real systemd.
  assert.deepEqual(directive('Restart'), ['on-failure']);
  assert.deepEqual(directive('RestartPreventExitStatus'), ['2']);
  assert.deepEqual(directive('StartLimitIntervalSec'), ['0']);
  assert.deepEqual(directive('WantedBy'), ['multi-user.target']);
  assert.ok(Number(directive('TimeoutStopSec')[0]) > SHUTDOWN_SECONDS);

  const trace = await traceBroker(directory, release);
  const allowed = await allowedSystemCalls();
  const used = new Set([...trace.matchAll(/^\d+ +(\w+)\(/gm)].map((match) => match[1]!));
  assert.ok(used.has('fdatasync'), 'the trace includes the thread pool');
  assert.deepEqual([...used.difference(allowed)], [], 'system calls that the unit denies');
  const families = new Set([...trace.matchAll(/ socket\((\w+)/g)].map((match) => match[1]!));
  const allowedFamilies = new Set(directive('RestrictAddressFamilies')[0]!.split(' '));
  assert.deepEqual([...families.difference(allowedFamilies)], [], 'socket families that the unit denies');
}

/** Runs the unit's command with --secure, uses Kafka, the console and a connector, and returns the trace. */
async function traceBroker(directory: string, release: string): Promise<string> {
  const state = join(directory, 'state');
  mkdirSync(state);
  const mounts = [
    { source: release, path: '/opt/moldau', readOnly: true },
    { source: '/etc/hosts', path: '/etc/hosts', readOnly: true },
    { source: state, path: `/var/lib/${directive('StateDirectory')[0]}`, readOnly: false },
  ];
  const [port, httpPort] = [await freePort(), await freePort()];
  const flags = `--secure --listen 0.0.0.0:${port} --advertise localhost:${port}`;
  const command = directive('ExecStart')[0]!
    .replace(/\$MOLDAU_FLAGS.*/, flags)
    .split(' ');
  const broker = new ProgramProcess({
    name: 'moldau.service',
    command: sandboxed(['strace', '--follow-forks', '--output=/var/lib/moldau/trace', ...command], mounts),
    env: { PATH: '/usr/bin:/bin', MOLDAU_HTTP: `localhost:${httpPort}` },
    readyPattern: READY_LINE,
    // The broker would outlive a killed strace.
    group: true,
  });
  try {
    await broker.ready();
    const kcat = (args: string[], input?: string): Promise<string> => {
      const config = ['-F', '/var/lib/moldau/security/librdkafka.conf', '-t', 'orders'];
      const [program, ...rest] = sandboxed(['kcat', ...config, ...args], mounts);
      return runCommand(program!, rest, { input, deadlineMs: TIMEOUT_MS });
    };
    await kcat(['-P', '-z', 'zstd'], 'one\n');
    assert.equal(await kcat(['-C', '-e']), 'one\n');
    const password = readFileSync(join(state, 'security/admin.password'), 'utf8').trim();
    const curl = ['--silent', '--cacert', join(state, 'security/ca.pem'), '--user', `admin:${password}`];
    const get = (path: string): Promise<string> =>
      runCommand('curl', [...curl, `https://localhost:${httpPort}${path}`], { deadlineMs: TIMEOUT_MS });
    assert.match(await get('/'), /\/assets\/main-/);
    assert.match(await get('/api/v1/topics'), /"orders"/);
    await runApplyUnit(directory, mounts, httpPort);
    await eventually(
      async () => assert.match(readFileSync(join(state, 'connect/orders.txt'), 'utf8'), /one/),
      { timeoutMs: TIMEOUT_MS },
    );
    process.kill(await childPid(await childPid(broker.child.pid)), 'SIGTERM');
    assert.equal(await broker.exited, CLEAN_EXIT, broker.log);
  } finally {
    await broker.kill();
  }
  return readFileSync(join(state, 'trace'), 'utf8');
}

async function runApplyUnit(
  directory: string,
  brokerMounts: readonly Mount[],
  httpPort: number,
): Promise<void> {
  const [file, services] = [join(directory, 'moldau.yaml'), join(directory, 'services')];
  const value = (name: string): string => directive(name, APPLY_UNIT)[0]!;
  writeFileSync(file, PROJECT);
  mkdirSync(services);
  const mounts = [
    ...brokerMounts.map((mount) => ({ ...mount, readOnly: true })),
    { source: file, path: value('ConditionPathExists'), readOnly: true },
    { source: services, path: `/var/lib/${value('StateDirectory')}`, readOnly: false },
  ];
  const variables = [value('Environment'), `MOLDAU_HTTP=localhost:${httpPort}`];
  const script = `${value('ExecStartPre')} && ${value('ExecStart')}`;
  const [program, ...args] = sandboxed(['env', ...variables, 'sh', '-c', script], mounts);
  await runCommand(program!, args, { deadlineMs: TIMEOUT_MS });
  assert.match(readFileSync(join(services, 'api.env'), 'utf8'), /MOLDAU_SASL_PASSWORD/);
}

/** Evaluates the unit's SystemCallFilter lines with the groups that the installed systemd defines. */
async function allowedSystemCalls(): Promise<Set<string>> {
  const listing = await runCommand('systemd-analyze', ['syscall-filter']);
  const groups = new Map(
    listing.split('\n\n').map((block) => {
      const [name, ...members] = block.trim().split(/\s*\n\s*/);
      return [name, members.filter((member) => !member.startsWith('#'))];
    }),
  );
  const expand = (name: string): string[] => groups.get(name)?.flatMap(expand) ?? [name];
  let allowed = new Set<string>();
  for (const line of directive('SystemCallFilter')) {
    const calls = new Set(line.replace('~', '').split(' ').flatMap(expand));
    allowed = line.startsWith('~') ? allowed.difference(calls) : allowed.union(calls);
  }
  return allowed;
}
