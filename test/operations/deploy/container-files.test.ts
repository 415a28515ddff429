// Checks that the Dockerfile and the compose files agree with each other and with `moldau serve`. The suite
// `image` runs them.
import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import { COMMANDS, createFullProgram } from 'moldau/test-support';
import { parse } from 'yaml';
import { validateCommandLine } from '../../../tools/doc-checks.ts';
import { root } from '../../harness/install-cache.ts';
import type { Strings } from './resources.ts';
import {
  imageEnvironment,
  imageInstruction,
  isWithin,
  readDeployFile,
  SECRET,
  serveSetup,
  SHUTDOWN_SECONDS,
} from './serve-setup.ts';

interface ComposeService {
  readonly entrypoint?: readonly string[];
  readonly command?: string | readonly string[];
  readonly environment?: Readonly<Record<string, string | number | null>>;
  readonly ports?: readonly string[];
  readonly volumes?: readonly string[];
  readonly working_dir?: string;
  readonly read_only?: boolean;
  readonly cap_drop?: readonly string[];
  readonly security_opt?: readonly string[];
  readonly restart?: string;
  readonly stop_grace_period?: string;
}

const ALL_INTERFACES = ['', '0.0.0.0'];
const IMAGE_COMMAND = JSON.parse(imageInstruction('CMD')) as string[];
/** The directories that the Dockerfile creates for its user. A new volume elsewhere belongs to root. */
const [, WRITABLE = ''] = /mkdir -p \$writable ([^;]*);/.exec(imageInstruction('RUN')) ?? [];
const program = await createFullProgram({ apply: COMMANDS['apply']!, health: COMMANDS['health']! });

/** Reads a compose file, and replaces `${NAME:-default}` and `${NAME:+text}` as Compose does. */
function readCompose(file: string, variables: Strings = {}) {
  const expand = (text: string, operator: string): string =>
    text.replaceAll(new RegExp(`\\$\\{(\\w+):[${operator}]([^{}]*)}`, 'g'), (_, name: string, word: string) =>
      operator === '-' ? (variables[name] ?? word) : name in variables ? word : '',
    );
  const text = expand(expand(readDeployFile(`compose/${file}`), '-'), '+');
  const { services, volumes } = parse(text, { merge: true }) as {
    services: Record<string, ComposeService>;
    volumes: object;
  };
  const brokers = Object.entries(services)
    .filter(([name]) => /^(?:kafka|broker-\d)$/.test(name))
    .map(([name, service]) => ({ name, service, ...startService(service) }));
  assert.notDeepEqual(brokers, []);
  return { services, brokers, namedVolumes: Object.keys(volumes) };
}

function startService(service: ComposeService) {
  const { command = IMAGE_COMMAND, environment = {} } = service;
  // A variable without a value comes from the user's environment.
  const variables = Object.entries(environment).flatMap(([name, value]) =>
    value === null ? [] : [[name, String(value)] as const],
  );
  return serveSetup({
    args: typeof command === 'string' ? command.trim().split(/\s+/) : command,
    environment: { ...imageEnvironment(), ...Object.fromEntries(variables) },
    files: Object.fromEntries(listMounts(service).map(({ target }) => [target, SECRET])),
  });
}

function listMounts({ volumes = [] }: ComposeService) {
  return volumes.map((volume) => {
    const [source = '', target = '', mode] = volume.split(':');
    return { source, target, isReadOnly: mode === 'ro' };
  });
}

function listPorts({ ports = [] }: ComposeService) {
  return ports.map((text) => {
    const [, host, published, target] = /^(?:(.*):)?(\d+):(\d+)$/.exec(text)!;
    return { host, published: Number(published), target: Number(target) };
  });
}

