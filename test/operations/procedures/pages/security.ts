// Tests of security.md and quotas.md.
import assert from 'node:assert/strict';
import { eventually } from '@moldau/runtime/test-support';
import { root } from '../../../harness/install-cache.ts';
import { type Host, POLLING } from '../fixture/host.ts';
import { DATA, generatedPassword, SECURITY, type Site } from '../fixture/site.ts';
import { defineProcedure, EVERY_MODE, type Procedure, SECURE, UNSECURED } from '../procedure.ts';
import type { Block } from '../blocks.ts';

const DENIED = /Topic authorization failed/;
const FIVE_MINUTES = 'security.md#secure-a-broker-in-five-minutes';

/** Checks that the user of "Secure a broker in five minutes" has only the permissions that it was given. */
async function checkBillingUser(site: Site, output: string, address: string, ca: string): Promise<void> {
  const kcat = `${site.kcatAs('billing', generatedPassword(output), { ca })} -b ${address}`;
  await site.produce('invoices', ['paid'], kcat);
  assert.equal(await site.host.sh(`${kcat} -G billing -o beginning -c 1 invoices`), 'paid\n');
  await site.assertFails(`${kcat} -P -t orders`, DENIED);
  await site.assertFails(`kcat -b ${address} -L`, /Disconnected/);
}

const secureClone = defineProcedure({
  name: 'secure-a-clone',
  modes: ['local-secure'],
  blocks: { serve: `${FIVE_MINUTES} npm start`, users: `${FIVE_MINUTES} topics create` },
  async run(site, { serve, users }) {
    await site.enterCheckout();
    await site.host.start(serve);
    await checkBillingUser(
      site,
      await site.host.run(users),
      '127.0.0.1:9092',
      `${root}/data/security/ca.pem`,
    );
  },
});

const secureServer = defineProcedure({
  name: 'secure-a-server',
  modes: SECURE,
  blocks: { serve: `${FIVE_MINUTES} --advertise`, users: `${FIVE_MINUTES} topics create` },
  async run(site, { serve, users }) {
    await site.host.start(serve);
    const output = await site.host.run(users, { replace: { '$PWD/data': DATA } });
    await checkBillingUser(site, output, 'kafka.example:9092', `${SECURITY}/ca.pem`);
  },
});

/** kcat cannot authenticate with a token, so Kafka's tool does. Resolves to its output. */
export function connectWithToken(site: Site, created: string, status = 0): Promise<string> {
  const field = (name: string): string => new RegExp(`^${name}\\b.* (\\S+)$`, 'im').exec(created)![1]!;
  const credentials = `username="${field('id')}" password="${field('secret')}" tokenauth="true";`;
  const configs = site.host.read(`${SECURITY}/java.properties`).replace(/username=.*/, credentials);
  site.host.write('/root/token.properties', configs);
  const describe = '--command-config /root/token.properties --describe --entity-type topics';
  return site.host.sh(`kafka-configs.sh --bootstrap-server host-1:9092 ${describe} 2>&1`, { status });
}

const tokens = defineProcedure({
  name: 'delegation-tokens',
  modes: SECURE,
  blocks: { tokens: 'security.md#delegation-tokens' },
  async run(site, blocks) {
    const { host } = site;
    const [create, renew, expire] = blocks.tokens.commands;
    await site.installKafkaTool('kafka-configs.sh');
    await site.startBroker();
    const created = await host.run(create!);
    const list = async (): Promise<string> => await host.sh('moldau tokens list -o json');
    const before = await list();
    const options = { replace: { '3qA1xkSTRoOd0kQ1vUfWZA': /^id\b.* (\S+)$/im.exec(created)![1]! } };
    await host.run(renew!, options);
    assert.notEqual(await list(), before, 'the expiry has moved');
    await connectWithToken(site, created);
    await host.run(expire!, options);
    assert.match(await connectWithToken(site, created, 1), /SaslAuthenticationException/);
  },
});

