// `moldau certificates rotate-ca`: replaces the CA of --secure in three steps, while the brokers run.
//
//              trusted     signs
//   prepare    old, new    old
//   activate   old, new    new
//   finish     new         new
//
// Invariants:
// - In a cluster, no broker serves a certificate that another running broker does not trust.
// - A step that was interrupted, or has already run, can be repeated.
import { X509Certificate } from 'node:crypto';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { Argument, type Command } from 'commander';
import { getCommonName } from '@moldau/broker/certificates';
import type { ClusterIdentity, IdentityTables, LoadedCas } from '@moldau/broker/cluster-storage';
import { sleep } from '@moldau/primitives';
import type { Clock } from '@moldau/runtime';
import { NodeClock } from '@moldau/runtime/node';
import { clusterOption } from '../cluster/connection.ts';
import { withIdentityTables } from '../cluster/identity.ts';
import { commandAction } from '../command/client-command.ts';
import { CommandFailure, usageFailure } from '../command/command-failure.ts';
import { EXIT } from '../command/exit-code.ts';
import type { SecurityDirectory } from '@moldau/server/security-directory';
import { certificatesCommand, type DirectoryOptions, openSecurityDirectory } from './certificates.ts';

/** A broker reloads its files within 10 seconds, and reports them within another 5. */
const WAIT_MS = 30_000;
const POLL_MS = 500;
const COPY_NEXT_CA = 'Copy ca.pem and next-ca.key from the machine that prepared it.';

interface Rotation {
  readonly directory: SecurityDirectory;
  /** Undefined for the local engine. */
  readonly tables: IdentityTables | undefined;
  readonly clock: Clock;
}

/** Each step returns what the operator has to do next. */
const ROTATION_STEPS = { prepare, activate, finish };

export function addCertificatesRotateCa(parent: Command): void {
  certificatesCommand(parent, 'rotate-ca')
    .description(
      'Replace the CA without an outage. "prepare" creates the new CA and adds it to ca.pem. "activate" issues ' +
        'the broker certificate with it. "finish" removes the old CA from ca.pem. In a cluster, run "prepare" ' +
        'on one machine, and the other steps on every machine.',
    )
    .addArgument(new Argument('<step>', 'the step to run').choices(Object.keys(ROTATION_STEPS)))
    .addOption(clusterOption())
    .action(
      commandAction<DirectoryOptions & { readonly cluster?: string }>(
        async ({ output }, options, step: keyof typeof ROTATION_STEPS) => {
          const directory = openSecurityDirectory(options);
          const run = (tables?: IdentityTables): Promise<string> =>
            ROTATION_STEPS[step]({ directory, tables, clock: new NodeClock({ keepAlive: true }) });
          const isMember = existsSync(join(options.data, 'metadata/cluster.json'));
          const message = await (isMember ? withIdentityTables(options.cluster, run) : run());
          const trusted = directory.trustedCas.map(getCommonName);
          const signing = getCommonName(signingCa(directory));
          await output.show({ data: { step, signing, trusted }, tables: [message] });
        },
      ),
    );
}

async function prepare({ directory, tables, clock }: Rotation): Promise<string> {
  const unfinished = usageFailure(
    'The previous rotation is not finished.',
    'Run "moldau certificates rotate-ca finish" first.',
  );
  if (directory.previousCa !== undefined) throw unfinished;
  await tables?.update((identity) => {
    if (identity.previousCa !== undefined) throw unfinished;
    const ca = identity.ca ?? directory.ca.certificate;
    if (ca !== directory.ca.certificate) throw otherCaFailure(directory);
    if (identity.nextCa !== undefined && identity.nextCa !== directory.nextCa?.toString())
      throw usageFailure('Another machine has already prepared the next CA.', COPY_NEXT_CA);
    return { ...identity, ca, nextCa: directory.prepareNextCa(clock.now()).toString() };
  });
  const name = getCommonName(directory.prepareNextCa(clock.now()));
  return (
    `${directory.file('ca.pem')} now also has the new CA "${name}", which signs nothing yet. ` +
    (tables === undefined ? '' : 'Copy ca.pem and next-ca.key to the security directory of every broker. ') +
    'Give ca.pem to every client. Then run "moldau certificates rotate-ca activate".'
  );
}

