// `moldau cluster identity`: shows the CA and the keys that every broker of a cluster must have, or resets
// them. This module also reports which secrets a restore needs.
//
// Invariant: no output contains a key.
import { X509Certificate } from 'node:crypto';
import { type Command, Option } from 'commander';
import { getCommonName } from '@moldau/broker/certificates';
import type { ClusterIdentity, Database, IdentityTables } from '@moldau/broker/cluster-storage';
import type { MetadataImage } from '@moldau/broker/metadata';
import { addYesOption, commandAction, localCommand } from '../command/client-command.ts';
import { usageFailure } from '../command/command-failure.ts';
import type { View } from '../output/output.ts';
import { NodeRandom } from '@moldau/runtime/node';
import { ADMIN, SecurityDirectory, SHARED_FILES } from '@moldau/server/security-directory';
import { clusterOption, withClusterDatabase } from './connection.ts';

const RESETS = {
  ca: {
    fields: { ca: undefined, nextCa: undefined, previousCa: undefined, retiredCa: undefined },
    effect:
      "The next broker that starts decides the cluster's CA. Running brokers with another CA then stop.",
  },
  'token-key': {
    fields: { tokenKey: undefined },
    effect:
      'The next broker that starts decides the token key. Another key invalidates all delegation tokens.',
  },
  'secrets-key': {
    fields: { secretsKey: undefined },
    effect:
      'The next broker that starts creates a new secrets key. The stored password configs, and the passwords ' +
      'of connectors and mirrors, are lost.',
  },
} as const;

interface IdentityOptions {
  readonly cluster?: string;
  readonly reset?: keyof typeof RESETS;
}

const loadStorage = () => import('@moldau/broker/cluster-storage');

export function addClusterIdentity(parent: Command): void {
  addYesOption(localCommand(parent, 'identity'))
    .description(
      'Show the CA and the fingerprints of the keys that every broker must have. A broker with others does ' +
        'not serve.',
    )
    .addOption(clusterOption())
    .addOption(
      new Option('--reset <part>', 'forget this part, because it is lost or must be replaced').choices(
        Object.keys(RESETS),
      ),
    )
    .action(
      commandAction<IdentityOptions>(async (context, { cluster, reset }) => {
        if (reset === undefined)
          return await context.output.show(
            await toView(await withClusterDatabase(cluster, ({ database }) => readIdentity(database))),
          );
        const { fields, effect } = RESETS[reset];
        await context.confirm(effect);
        const identity = await withIdentityTables(cluster, async (tables) => {
          // Running brokers would keep encrypting with the old key.
          if (reset === 'secrets-key' && (await tables.listLoadedCas()).length > 0)
            throw usageFailure('Brokers are running. Nothing was changed.', 'Stop all brokers first.');
          return await tables.update((stored) => ({ ...stored, ...fields }));
        });
        await context.output.show(withNotice(await toView(identity), effect));
      }),
    );
}

async function toView(identity: ClusterIdentity): Promise<View> {
  const { ca, nextCa, previousCa, tokenKey } = identity;
  const data = {
    ca: describeCa(ca),
    nextCa: describeCa(nextCa),
    previousCa: describeCa(previousCa),
    tokenKey: tokenKey ?? null,
    secretsKey: await describeSecretsKey(identity),
  };
  const format = (each: typeof data.ca): string =>
    each === null ? 'none' : `${each.name}, valid until ${each.validUntil}, SHA-256 ${each.fingerprint}`;
  const fields = [
    ['CA', format(data.ca)],
    ['next CA', format(data.nextCa)],
    ['previous CA', format(data.previousCa)],
    ['token key', data.tokenKey ?? 'none'],
    ['secrets key', data.secretsKey ?? 'none'],
  ] as const;
  return { data, tables: [{ fields }] };
}