const acls = defineProcedure({
  name: 'acls',
  modes: SECURE,
  blocks: { acls: 'security.md#authorization-acls' },
  async run(site, blocks) {
    const { host } = site;
    await site.startBroker();
    await site.produce('orders-1', ['one']);
    await site.produce('audit', ['kept']);
    await host.sh(
      'for user in alice reports; do P=$user-secret moldau users set $user --password-env P; done',
    );
    const [alice, reports] = ['alice', 'reports'].map((user) => site.kcatAs(user, `${user}-secret`));
    await site.assertFails(`${alice} -C -t orders-1`, DENIED);

    let output = '';
    for (const command of blocks.acls.commands.slice(0, -1)) output = await host.run(command);
    assert.match(output, /alice/);
    assert.deepEqual(await site.consume('orders-1', alice), ['one']);
    await site.assertFails(`${alice} -C -t audit`, DENIED);
    await site.assertFails(`${reports} -C -t audit`, DENIED);
    await host.sh('ip address add 10.0.0.7/32 dev eth0');
    const changeSource = (address: string): Promise<string> =>
      host.sh(`ip route replace local 10.0.0.1 dev eth0 table local src ${address} proto kernel scope host`);
    await changeSource('10.0.0.7');
    assert.deepEqual(await site.consume('audit', reports), ['kept']);

    await host.sh('moldau acls add alice may delete topic audit');
    const login = `-b host-1:9092 --tls-ca ${SECURITY}/ca.pem --sasl scram-sha-512 --sasl-user alice`;
    await site.assertFails(
      `MOLDAU_SASL_PASSWORD=alice-secret moldau topics delete audit --yes ${login}`,
      /AUTHORIZATION_FAILED/,
    );
    await host.run(blocks.acls.commands.at(-1)!, { append: '--yes' });
    await site.assertFails(`${alice} -C -t orders-1`, DENIED);
  },
});

const aclsWithoutAuthentication = defineProcedure({
  name: 'acls-without-authentication',
  modes: UNSECURED,
  blocks: {
    superUser: 'security.md#acls-without-authentication super.users',
    byAddress: 'security.md#acls-without-authentication allow.everyone',
  },
  async run(site, { superUser, byAddress }) {
    const { host } = site;
    const kcat = 'kcat -b 127.0.0.1:9092';
    const [serve, ...rules] = byAddress.commands;
    const broker = await host.start(serve!);
    await site.produce('invoices', ['before'], kcat);
    for (const command of rules) await host.run(command);
    await site.assertFails(`${kcat} -P -t invoices`, DENIED);
    await site.produce('others', ['unrestricted'], kcat);
    await broker.terminate();

    await host.start(superUser);
    await site.produce('invoices', ['after'], kcat);
    assert.deepEqual(await site.consume('invoices', kcat), ['before', 'after']);
  },
});

/** Returns the certificate that the broker serves now, as text. */
export function servedCertificate(host: Host, address = '127.0.0.1:9092'): Promise<string> {
  return host.sh(`openssl s_client -connect ${address} </dev/null 2>/dev/null | openssl x509 -noout -text`);
}

const certificates = defineProcedure({
  name: 'certificates',
  modes: SECURE,
  blocks: { certificates: 'security.md#tls-certificates' },
  async run(site, blocks) {
    const { host } = site;
    await host.start('moldau serve --secure --listen 0.0.0.0:9092 --advertise host-1:9092');
    assert.doesNotMatch(await servedCertificate(host), /kafka\.example/);
    assert.match(await host.run(blocks.certificates), /host-1/);
    await eventually(async () => assert.match(await servedCertificate(host), /DNS:kafka\.example/), POLLING);
    const verify = '-X ssl.endpoint.identification.algorithm=https';
    await host.sh(`kcat -F data/security/librdkafka.conf ${verify} -b kafka.example:9092 -L`);
    await host.sh('openssl verify -purpose sslclient -CAfile data/security/ca.pem data/security/billing.pem');
  },
});

/** Returns a config file with the lines of the blocks. A later line overrides an earlier one. */
const properties = (...blocks: readonly Block[]): string => blocks.map(({ text }) => `${text}\n`).join('');

