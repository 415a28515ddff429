// The broker that writes a fixture or starts on one, with its clients.
//
// Invariant: nothing that a check expects can expire, because a fixture gets older with each run.
import { join } from 'node:path';
import { connect, days, type Kafka } from '@moldau/client';
import { freePorts } from '@moldau/runtime/test-support';
import { BrokerProcess } from '../../../../harness/broker-process.ts';
import { root } from '../../../../harness/install-cache.ts';
import { configFlags, serveCommand } from '../../../../harness/serve-command.ts';
import { UPLOAD_LARGE_BATCHES } from '../../../../harness/services.ts';
import type { Deployment } from '../deployment.ts';

/** The super user of the HTTP listener, which admits no anonymous requests if there are ACLs. */
export const ADMIN = { username: 'admin', password: 'the password of admin' };
const MILLENNIUM_MS = days(365_000);
const CONFIGS = [
  'log.retention.ms=-1',
  `log.cleaner.delete.retention.ms=${MILLENNIUM_MS}`,
  `offsets.retention.minutes=${MILLENNIUM_MS / 60_000}`,
  `delegation.token.expiry.time.ms=${MILLENNIUM_MS}`,
  `delegation.token.max.lifetime.ms=${MILLENNIUM_MS}`,
  `moldau.deleted.topic.retention.ms=${MILLENNIUM_MS}`,
  // Expiry applies at once, so that no check passes only because it is faster than the broker's cleanup.
  'moldau.clock.jump.delay.ms=0',
  'log.retention.check.interval.ms=1000',
  'offsets.retention.check.interval.ms=1000',
  'log.cleaner.backoff.ms=1000',
  'offsets.topic.num.partitions=1',
  'transaction.state.log.num.partitions=1',
  'share.coordinator.state.topic.num.partitions=1',
  'group.initial.rebalance.delay.ms=0',
];
/** The CA of --secure expires, so only the node in secure-state.ts has that flag. */
const SECURITY_CONFIGS = [
  'sasl.enabled.mechanisms=SCRAM-SHA-256,SCRAM-SHA-512',
  'authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'super.users=User:ANONYMOUS;User:admin',
  'delegation.token.secret.key=the token key of the fixtures',
  'password.encoder.secret=the encoder secret of the fixtures',
];

export class FixtureBroker implements AsyncDisposable {
  readonly deployment: Deployment;
  readonly process: BrokerProcess;
  /** A client of the super user. */
  readonly kafka: Kafka;
  readonly address: string;
  /** The address of the listener that requires SASL. */
  readonly saslAddress: string;
  readonly httpUrl: string;
  /** The directory of the connectors and the clients. */
  readonly files: string;
  /** The directory for the state of other servers. */
  readonly external: string;

  private constructor(deployment: Deployment, directory: string, flags: readonly string[], port: number) {
    const address = `127.0.0.1:${port}`;
    const httpAddress = `127.0.0.1:${port + 2}`;
    this.address = address;
    this.saslAddress = `127.0.0.1:${port + 1}`;
    this.httpUrl = `http://${httpAddress}`;
    this.files = join(directory, 'files');
    this.external = join(directory, 'external');
    this.deployment = deployment;
    const command = [
      ...serveCommand(root),
      ...configFlags([
        ...CONFIGS,
        ...SECURITY_CONFIGS,
        `listeners=PLAINTEXT://${address},SASL_PLAINTEXT://${this.saslAddress}`,
      ]),
      '--data={data}',
      `--http=${httpAddress}`,
      '--console=off',
      `--connect-dir=${this.files}`,
      ...UPLOAD_LARGE_BATCHES,
      ...flags,
    ];
    this.process = new BrokerProcess(join(directory, 'data'), port, [], {
      command,
      env: deployment.shared.credentials,
      logFile: join(deployment.directory, 'broker.log'),
    });
    this.kafka = connect({ brokers: [address] });
  }

  /** @param directory has the data directory `data`, `files` and `external` */
  static async start(
    deployment: Deployment,
    directory: string,
    flags: readonly string[],
  ): Promise<FixtureBroker> {
    const broker = new FixtureBroker(deployment, directory, flags, await freePorts(3));
    await broker.process.start();
    await broker.kafka.admin.users.set({
      user: ADMIN.username,
      password: ADMIN.password,
      mechanism: 'SCRAM-SHA-256',
    });
    return broker;
  }

  /** Starts another single node, whose data directory `external/NAME` is a part of the fixture. */
  async startExternalNode(name: string, flags: readonly string[]): Promise<BrokerProcess & AsyncDisposable> {
    const allFlags = [...configFlags(CONFIGS), '--http=off', '--connect=off', ...flags];
    const logFile = join(this.deployment.directory, `${name}.log`);
    const node = new BrokerProcess(join(this.external, name), 0, allFlags, { logFile });
    await node.start();
    return Object.assign(node, { [Symbol.asyncDispose]: async () => void (await node.stop()) });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    try {
      await this.kafka.close();
    } finally {
      await this.process.kill();
    }
  }
}
