// Keeps a secured history secured. The metadata has the protections with which brokers have served, so a
// backup and every process of a cluster have them too.
//
// Invariants:
// - A process that lacks one of these protections does not serve, unless it has --reset-security.
// - A protection is durable before the first request under it is served.
// - A read-only process stores nothing here, so a drill cannot open the cluster that it reads.
import type { Disk } from '@moldau/runtime';
import type { BrokerConfig } from '../config/broker-config.ts';
import { authenticates } from '../config/listeners.ts';
import type { Logger } from '../instrumentation/logger.ts';
import type { MetadataImage } from '../metadata-image/image.ts';
import { type Protection, PROTECTIONS } from '../metadata-image/protections.ts';
import { MetadataError, type MetadataStore } from '../metadata/metadata-store.ts';

const DESCRIPTIONS: Readonly<Record<Protection, string>> = {
  authentication: 'authentication',
  tls: 'TLS',
  acls: 'ACLs',
  'no-open-listener': 'authentication or ACLs on every listener',
};

export interface SecurityOptions {
  readonly metadata: MetadataStore;
  readonly config: Pick<BrokerConfig, 'listeners' | 'authorizerEnabled'>;
  readonly disk: Pick<Disk, 'list'>;
  /** The data directory. */
  readonly dir: string;
  readonly logger: Logger;
  readonly resetSecurity?: boolean | undefined;
  readonly readOnly?: boolean | undefined;
}

export class RememberedSecurity {
  readonly #options: SecurityOptions;
  readonly #own: readonly Protection[];

  private constructor(options: SecurityOptions) {
    this.#options = options;
    this.#own = listProtections(options.config);
  }

  /** @throws Error if the process lacks a protection that the data has had */
  static async check(options: SecurityOptions): Promise<RememberedSecurity> {
    const { metadata, config, logger, resetSecurity } = options;
    const security = new RememberedSecurity(options);
    const required = metadata.image.protections ?? (await inferProtections(options));
    const dropped = required.filter((each) => !security.#own.includes(each));
    if (resetSecurity === true)
      logger.warn({ event: 'security.reset', dropped }, 'security was reset, remove --reset-security');
    else if (dropped.length > 0) throw new Error(describeMissing(dropped));
    if (!config.authorizerEnabled && metadata.image.acls.size > 0)
      logger.warn(
        { event: 'acl.not_enforced', acls: metadata.image.acls.size },
        'stored ACLs are not enforced, use --secure or set authorizer.class.name',
      );
    return security;
  }

  /** @throws MetadataError if a change of the protections cannot be stored */
  async record(): Promise<void> {
    const { metadata, resetSecurity, readOnly } = this.#options;
    const decide = ({ protections: stored }: MetadataImage) => {
      // Another process of the cluster can have added a protection since the check.
      const kept = resetSecurity === true ? [] : (stored ?? []);
      const protections = PROTECTIONS.filter((each) => this.#own.includes(each) || kept.includes(each));
      const change = { kind: 'acls-changed', added: [], removed: [], protections } as const;
      return { changes: protections.join() === stored?.join() ? [] : [change], response: undefined };
    };
    if (readOnly === true || decide(metadata.image).changes.length === 0) return;
    try {
      await metadata.propose(decide);
    } catch (error) {
      // A broker with a full disk must start after an upgrade. The next start infers the protections again.
      const isFull = error instanceof MetadataError && ['FULL', 'UNAVAILABLE'].includes(error.code);
      if (!isFull || metadata.image.protections !== null) throw error;
    }
  }
}

function listProtections({ listeners, authorizerEnabled }: SecurityOptions['config']): Protection[] {
  const isOn: Record<Protection, boolean> = {
    authentication: listeners.some(authenticates),
    tls: listeners.some(({ tls }) => tls !== undefined),
    acls: authorizerEnabled,
    'no-open-listener': authorizerEnabled || listeners.every(authenticates),
  };
  return PROTECTIONS.filter((each) => isOn[each]);
}

/** An earlier release has recorded no protections, but they leave traces. */
async function inferProtections({ metadata, disk, dir }: SecurityOptions): Promise<readonly Protection[]> {
  const has = async (path: string, entry: string) =>
    (await disk.list(path)).some(({ name }) => name === entry);
  if ((await has(dir, 'security')) && (await has(`${dir}/security`, 'ca.pem'))) return PROTECTIONS;
  // A user is no such trace, because any client of an unsecured broker can create one.
  const { startupUsers, delegationTokens, acls } = metadata.image;
  return [
    ...(startupUsers.size + delegationTokens.size > 0 ? (['authentication'] as const) : []),
    ...(acls.size > 0 ? (['acls'] as const) : []),
  ];
}

function describeMissing(missing: readonly Protection[]): string {
  const named = missing.length === 1 ? missing : missing.filter((each) => each !== 'no-open-listener');
  const list = named.map((each) => DESCRIPTIONS[each]).join(', ');
  return (
    `this data is secured, but the broker would serve it without ${list.replace(/, (?!.*, )/, ' and ')}. ` +
    'Start it with --secure, or with the listener and authorizer configs that it had. To give up that ' +
    'protection, start it once with --reset-security.'
  );
}