test('the image serves from its volume, as the numeric user who owns it', () => {
  const { data, addresses } = startService({});
  assert.equal(data, imageInstruction('VOLUME'));
  assert.ok(WRITABLE.split(' ').includes(data));
  const [user] = /^[1-9]\d*(?=:|$)/.exec(imageInstruction('USER')) ?? assert.fail('the user can be root');
  assert.ok(imageInstruction('RUN').includes(`chown -R ${user}:0 $writable`));
  for (const { host, port } of Object.values(addresses)) {
    assert.ok(ALL_INTERFACES.includes(host), `a published port cannot reach ${host}`);
    assert.ok(imageInstruction('EXPOSE').split(' ').includes(String(port)), `${port} is not exposed`);
  }
  assert.deepEqual(Object.keys(addresses), ['PLAINTEXT', 'http', 'collector']);
});

test('the image is healthy only when its broker is ready', () => {
  const [name, ...args] = JSON.parse(imageInstruction('HEALTHCHECK').split(' CMD ')[1]!) as string[];
  assert.deepEqual([name, validateCommandLine(program, args)], ['moldau', undefined]);
  assert.ok(args.includes('--ready'));
});

test("no shell stands between the container's stop signal and the program", () => {
  // Docker starts a shell for an instruction that is not JSON.
  const [entrypoint = ''] = JSON.parse(imageInstruction('ENTRYPOINT')) as string[];
  const script = readDeployFile(entrypoint.replace('/opt/moldau/libexec', 'docker'));
  const starts = script.split('\n').filter((line) => line.includes('"$@"'));
  assert.ok(starts.length > 1);
  for (const line of starts) assert.match(line, /\bexec \S.*"\$@"|\bexec "\$@"/);
});

for (const file of ['single-node.yml', 'cluster.yml']) {
  test(`${file} keeps the data and the connectors' files in named volumes that the broker can write`, () => {
    const { brokers, namedVolumes } = readCompose(file);
    const dataVolumes = brokers.map(({ service, data, connect }) => {
      const [dataVolume] = [data, connect.directory!].map((path) => {
        const mount = listMounts(service).find(({ target }) => isWithin(path, target));
        assert.ok(mount !== undefined && namedVolumes.includes(mount.source), `${path} has no named volume`);
        assert.ok(!mount.isReadOnly && WRITABLE.split(' ').includes(mount.target), `${path} is not writable`);
        return mount.source;
      });
      return dataVolume;
    });
    assert.equal(new Set(dataVolumes).size, brokers.length, 'two brokers have one data directory');
  });

  test(`${file} publishes each port once, on a loopback address, because nothing has a login`, () => {
    const ports = Object.values(readCompose(file).services).flatMap(listPorts);
    for (const { host } of ports) assert.ok(host === '127.0.0.1' || host === '[::1]', `published on ${host}`);
    assert.equal(new Set(ports.map(({ host, published }) => `${host}:${published}`)).size, ports.length);
  });

  test(`${file} leads each advertised address and each published port to its own listener`, () => {
    for (const { name, service, config, addresses } of readCompose(file).brokers) {
      const { INTERNAL: internal, ...published } = addresses;
      const ports = listPorts(service);
      assert.deepEqual(
        new Set(ports.map(({ target }) => target)),
        new Set(Object.values(published).map(({ port }) => port)),
      );
      for (const { host } of Object.values(addresses)) assert.ok(ALL_INTERFACES.includes(host), host);
      const { peerListener, listeners } = config;
      assert.deepEqual(
        [peerListener.advertised?.host, peerListener.advertised?.port],
        [name, internal!.port],
      );
      const { address, advertised } = listeners.find((listener) => listener !== peerListener)!;
      assert.equal(advertised?.host, 'localhost');
      // librdkafka picks one of the addresses of localhost at random.
      assert.deepEqual(
        ports.filter(({ target }) => target === address!.port),
        ['127.0.0.1', '[::1]'].map((host) => ({ host, published: advertised.port, target: address!.port })),
      );
    }
  });

  test(`${file} restarts a broker, lets it finish its shutdown, and gives it no privileges`, () => {
    for (const { service } of readCompose(file).brokers) {
      assert.equal(service.restart, 'unless-stopped');
      assert.ok(Number(/^(\d+)s$/.exec(service.stop_grace_period ?? '')?.[1]) > SHUTDOWN_SECONDS);
      assert.deepEqual(
        [service.read_only, service.cap_drop, service.security_opt],
        [true, ['ALL'], ['no-new-privileges:true']],
      );
    }
  });

  test(`${file} applies the mounted project through a broker, and confirms no deletion`, () => {
    const { services, brokers } = readCompose(file);
    const apply = services['apply']!;
    const args = apply.entrypoint!.slice(1).concat(apply.command!);
    assert.equal(validateCommandLine(program, args), undefined);
    assert.ok(!args.includes('--yes'));
    assert.ok(listMounts(apply).some(({ target }) => target === apply.working_dir));
    const reachable = brokers.map(({ name, addresses }) => `${name}:${addresses['INTERNAL']!.port}`);
    assert.ok(reachable.includes(String(apply.environment!['MOLDAU_BROKERS'])));
  });
}