async function activate(rotation: Rotation): Promise<string> {
  const { directory, tables, clock } = rotation;
  if (directory.nextCa === undefined && directory.previousCa === undefined)
    throw usageFailure(
      `${directory.path} has no next CA.`,
      `Run "moldau certificates rotate-ca prepare" first. In a cluster, do that only once. ${COPY_NEXT_CA}`,
    );
  const next = directory.nextCa ?? signingCa(directory);
  const advance = (identity: ClusterIdentity): ClusterIdentity => {
    if (identity.ca === next.toString()) return identity;
    if (identity.nextCa !== next.toString()) throw otherCaFailure(directory);
    return { ...identity, ca: identity.nextCa, previousCa: identity.ca, nextCa: undefined };
  };
  if (tables !== undefined) advance(await tables.read());
  await awaitBrokers(rotation, ({ trusted }) => trusted.includes(next.fingerprint256), [
    'do not trust the new CA',
    COPY_NEXT_CA,
  ]);
  await tables?.update(advance);
  directory.activateNextCa(clock.now());
  return (
    `The CA "${getCommonName(next)}" has issued the certificate of this broker, which loads it within 10 seconds. ` +
    (tables === undefined ? '' : 'Run this step on every machine. ') +
    'Issue new client certificates if you use any. Then run "moldau certificates rotate-ca finish".'
  );
}

async function finish(rotation: Rotation): Promise<string> {
  const { directory, tables } = rotation;
  const activateHint = 'Run "moldau certificates rotate-ca activate" on every machine first.';
  const ca = signingCa(directory);
  if (directory.nextCa !== undefined || !directory.certificate.verify(ca.publicKey))
    throw usageFailure('The new CA is not active on this machine.', activateHint);
  const advance = (identity: ClusterIdentity): ClusterIdentity => {
    if (identity.ca !== ca.toString()) throw otherCaFailure(directory);
    return { ...identity, previousCa: undefined, retiredCa: identity.previousCa ?? identity.retiredCa };
  };
  if (tables !== undefined) advance(await tables.read());
  await awaitBrokers(rotation, ({ issuer }) => issuer === ca.fingerprint256, [
    'still serve a certificate of the old CA',
    activateHint,
  ]);
  await tables?.update(advance);
  directory.removePreviousCa();
  return (
    `${directory.file('ca.pem')} no longer has the old CA. ` +
    (tables === undefined ? '' : 'Run this step on every machine. ') +
    'Give ca.pem to every client, and back up ca.pem and ca.key.'
  );
}

/** Waits until every running broker has reported CAs for which `isReady` holds. */
async function awaitBrokers(
  { tables, clock }: Rotation,
  isReady: (cas: LoadedCas) => boolean,
  [problem, hint]: readonly [string, string],
): Promise<void> {
  if (tables === undefined) return;
  const deadlineMs = clock.monotonic() + WAIT_MS;
  for (;;) {
    const waiting = (await tables.listLoadedCas()).filter(({ cas }) => cas === null || !isReady(cas));
    if (waiting.length === 0) return;
    const names = waiting.map(
      ({ brokerIds, host, cas }) =>
        `${brokerIds.join(', ')} on ${host}${cas === null ? ' (upgrade it first)' : ''}`,
    );
    if (clock.monotonic() >= deadlineMs)
      throw new CommandFailure(
        EXIT.failed,
        `These brokers ${problem}: ${names.join('; ')}. Nothing was changed.`,
        hint,
      );
    await sleep(clock, POLL_MS);
  }
}

const signingCa = ({ ca }: SecurityDirectory): X509Certificate => new X509Certificate(ca.certificate);

const otherCaFailure = ({ path }: SecurityDirectory): CommandFailure =>
  usageFailure(
    `The CA in ${path} is not the one that the cluster expects for this step. Nothing was changed.`,
    'Check --cluster and --data. Compare "moldau cluster identity" with "moldau certificates show".',
  );