async function describeSecretsKey({ secretsKey }: ClusterIdentity) {
  if (secretsKey === undefined) return null;
  return (await loadStorage()).isEncryptedKey(secretsKey) ? 'encrypted' : 'unencrypted';
}

function describeCa(pem: string | undefined) {
  if (pem === undefined) return null;
  const ca = new X509Certificate(pem);
  return {
    name: getCommonName(ca),
    validUntil: ca.validToDate.toISOString(),
    fingerprint: ca.fingerprint256,
  };
}

export async function readIdentity(database: Database): Promise<ClusterIdentity> {
  return await new (await loadStorage()).IdentityTables(database).read();
}

/** Connects to the cluster's database, runs `work` and disconnects. */
export function withIdentityTables<Result>(
  url: string | undefined,
  work: (tables: IdentityTables) => Promise<Result>,
): Promise<Result> {
  return withClusterDatabase(url, async ({ database }) => {
    const { IdentityTables } = await loadStorage();
    return await work(new IdentityTables(database));
  });
}

/** Adds a paragraph to the view, and the field `notice` to its data. */
export function withNotice(view: View, notice: string | undefined): View {
  if (notice === undefined) return view;
  return { ...view, data: { ...(view.data as object), notice }, tables: [...view.tables, notice] };
}

/** Says which secrets a new machine needs besides the cluster's storage, if it needs any. */
export async function describeMissingSecrets(identity: ClusterIdentity): Promise<string | undefined> {
  const { ca, tokenKey } = identity;
  if (ca !== undefined)
    return (
      `Important: brokers need --secure, and the files ${SHARED_FILES} of the CA "${describeCa(ca)!.name}". ` +
      'No backup of the database has them. Copy them into the security directory of each new machine ' +
      'before you start it.'
    );
  const configs = [
    ...(tokenKey === undefined ? [] : ['delegation.token.secret.key']),
    ...((await describeSecretsKey(identity)) === 'encrypted' ? ['password.encoder.secret'] : []),
  ];
  return configs.length === 0
    ? undefined
    : `Important: brokers need the same ${configs.join(' and ')} as before. No backup of the database has ` +
        `${configs.length === 1 ? 'it' : 'them'}.`;
}

/** Returns the reasons why a broker could not start, or its administrator not log in, with `data`. */
export async function checkSecurityDirectory(
  data: string,
  identity: ClusterIdentity,
  image: MetadataImage,
): Promise<string[]> {
  if (identity.ca === undefined) return [];
  const directory = new SecurityDirectory(data);
  const { allHavePassword, findCredentials } = await import('@moldau/broker/metadata');
  try {
    const own = await identifyDirectory(directory);
    const encoder = new (await loadStorage()).KeyEncoder(directory.encoderSecret, new NodeRandom());
    const trusted = directory.trustedCas.map((ca) => ca.toString());
    const inUse = [identity.ca, ...(identity.previousCa === undefined ? [] : [identity.previousCa])];
    return Object.entries({
      [`the CA "${describeCa(identity.ca)!.name}"`]:
        inUse.includes(own.ca!) && inUse.every((ca) => trusted.includes(ca)),
      "the cluster's token.key": identity.tokenKey === undefined || identity.tokenKey === own.tokenKey,
      "the cluster's encoder.key":
        identity.secretsKey === undefined || encoder.decode(identity.secretsKey) !== undefined,
      [`the password that the database has for "${ADMIN}" in admin.password`]:
        directory.hasPassword && (await allHavePassword(findCredentials(image, ADMIN), directory.password)),
    }).flatMap(([part, isThere]) => (isThere ? [] : [`${directory.path} does not have ${part}.`]));
  } catch (error) {
    return [(error as Error).message];
  }
}

async function identifyDirectory(directory: SecurityDirectory): Promise<ClusterIdentity> {
  return {
    ca: directory.ca.certificate,
    tokenKey: (await loadStorage()).fingerprintKey(directory.tokenKey),
  };
}