test('single-node.yml backs up with the mounted key, if its variables are set', () => {
  const variables = { MOLDAU_BACKUP: 's3://backups/shop', MOLDAU_BACKUP_KEY_FILE: './backup.key' };
  const { options } = readCompose('single-node.yml', variables).brokers[0]!;
  assert.deepEqual([options.backup, options.backupKey], [variables.MOLDAU_BACKUP, SECRET]);
});

test("the brokers of cluster.yml have their own ids, and share a durable database and the connectors' files", () => {
  const { services, brokers, namedVolumes } = readCompose('cluster.yml', { POSTGRES_PASSWORD: 'chosen' });
  assert.equal(new Set(brokers.map(({ config }) => config.nodeId)).size, brokers.length);
  const connectVolumes = brokers.map(({ service, options, connect }) => {
    const { hostname, username, pathname } = new URL(options.cluster!);
    assert.deepEqual(services[hostname]?.environment, {
      POSTGRES_USER: username,
      POSTGRES_DB: pathname.slice(1),
      POSTGRES_PASSWORD: service.environment!['PGPASSWORD'],
    });
    return listMounts(service).find(({ target }) => target === connect.directory)!.source;
  });
  assert.equal(new Set(connectVolumes).size, 1);
  // PGDATA of the images up to PostgreSQL 17.
  const database = listMounts(services['postgres']!).find(
    ({ target }) => target === '/var/lib/postgresql/data',
  );
  assert.ok(namedVolumes.includes(database?.source ?? ''));
});

test("cluster.yml's Prometheus scrapes every broker and loads the alerts, and Grafana shows the dashboard", () => {
  const { services, brokers } = readCompose('cluster.yml');
  const readMounted = (service: string, path: string): unknown => {
    const mount = listMounts(services[service]!).find(({ target }) => target === path);
    return parse(readDeployFile(join('compose', mount?.source ?? assert.fail(`${path} is not mounted`))));
  };
  const prometheus = readMounted('prometheus', '/etc/prometheus/prometheus.yml') as {
    rule_files: [string];
    scrape_configs: [{ static_configs: [{ targets: string[] }] }];
  };
  assert.deepEqual(
    prometheus.scrape_configs[0].static_configs[0].targets,
    brokers.map(({ name, addresses }) => `${name}:${addresses['http']!.port}`),
  );
  assert.ok('groups' in (readMounted('prometheus', `/etc/prometheus/${prometheus.rule_files[0]}`) as object));

  const provisioned = (kind: string) =>
    readMounted('grafana', `/etc/grafana/provisioning/${kind}/moldau.yml`);
  const { datasources } = provisioned('datasources') as { datasources: [{ url: string }] };
  assert.equal(datasources[0].url, `http://prometheus:${listPorts(services['prometheus']!)[0]!.target}`);
  const { providers } = provisioned('dashboards') as { providers: [{ options: { path: string } }] };
  const home = String(services['grafana']!.environment!['GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH']);
  assert.equal(dirname(home), providers[0].options.path);
  const dashboard = listMounts(services['grafana']!).find(({ target }) => target === home);
  assert.ok(existsSync(join(root, 'deploy', 'compose', dashboard!.source)));
});