const ownCa = defineProcedure({
  name: 'own-ca',
  modes: UNSECURED,
  blocks: {
    server: 'security.md#using-your-own-ca listeners=',
    concatenate: 'security.md#using-your-own-ca cat privkey.pem',
    mutual: 'security.md#client-certificates-mtls listeners=',
    limits: 'security.md#connection-limits-and-abuse-protection max.connections=',
    change: 'security.md#changing-tls-configs-at-runtime',
  },
  async run(site, { server, concatenate, mutual, limits, change }) {
    const { host } = site;
    await host.sh(`mkdir -p /etc/moldau && cd /etc/moldau && echo admin-secret >password
      issue() { openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout $1 -out $2 -subj /CN=$3 "\${@:4}"; }
      leaf() { issue "$@" -CA ca.pem -CAkey ca.key -addext basicConstraints=CA:false -addext subjectAltName=DNS:kafka.example; }
      issue ca.key ca.pem company && leaf privkey.pem fullchain.pem first && leaf billing.key billing.pem billing`);
    await host.run(concatenate);
    host.write('/etc/moldau/server.properties', properties(server, mutual, limits));
    await host.start(
      'moldau serve --config server.properties --admin-password-file password --set node.id=1',
    );
    const admin = `${site.kcatAs('admin', 'admin-secret', { ca: 'ca.pem' })} -b kafka.example:9092`;
    await site.produce('orders', ['one'], admin);

    await host.sh(`moldau profile add own -b kafka.example:9092 --tls-ca ca.pem --sasl scram-sha-512 \\
      --sasl-user admin --sasl-password-file password
      export MOLDAU_PROFILE=own; moldau acls add User:CN=billing may read topic orders`);
    const anonymous = 'kcat -b kafka.example:9093 -X security.protocol=SSL -X ssl.ca.location=ca.pem';
    await site.assertFails(`${anonymous} -L`, /certificate required|Disconnected/);
    const billing = `${anonymous} -X ssl.certificate.location=billing.pem -X ssl.key.location=billing.key`;
    assert.deepEqual(await site.consume('orders', billing), ['one']);

    await host.sh('leaf privkey.pem fullchain.pem second && cat privkey.pem fullchain.pem >new.pem');
    await host.run(change, { replace: { 'name.clients.': 'name.sasl_ssl.' } });
    await eventually(
      async () => assert.match(await servedCertificate(host), /Subject: CN ?= ?second/),
      POLLING,
    );
    assert.deepEqual(await site.consume('orders', admin), ['one']);
  },
});

const auditLog = defineProcedure({
  name: 'audit-log',
  modes: SECURE,
  blocks: { serve: 'security.md#audit-logging' },
  async run(site, { serve }) {
    const { host } = site;
    // The pipeline prints nothing until the first entry.
    const filtered = host.start(serve, { readyPattern: /"audit":"topic.create".*"what":"orders"/ });
    await host.sh('until curl -fsk https://127.0.0.1:9080/readyz; do sleep 0.2; done');
    await host.sh('MOLDAU_CONFIG=data/security/profiles.json moldau topics create orders');
    await filtered;
  },
});

const quotas = defineProcedure({
  name: 'quotas',
  modes: EVERY_MODE,
  blocks: { quotas: 'quotas.md#setting-quotas' },
  async run(site, blocks) {
    const { host } = site;
    await site.installKafkaTool('kafka-configs.sh');
    await site.startBroker();
    const options = { append: site.isSecure ? `--command-config ${SECURITY}/java.properties` : '' };
    // More bytes than the quota allows in the 11 seconds over which the broker measures the rate.
    const produce = (client: string): Promise<string> =>
      host.sh(`head -c 15000000 /dev/zero | base64 -w 100000 | ${site.kcat().replace(' -q', '')} -P -t orders -X client.id=${client} \\
        2>&1 | grep -ci 'throttled' || true`);
    let described = '';
    for (const command of blocks.quotas.commands.slice(0, -1)) described = await host.run(command, options);
    assert.match(described, /importer.*producer_byte_rate=1048576/);
    assert.match(described, /default client-id.*consumer_byte_rate=5242880/);
    assert.match(await host.sh('moldau quotas list'), /192\.0\.2\.9.*connection_creation_rate/);
    assert.notEqual(await produce('importer'), '0\n');
    assert.equal(await produce('other'), '0\n');
    await host.run(blocks.quotas.commands.at(-1)!, options);
    assert.doesNotMatch(await host.sh('moldau quotas list'), /producer_byte_rate/);
  },
});

export const SECURITY_PROCEDURES: readonly Procedure[] = [
  secureClone,
  secureServer,
  tokens,
  acls,
  aclsWithoutAuthentication,
  certificates,
  ownCa,
  auditLog,
  quotas,
];
